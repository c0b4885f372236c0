// Finds the leases whose expiry can change what a service does.

import { rateWindowLingerMs } from '../../../base/rate-window.js';
import type { EngineRequest } from '../../../client/engine/requests.js';
import type { TransactionOperation } from '../../../kv/commands.js';
import { allSteps } from '../../../kv/operations/transactions/walk.js';

export interface AttachedLease {
  readonly id: number;
  /** How long the keys stay after they have lost their effect. Those of the kit's rate limiter outlive their window. */
  readonly lingerMs: number;
}

/** The leases that a request attaches keys to. */
export function listAttachedLeases(request: EngineRequest): AttachedLease[] {
  if (request.kind !== 'write' && request.kind !== 'transaction') return [];
  const { operation } = request;
  if (operation.kind === 'put') return operation.leaseId === undefined ? [] : [{ id: operation.leaseId, lingerMs: 0 }];
  if (operation.kind !== 'transaction') return [];
  const lingerMs = isRateWindow(operation) ? rateWindowLingerMs : 0;
  const ids = [...allSteps(operation)].flatMap((step) => ('leaseId' in step ? (step.leaseId ?? []) : []));
  return ids.map((id) => ({ id, lingerMs }));
}

/** It adds to the count of the current window, or else writes the end and the count of a new one. */
function isRateWindow({ success: [count], failure: [end, firstCount] }: TransactionOperation): boolean {
  if (count?.kind !== 'mutate' || end?.kind !== 'put' || firstCount?.kind !== 'put') return false;
  return count.key === firstCount.key && count.key.endsWith('/count') && end.key === count.key.replace(/count$/, 'end');
}
