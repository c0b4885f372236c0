// History reads that overlap with a compaction, on one replica.

import { expect, test } from 'vitest';
import { subRevisionMax } from '../../src/kv/records/schema.js';
import { Bench, del, deleteRange, put } from './helpers.js';

function removeAll(bench: Bench): void {
  const { gc } = bench.machine;
  while (gc.isCollectionDue) {
    gc.readSlice((error) => expect(error).toBeUndefined());
    bench.store.drain();
    bench.store.writeBatch(gc.takeDeletions(), () => gc.onBatchWritten());
    bench.store.drain();
  }
}

/** Writes the key `a` at the revisions 1 to 60, and deletes it instead at every tenth but the last. */
function writeHistory(): Bench {
  const bench = new Bench();
  for (let i = 1; i <= 60; i++) bench.run(i % 10 === 0 && i < 60 ? del('a') : put('a', String(i)));
  bench.write();
  return bench;
}

/** Returns the revisions of a history read, which is interrupted by a compaction after this many slices. */
function readAcrossCompaction(slices: number, compacted: number, removes: boolean, limit = 1_000): unknown {
  const bench = writeHistory();
  const waiting: (() => void)[] = [];
  let reported: unknown;
  bench.machine.keyHistory(
    { key: 'a', revision: 0, limit, bytesMax: 1_000_000 },
    (error, { changes, more }) => (reported = error ?? { revisions: changes.map((one) => one.modRevision), more }),
    (goOn) => waiting.push(() => goOn(undefined)),
  );
  for (let slice = 0; slice < slices; slice++) waiting.shift()?.();
  bench.run({ kind: 'compact', revision: compacted });
  bench.write();
  if (removes) removeAll(bench);
  for (let goOn = waiting.shift(); goOn !== undefined; goOn = waiting.shift()) goOn();
  bench.store.drain();
  return reported;
}

const downTo = (oldest: number): number[] => Array.from({ length: 61 - oldest }, (_, i) => 60 - i);

// The first slice reads the revisions 60 to 45.
test.each([
  { at: 'the newest version', compacted: 60, oldest: 60 },
  { at: 'a put that was read', compacted: 55, oldest: 55 },
  { at: 'a tombstone that was read', compacted: 50, oldest: 51 },
  { at: 'the last version that was read', compacted: 45, oldest: 45 },
  { at: 'the next version', compacted: 44, oldest: 44 },
  { at: 'a tombstone that was not yet read', compacted: 40, oldest: 41 },
])('a key history ends at a concurrent compaction at $at', ({ compacted, oldest }) => {
  for (const removes of [false, true])
    for (const slices of [0, 1])
      expect(readAcrossCompaction(slices, compacted, removes)).toEqual({ revisions: downTo(oldest), more: false });
});

test('a key history does not end with a tombstone that is compacted between two slices', () => {
  const bench = new Bench();
  bench.run(put('a', 'old'));
  bench.run(del('a'));
  for (let i = 0; i < 15; i++) bench.run(put('a', 'new'));
  const waiting: (() => void)[] = [];
  let oldest: unknown;
  bench.machine.keyHistory(
    { key: 'a', revision: 0, limit: 1_000, bytesMax: 1_000_000 },
    (error, page) => (oldest = error ?? page.changes.at(-1)),
    (goOn) => waiting.push(() => goOn(undefined)),
  );
  waiting.shift()?.();
  bench.run({ kind: 'compact', revision: 2 });
  waiting.shift()?.();
  bench.store.drain();
  expect(oldest).toMatchObject({ modRevision: 3, deleted: false });
});

test('a key history that reaches its limit after a compaction has more only if more is left', () => {
  expect(readAcrossCompaction(1, 44, true, 17)).toEqual({ revisions: downTo(44), more: false });
  expect(readAcrossCompaction(1, 43, true, 17)).toEqual({ revisions: downTo(44), more: true });
});

test.each([false, true])(
  'changes after a position inside the compacted revision are rejected (collected: %s)',
  (removes) => {
    const bench = new Bench();
    for (const key of 'abcd') bench.run(put(key, '1'));
    bench.run(deleteRange('a', 'e'));
    bench.run(put('a', '2'));
    bench.run({ kind: 'compact', revision: 5 });
    bench.write();
    if (removes) removeAll(bench);
    const changesAfter = (sub: number): unknown => {
      let reported: unknown;
      const query = { start: '', end: undefined, revision: 0, limit: 100, bytesMax: 1_000_000 };
      bench.machine.changes({ ...query, after: { revision: 5, sub } }, (error, page) => {
        reported = error ?? page.changes.map(({ key }) => key);
      });
      bench.store.drain();
      return reported;
    };
    expect(changesAfter(0)).toMatchObject({ code: 'COMPACTED' });
    expect(changesAfter(subRevisionMax)).toEqual(['a']);
  },
);
