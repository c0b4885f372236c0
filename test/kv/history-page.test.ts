// Pages of history that are read with inexact keys, against the records that the store holds.

import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { readHistoryPage } from '../../src/kv/reading/history-page.js';
import { subRevisionMax, versionKey, type HistoryPosition } from '../../src/kv/records/schema.js';
import { encodeVersion } from '../../src/kv/records/version-record.js';
import { iterations } from '../iterations.js';
import { FakeStore } from './fake-store.js';
import { creationAt } from './versions.js';

function storeWith(positions: readonly HistoryPosition[]): FakeStore {
  const store = new FakeStore();
  for (const at of positions) store.records.set(versionKey(at.revision, at.sub), encodeVersion(creationAt(at)));
  return store;
}

function readPage(store: FakeStore, after: HistoryPosition) {
  const reads = vi.spyOn(store, 'fetchRange');
  const done = vi.fn<Parameters<typeof readHistoryPage>[3]>();
  readHistoryPage(store, after, 2 ** 52, done);
  store.drain();
  expect(done).toHaveBeenCalledOnce();
  const [error, versions] = done.mock.calls[0]!;
  const positions = versions.map(({ modRevision, sub }) => ({ revision: modRevision, sub }));
  return { error, positions, readCount: reads.mock.calls.length };
}

/** Revisions whose bytes are ASCII, valid UTF-8 sequences, or the start of one. */
const firstRevision = fc.oneof(fc.constantFrom(1, 0x7e, 0xfe, 0xc3a8, 0xe282ab, 0xf09f98, 2 ** 32 - 2), fc.nat());
const revisions = fc.array(
  fc.record({
    skipped: fc.oneof({ arbitrary: fc.constant(0), weight: 12 }, fc.constantFrom(1, 256, 2 ** 20)),
    writes: fc.oneof({ arbitrary: fc.integer({ min: 1, max: 3 }), weight: 4 }, fc.constantFrom(128, 129, 257, 300)),
  }),
  { minLength: 1, maxLength: 5 },
);

test('a page has the positions of its records, and needs a second read only if revisions were skipped', async () => {
  await fc.assert(
    fc.property(firstRevision, revisions, fc.nat(), (first, shapes, choice) => {
      const history: HistoryPosition[] = [];
      let revision = first;
      for (const { skipped, writes } of shapes) {
        revision += 1 + skipped;
        for (let sub = 0; sub < writes; sub++) history.push({ revision, sub });
      }
      const skippedCount = choice % (history.length + 1);
      const after = history[skippedCount - 1] ?? { revision: first, sub: subRevisionMax };
      const page = history.slice(skippedCount, skippedCount + 512);
      const hasGap = page.some(({ revision: of }, at) => of > (page[at - 1] ?? after).revision + 1);
      expect(readPage(storeWith(history), after)).toEqual({ positions: page, readCount: hasGap ? 2 : 1 });
    }),
    { numRuns: iterations(3_000, 100) },
  );
});

test('records keep their positions where others of their revision were removed', () => {
  for (const subs of [[1], [256], [0, 2], [0, 1, 200]]) {
    const positions = subs.map((sub) => ({ revision: 5, sub }));
    expect(readPage(storeWith(positions), { revision: 4, sub: subRevisionMax }).positions).toEqual(positions);
  }
});

test('a corrupt record fails its page', () => {
  const store = storeWith([{ revision: 1, sub: 0 }]);
  const record = store.records.get(versionKey(1, 0))!;
  record[record.length - 1] = 0;
  expect(readPage(store, { revision: 0, sub: subRevisionMax }).error).toMatchObject({ code: 'CORRUPT' });
});
