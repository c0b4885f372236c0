// Deletes revoked or expired leases. All their keys are deleted in one revision, over several ticks if there
// are many, and then the leases are removed.

import { assert } from '../../../base/assert.js';
import type { ByteString } from '../../../base/bytes.js';
import type { Lease } from '../../tables/leases.js';
import { latestMetaIfLive } from '../keys/condition.js';
import type { Prefetch, PendingFetch } from '../prefetch.js';
import type { OperationState } from '../rule.js';

/**
 * The most keys deleted per event-loop tick. Each key needs a store lookup, which takes a few microseconds.
 */
const keysPerTickMax = 200;

/** The progress of the deletion. The command keeps it between ticks. */
export class LeaseDeletion implements Prefetch {
  private readonly leases: readonly Lease[];
  private readonly keys: ByteString[] = [];
  private deletedCount = 0;

  constructor(leases: readonly Lease[]) {
    this.leases = leases;
    for (const { keys } of leases) {
      // Sort for determinism: a Set has insertion order, which differs after a restart.
      for (const key of keys.size > 1 ? [...keys].sort((a, b) => (a < b ? -1 : 1)) : keys) this.keys.push(key);
    }
  }

  /** Deletes the next keys. Returns false if keys remain and the command must yield. */
  advance({ memtables, txn, tables }: OperationState): boolean {
    for (let i = 0; i < keysPerTickMax && !memtables.reader.hasBlocked; i++) {
      const key = this.keys[this.deletedCount];
      if (key === undefined) {
        tables.leases.remove(this.leases.map(({ id }) => id));
        return true;
      }
      const existing = latestMetaIfLive(memtables.latestMeta(key));
      assert(existing !== undefined, 'the lease table lists a key that is missing from the store');
      txn.deleteWithoutDetaching(key, existing);
      this.deletedCount++;
    }
    return false;
  }

  upcomingKeys(): readonly ByteString[] {
    return this.keys.slice(this.deletedCount, this.deletedCount + keysPerTickMax);
  }

  nextFetch(): PendingFetch | undefined {
    return undefined;
  }

  provideRecords(): void {
    assert(false, 'lease deletion does not prefetch');
  }

  close(): void {
    // Nothing to release.
  }
}
