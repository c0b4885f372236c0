// Publishes the client's requests on the tracing channel `kvorum.request` of node:diagnostics_channel. Messages
// identify the operation and its keys. They never contain values, passwords or tokens.

import { tracingChannel } from 'node:diagnostics_channel';
import { KvorumError } from '../../base/errors.js';
import { withTraceContext, conflictError, callContext } from './call-errors.js';
import { toPutResponse, type PutWithCompanion } from './companion-delete.js';
import type { EngineRequest, EngineResult } from '../engine/requests.js';

/** The message of the tracing channel `kvorum.request`. All events of one request receive the same object. */
export interface RequestTrace {
  /** Such as `get`, `put`, `delete`, `range` or `transaction`: the `details.operation` of the request's errors. */
  readonly operation: string;
  /** The key of a single-key request, escaped and truncated to 100 characters. */
  readonly key?: string;
  /** The first key of a range, in the same form. */
  readonly start?: string;
  /** The exclusive end of a range, if it has one. */
  readonly end?: string;
  /** Set from `asyncStart` on if the request succeeded. `revision` is absent if the response has none. */
  readonly result?: { readonly revision?: number };
  /** Set from `error` on if the request failed, or its condition did not hold. */
  readonly error?: KvorumError;
}

const channel = tracingChannel<RequestTrace, RequestTrace>('kvorum.request');
const { start, end, asyncStart, asyncEnd, error: failure } = channel;

/** Whether any event has a subscriber. Not every runtime has `hasSubscribers` on the tracing channel itself. */
export function isTraced(): boolean {
  return (
    start.hasSubscribers ||
    end.hasSubscribers ||
    asyncStart.hasSubscribers ||
    asyncEnd.hasSubscribers ||
    failure.hasSubscribers
  );
}

/**
 * Publishes the events of `tracePromise` for a request that was just submitted. That function cannot be used
 * here: it would publish the whole response, and the engine's errors arrive as results.
 */
export function traceRequest(request: EngineRequest, pending: Promise<EngineResult | KvorumError>): void {
  if (request.kind === 'transaction' && 'put' in request.operation) {
    const operation = request.operation as PutWithCompanion;
    const written = pending.then((result) =>
      result instanceof KvorumError || result.kind !== 'transacted' ? result : toPutResponse(result),
    );
    return traceRequest({ ...request, kind: 'write', operation: operation.put }, written);
  }
  const trace: { -readonly [Field in keyof RequestTrace]: RequestTrace[Field] } = callContext(request);
  const settle = (result: EngineResult | KvorumError): void => {
    const error = errorToTrace(request, result);
    if (error === undefined) {
      trace.result = 'revision' in result && typeof result.revision === 'number' ? { revision: result.revision } : {};
    } else {
      trace.error = error;
      failure.publish(trace);
    }
    asyncStart.publish(trace);
    asyncEnd.publish(trace);
  };
  // The engine runs outside the bound stores, because its timers and sockets outlive the request
  // and would keep its context alive.
  start.runStores(trace, () => {
    // This reaction is registered first, so the trace ends before the caller continues.
    void pending.then(settle);
    end.publish(trace);
  });
}

function errorToTrace(request: EngineRequest, result: EngineResult | KvorumError): KvorumError | undefined {
  if (result instanceof KvorumError) return withTraceContext(result, request);
  if (request.kind !== 'write' || result.kind !== 'written' || result.code === 'OK') return undefined;
  // Publish a plain error, because a `ConflictError` holds the key's current value, and traces must not
  // contain values.
  const { code, message, outcome, details } = conflictError(request.operation, result);
  return new KvorumError(code, message, { outcome, details });
}
