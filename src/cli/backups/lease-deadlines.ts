// Reads when the leases of some keys end, for an export or an import.

import { toByteString } from '../../base/bytes.js';
import { copyCalls } from '../../client/copy-calls.js';
import type { CallOptions, Entry, KvorumClient } from '../../client/index.js';

export interface LeaseDeadline {
  /** In Unix milliseconds by this machine's clock. */
  readonly expiresAtMs: number;
  readonly isEtcdLease: boolean;
}

/** The result lacks the leases that have ended, and those that a copy does not carry. */
export async function readLeaseDeadlines(
  client: KvorumClient,
  entries: readonly Pick<Entry, 'key' | 'leaseId'>[],
  options: CallOptions,
): Promise<Map<number, LeaseDeadline>> {
  const keyByLease = new Map(entries.filter(({ leaseId }) => leaseId !== 0).map(({ leaseId, key }) => [leaseId, key]));
  const leases = [...keyByLease].map(([leaseId, key]) => ({ leaseId, key: toByteString(key) }));
  const found = await client[copyCalls]().readCopiedLeases(leases, options);
  // Counting from the response errs on the late side.
  const nowMs = Date.now();
  return new Map(
    found.map(({ leaseId, remainingMs, holdsTtlKeys }) => [
      leaseId,
      { expiresAtMs: nowMs + remainingMs, isEtcdLease: !holdsTtlKeys },
    ]),
  );
}
