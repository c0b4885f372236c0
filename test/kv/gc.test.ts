// What garbage collection removes from the store after a compaction, and what it must keep.

import { expect, it } from 'vitest';
import { tombstoneKey } from '../../src/kv/records/schema.js';
import { Bench, del, put } from './helpers.js';

/** Collects everything that is due, in one slice. */
function remove({ machine: { gc }, store }: Bench): void {
  gc.readSlice((error) => expect(error).toBeUndefined());
  store.drain();
  store.writeBatch([...gc.takeDeletions()], () => gc.onBatchWritten());
  store.drain();
}

it('collecting a tombstone keeps a later tombstone of the same key', () => {
  const bench = new Bench();
  bench.runAll([put('a', '1'), del('a')]);
  bench.write();
  bench.runAll([put('a', '2'), del('a')]);
  bench.run({ kind: 'compact', revision: 3 });
  bench.write();
  remove(bench);
  expect(bench.store.records.has(tombstoneKey('a'))).toBe(true);
  bench.run({ kind: 'compact', revision: 4 });
  bench.write();
  remove(bench);
  expect(bench.store.records.has(tombstoneKey('a'))).toBe(false);
});

it('a slice never lowers the revision through which history may be missing', () => {
  const bench = new Bench();
  // The first flush alone fills a slice.
  for (let round = 0; round < 83; round++) bench.runAll(Array.from({ length: 100 }, () => put('a', '1')));
  bench.write();
  bench.runAll([put('a', '2'), put('a', '3')]);
  bench.run({ kind: 'compact', revision: 8_302 });
  bench.write();
  const { gc } = bench.machine;
  // As a restore leaves it: any record through the compacted revision may be missing already.
  gc.beginPass({ startedThroughRevision: 8_302, doneThroughRevision: 0 });
  const begun: number[] = [];
  while (gc.isCollectionDue && begun.length < 10) {
    remove(bench);
    begun.push(gc.startedThroughRevision);
  }
  expect(begun).toEqual([8_302, 8_302, 8_302]);
});
