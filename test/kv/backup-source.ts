// Test stores to back up, and a helper that reads their backup contents.

import { assertDefined } from '../../src/base/assert.js';
import { BackupStateReader } from '../../src/kv/backup/reader.js';
import type { SavedState } from '../../src/kv/backup/state.js';
import type { SavedPart } from '../../src/kv/backup/types.js';
import type { FakeStore } from './fake-store.js';
import { Bench, bytes, del, put } from './helpers.js';

export interface Saved {
  readonly state: SavedState;
  readonly parts: readonly SavedPart[];
}

export function save(store: FakeStore, currentOnly = false): Saved {
  const reader = new BackupStateReader(store.openView(), currentOnly);
  const parts: SavedPart[] = [];
  let state: SavedState | undefined;
  reader.readState((error, found) => {
    if (error !== undefined) throw error;
    state = found;
  });
  store.drain();
  for (let isOver = false; !isOver;) {
    reader.next((error, part) => {
      if (error !== undefined) throw error;
      if (part === undefined) isOver = true;
      else parts.push(part);
    });
    store.drain();
  }
  reader.close();
  return { state: assertDefined(state, 'the state'), parts };
}

/** A store with keys on two leases, keys without a lease, and keys that once had one. */
export function leasedBench(): Bench {
  const bench = new Bench();
  bench.nowMs = 5_000;
  for (const leaseId of [70, 7]) bench.run({ kind: 'grantLease', leaseId, ttlMs: 60_000 });
  const leased = (key: string, leaseId: number): void =>
    void bench.run({ kind: 'put', key, value: bytes('l'), leaseId });
  for (const key of ['a', 'b', 'c', 'd']) bench.run(put(key, '1'));
  leased('b', 70);
  leased('x', 7);
  leased('a2', 70);
  leased('d', 7);
  bench.run(put('d', 'kept'));
  leased('gone', 7);
  bench.run(del('gone'));
  bench.write();
  return bench;
}
