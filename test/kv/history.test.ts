// History reads that overlap with a compaction, on one replica.

import { expect, test } from 'vitest';
import { subRevisionMax } from '../../src/kv/records/schema.js';
import { Bench, deleteRange, put } from './helpers.js';

function removeAll(bench: Bench): void {
  const { gc } = bench.machine;
  while (gc.isCollectionDue) {
    gc.readSlice((error) => expect(error).toBeUndefined());
    bench.store.drain();
    bench.store.writeBatch(gc.takeDeletions(), () => gc.onBatchWritten());
    bench.store.drain();
  }
}

test('a key history read resumes at its position and stops at a concurrent compaction', () => {
  const bench = new Bench();
  for (let i = 1; i <= 60; i++) bench.run(put('a', String(i)));
  bench.write();
  const waiting: (() => void)[] = [];
  let reported: unknown;
  bench.machine.keyHistory(
    { key: 'a', revision: 0, limit: 1_000, bytesMax: 1_000_000 },
    (error, page) => (reported = error ?? page.changes.map(({ modRevision }) => modRevision)),
    (goOn) => waiting.push(() => goOn(undefined)),
  );
  waiting.shift()?.();
  bench.run({ kind: 'compact', revision: 60 });
  bench.write();
  removeAll(bench);
  for (let goOn = waiting.shift(); goOn !== undefined; goOn = waiting.shift()) goOn();
  bench.store.drain();
  expect(reported).toEqual(Array.from({ length: 16 }, (_, i) => 60 - i));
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
