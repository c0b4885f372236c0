// Decides when a restored key expires, by the rules of `undo`. It never restores an expiring key as a permanent one, and
// leaves alone a key that a client holds with a lease.

/** The fields of a put that decide when its key expires. */
export type Expiry = { readonly ttlMs?: number; readonly lease?: number; readonly keepLease?: true };

interface LeasedEntry {
  /** 0 if the key has no lease. */
  readonly leaseId: number;
}

interface LeaseTime {
  readonly remainingMs: number;
  readonly holdsTtlKeys?: boolean;
}

const ttlMsMin = 1_000;
const ttlMsMax = 400 * 86_400_000;

/** `leases` are those that the user may see. Returns `undefined` if the key must stay as it is. */
export function chooseExpiry(
  pastEntry: LeasedEntry | undefined,
  currentEntry: LeasedEntry | undefined,
  leases: ReadonlyMap<number, LeaseTime>,
): Expiry | undefined {
  const [pastId, currentId] = [pastEntry?.leaseId ?? 0, currentEntry?.leaseId ?? 0];
  const [past, current] = [leases.get(pastId), leases.get(currentId)];
  if (pastId !== 0 && pastId === currentId) return { keepLease: true };
  // A lease that the user may not see can hold another user's lock.
  if (currentId !== 0 && current?.holdsTtlKeys !== true) return undefined;
  if (pastId === 0) return {};
  if (past === undefined || past.remainingMs <= 0) return undefined;
  if (past.holdsTtlKeys === true) return { ttlMs: toTtlMs(past.remainingMs) };
  // The holder of a deleted lock or claim has given it up, and would never release a restored one.
  return currentEntry === undefined ? undefined : { lease: pastId };
}

/**
 * A TTL is rounded up by at most 5%, so up to there the longest `ttlMs` covers what its writer asked for. A longer time,
 * which only the copy of an etcd lease has, is left for the node to refuse.
 */
function toTtlMs(remainingMs: number): number {
  return remainingMs > 1.05 * ttlMsMax ? remainingMs : Math.min(Math.max(remainingMs, ttlMsMin), ttlMsMax);
}
