// Revokes a lease for the HTTP and etcd APIs. They refuse a TTL lease themselves, because the state machine does so only
// from format level 14.

import type { Guard, LeaseId } from '../kv/commands.js';
import { ttlLeaseRevocationError } from '../kv/operations/leases/ttl-lease-error.js';
import type { Backend, BackendCallOptions, Command, RequestResult } from './backend.js';
import { validateTimeoutMs } from './validation.js';

/** Rejects with `INVALID_ARGUMENT` for a TTL lease. */
export async function revokeOrdinaryLease(
  backend: Backend,
  leaseId: LeaseId,
  call: BackendCallOptions,
  guard?: Guard,
): Promise<RequestResult<Extract<Command, { kind: 'write' }>>> {
  const { clock } = backend.env;
  const deadlineMs = clock.nowMs() + validateTimeoutMs(call);
  const isKnownAsOrdinary = backend.findLeaseTtlMs(leaseId) !== undefined && !backend.isTtlLease(leaseId);
  // This node may not have applied the grant yet. The read also authenticates the caller before it learns the kind.
  if (!isKnownAsOrdinary) await backend.readIndex(call);
  if (backend.isTtlLease(leaseId)) throw ttlLeaseRevocationError(leaseId);
  const command = { kind: 'write', operation: { kind: 'revokeLease', leaseId } } as const;
  const timeoutMs = Math.max(1, Math.round(deadlineMs - clock.nowMs()));
  return backend.execute(guard === undefined ? command : { ...command, guard }, {
    principal: call.principal,
    signal: call.signal,
    timeoutMs,
  });
}
