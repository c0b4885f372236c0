// Finds the leases whose expiry can change what a service does.

import type { EngineRequest } from '../../../client/engine/requests.js';
import type { TransactionOperation } from '../../../kv/commands.js';
import { allSteps } from '../../../kv/operations/transactions/walk.js';

/**
 * The leases that a request attaches keys to. It leaves out those of the kit's rate limiter, whose keys outlive their
 * window by a minute and then expire without an effect.
 */
export function listAttachedLeaseIds(request: EngineRequest): number[] {
  if (request.kind !== 'write' && request.kind !== 'transaction') return [];
  const { operation } = request;
  if (operation.kind === 'put') return operation.leaseId === undefined ? [] : [operation.leaseId];
  if (operation.kind !== 'transaction' || isRateWindow(operation)) return [];
  return [...allSteps(operation)].flatMap((step) => ('leaseId' in step ? (step.leaseId ?? []) : []));
}

/** It adds to the count of the current window, or else writes the end and the count of a new one. */
function isRateWindow({ success: [count], failure: [end, firstCount] }: TransactionOperation): boolean {
  if (count?.kind !== 'mutate' || end?.kind !== 'put' || firstCount?.kind !== 'put') return false;
  return count.key === firstCount.key && count.key.endsWith('/count') && end.key === count.key.replace(/count$/, 'end');
}
