// Handles transaction steps that have a `ttlMs`. The protocol supports only leases, so just before the
// transaction is sent, each TTL is replaced by the id of a shared lease.

import type { KvorumError } from '../../base/errors.js';
import type { Guard, LeaseId, TransactionOperation, TransactionStep } from '../../kv/commands.js';
import * as check from '../arguments.js';
import { findTransactionLimitError } from '../engine/transaction-limits.js';
import type { PutExpiry } from './types.js';

/** The lease or TTL of a key. */
export type Expiry = { readonly leaseId: LeaseId } | { readonly ttlMs: number } | { readonly keepLease: true };

/** Validates the `lease`, `ttlMs` and `keepLease` of a write. `step` is a step's path, for error messages. */
export function parseExpiry({ lease, ttlMs, keepLease }: PutExpiry, step?: string): Expiry | undefined {
  const isSet = lease !== undefined || ttlMs !== undefined;
  if (!isSet && keepLease === undefined) return undefined;
  const where = step === undefined ? '' : ` in ${step}`;
  if (check.checkBooleanOption(keepLease, `keepLease${where}`)) {
    if (!isSet) return { keepLease: true };
    throw check.invalidArgumentError(`keepLease${where} cannot be combined with lease or ttlMs; give one of them`);
  }
  if (!isSet) return undefined;
  const leaseId = check.checkLeaseId(lease, `lease${where}`);
  if (leaseId === undefined) return { ttlMs: check.checkKeyTtl(ttlMs, `ttlMs${where}`) };
  if (ttlMs === undefined) return { leaseId };
  throw check.invalidArgumentError(`lease and ttlMs${where} exclude each other; give one of them`);
}

/** The TTL of each step that has one, in both branches and in nested transactions. */
export function collectTtls({ success, failure }: TransactionOperation, found: number[] = []): number[] {
  for (const steps of [success, failure]) {
    for (const step of steps) {
      if (step.kind === 'transaction') collectTtls(step, found);
      else if (hasTtl(step)) found.push(step.ttlMs);
    }
  }
  return found;
}

/** A copy in which every step with a TTL has the lease that `leaseOf` returns for it. */
export function withLeases(operation: TransactionOperation, leaseOf: (ttlMs: number) => LeaseId): TransactionOperation {
  const leased = (step: TransactionStep): TransactionStep => {
    if (step.kind === 'transaction') return withLeases(step, leaseOf);
    if (!hasTtl(step)) return step;
    const { ttlMs, ...rest } = step;
    return { ...rest, leaseId: leaseOf(ttlMs) };
  };
  return { ...operation, success: operation.success.map(leased), failure: operation.failure.map(leased) };
}

/** The limit that the transaction will exceed once it has its leases. All lease ids have the same encoded size. */
export function findLimitErrorWithLeases(
  operation: TransactionOperation,
  guard: Guard | undefined,
): KvorumError | undefined {
  const leased = withLeases(operation, () => 1);
  return findTransactionLimitError(leased, guard);
}

type TtlStep = Extract<TransactionStep, { kind: 'put' | 'putStamped' | 'mutate' }> & { readonly ttlMs: number };

function hasTtl(step: TransactionStep): step is TtlStep {
  return 'ttlMs' in step;
}
