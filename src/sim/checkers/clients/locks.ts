// Checks the two safety rules of a lock: mutual exclusion and fencing. The simulator calls these checks with
// exact facts from the store's history, and a chaos run calls them with what its clients observed.

/** One acquisition of a lock. Both times are on the same clock. */
export interface LockTenure {
  /** The holder was entitled to rely on the lock until this time. */
  readonly validUntilNs: number;
  /** The earliest time at which the cluster is known to have taken the lock away. `Infinity` if it never did. */
  readonly lostAtNs: number;
}

/** Mutual exclusion: returns the tenures that ended while the holder could still rely on the lock. */
export function findPrematureLockLosses<T extends LockTenure>(
  tenures: readonly T[],
): (T & { readonly earlyMs: number })[] {
  return tenures
    .filter(({ validUntilNs, lostAtNs }) => lostAtNs < validUntilNs)
    .map((tenure) => ({ ...tenure, earlyMs: Math.ceil((tenure.validUntilNs - tenure.lostAtNs) / 1e6) }));
}

/** An applied write, with the fencing token under which it was sent. */
export interface FencedWrite {
  readonly revision: number;
  readonly token: number;
}

/**
 * Checks fencing. Returns, in revision order, the writes that were applied while their token was not the lock
 * holder's token. `holderAt` gives the holder's token at a revision. Without `holderAt`, the highest token
 * that has written so far counts as the holder's, since tokens only increase.
 */
export function findStaleWrites<T extends FencedWrite>(
  writes: readonly T[],
  holderAt?: (revision: number) => number | undefined,
): (T & { readonly holderToken: number | undefined })[] {
  let highest = 0;
  return writes
    .toSorted((a, b) => a.revision - b.revision)
    .flatMap((write) => {
      highest = Math.max(highest, write.token);
      const holderToken = holderAt === undefined ? highest : holderAt(write.revision);
      return holderToken === write.token ? [] : [{ ...write, holderToken }];
    });
}
