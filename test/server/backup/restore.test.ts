// The store that a restore creates is either complete and closed or removed, however the restore is
// interrupted.

import { describe, expect, test } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import { currentFormatSupport } from '../../../src/kv/format-level.js';
import type { SavedPart } from '../../../src/kv/backup/types.js';
import { restoreStore, type RestoredStore } from '../../../src/server/backup/restore.js';
import { backupOf, header } from '../../backup/samples.js';
import { VirtualTime } from '../../fake-time.js';
import { machineOf } from '../../kv/helpers.js';
import { leasedBench, save } from '../../kv/backup-source.js';
import { MemoryStores } from '../memory-stores.js';
import { dump } from '../snapshots/snapshot-world.js';

const { state, parts: saved } = save(leasedBench().store);
/** A chunk for each version. */
const parts = saved.flatMap((part): SavedPart[] =>
  part.kind !== 'versions' ? [part] : part.versions.map((one) => ({ kind: 'versions', versions: [one] })),
);
const backup = backupOf(parts, { ...header, ...state });

class World {
  readonly time = new VirtualTime();
  readonly stores = new MemoryStores((callback) => void this.time.after(0.5, callback));
  result: RestoredStore | Error | undefined;

  begin(bytes: Uint8Array, pieceBytes = 50): void {
    let at = 0;
    this.result = undefined;
    restoreStore(
      {
        stores: this.stores,
        storeName: 'db',
        formatSupport: currentFormatSupport,
        wallTimeMs: 5,
        batchBytesMax: 100,
        read: (done) => {
          const piece = at < bytes.length ? bytes.subarray(at, at + pieceBytes) : undefined;
          at += pieceBytes;
          this.time.after(0.1, () => done(undefined, piece));
        },
      },
      (error, restored) => (this.result = error ?? restored),
    );
  }

  restore(bytes: Uint8Array, pieceBytes?: number): RestoredStore | Error | undefined {
    this.begin(bytes, pieceBytes);
    this.time.run(60_000, () => this.result !== undefined);
    return this.result;
  }

  /** The result of opening the store: its revision, or an error code. */
  found(): number | string | undefined {
    let found: number | string | undefined;
    this.stores.open('db', (_error, store) => {
      if (store === undefined) return;
      const machine = machineOf(store);
      machine.load((error) => {
        found = KvorumError.is(error) ? error.code : machine.revision;
        store.close(() => undefined);
      });
    });
    this.time.run(1_000);
    return found;
  }
}

describe('a restore', () => {
  test('creates a store that a node can start on, and returns where its log must begin', () => {
    const world = new World();
    const revision = state.revision + 2 ** 32 + 2;
    expect(world.restore(backup)).toMatchObject({
      storeName: 'db',
      index: state.index,
      term: state.term,
      revision,
      header: { clusterId: header.clusterId },
    });
    expect(world.found()).toBe(revision);
  });

  test('leaves nothing of a truncated or incomplete backup', () => {
    for (let length = 0; length < backup.length; length += 41) {
      const world = new World();
      expect(world.restore(backup.subarray(0, length))).toMatchObject({ code: 'CORRUPT' });
      expect([...world.stores.contents.keys()]).toEqual([]);
    }
    const world = new World();
    const other = backupOf(parts.slice(0, -1), { ...header, ...state, contentHash: '0'.repeat(16) });
    expect(world.restore(other)).toMatchObject({ code: 'CORRUPT' });
    expect([...world.stores.contents.keys()]).toEqual([]);
  });

  test('can be retried after an interruption at any point, and a partial store is never valid', () => {
    const whole = new World();
    whole.restore(backup);
    const { batches } = whole.stores;
    expect(batches).toBeGreaterThan(5);
    for (let last = 1; last <= batches; last++) {
      const world = new World();
      world.begin(backup);
      world.time.run(60_000, () => world.stores.batches === last);
      world.stores.crash();
      expect(world.result).toBeUndefined();
      // The last batch completes the store.
      expect([last, world.found()]).toEqual([last, last === batches ? whole.found() : 'CORRUPT']);
      world.restore(backup);
      expect(dump(world.stores.contents.get('db') ?? [])).toEqual(dump(whole.stores.contents.get('db') ?? []));
    }
  });

  test('fails whichever batch fails, although it builds the next one meanwhile', () => {
    const whole = new World();
    whole.restore(backup, backup.length);
    for (let failing = 1; failing < whole.stores.batches; failing++) {
      const world = new World();
      world.stores.onBatch = () => {
        if (world.stores.batches + 1 === failing) world.stores.batchError = new KvorumError('DISK', 'the disk is full');
      };
      expect(world.restore(backup, backup.length)).toMatchObject({ code: 'DISK' });
      expect([...world.stores.contents.keys()]).toEqual([]);
    }
  });

  test('reports a disk failure, and leaves nothing', () => {
    const world = new World();
    world.stores.batchError = new KvorumError('DISK', 'the disk is full');
    expect(world.restore(backup)).toMatchObject({ code: 'DISK' });
    expect([...world.stores.contents.keys()]).toEqual([]);
  });
});
