// Rewrites the requests of a simulated client to use the options that the etcd API adds to the state machine.
// Each rewritten request has the same result as the original, so the checkers apply unchanged.

import type { EngineRequest } from '../../client/engine/requests.js';
import type { ClientOperation } from '../../kv/commands.js';
import type { Submitter } from './requests.js';

/** Wraps an engine. The first request is preceded by `beginRevisions`, as the first etcd call is. */
export function wrapWithEtcdOptions(engine: Submitter): Submitter {
  let hasBegun = false;
  return {
    submit: (request, timeoutMs, done) => {
      if (!hasBegun)
        engine.submit({ kind: 'write', operation: { kind: 'beginRevisions' } }, timeoutMs, () => undefined);
      hasBegun = true;
      engine.submit(rewriteRequest(request), timeoutMs, done);
    },
  };
}

function rewriteRequest(request: EngineRequest): EngineRequest {
  return request.kind === 'write' ? { ...request, operation: withEtcdOption(request.operation) } : request;
}

function withEtcdOption(operation: ClientOperation): ClientOperation {
  if (operation.kind === 'compact') return { ...operation, keepsChanges: true };
  if (operation.kind === 'delete' && operation.condition === undefined) {
    return { kind: 'deleteRange', start: operation.key, end: `${operation.key}\x00`, bulk: true };
  }
  // `keepLease` requires an existing key, and the key exists whenever this condition holds. No workload key
  // has a lease, so the option does not change the result.
  const needsKey = operation.kind === 'put' && (operation.condition?.revision ?? 0) > 0;
  return needsKey ? { ...operation, keepLease: true } : operation;
}
