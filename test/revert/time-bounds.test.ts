// The doubt about a time whose timestamps have been thinned out. Recent times are in `revert.slow.test.ts`.

import { expect, test } from 'vitest';
import { inspectionMethod } from '../../src/client/usage/inspection.js';
import { RevisionTimeTable, revisionTimesMax } from '../../src/kv/tables/revision-times.js';
import type { Period } from '../../src/revert/decision.js';
import type { RevertStore } from '../../src/revert/store.js';
import { findStartRevision } from '../../src/revert/time-bounds.js';

test('the doubt covers all writes that a thinned timestamp stands for', async () => {
  const times = new RevisionTimeTable();
  const newest = revisionTimesMax + 1;
  const writtenAtMs = (revision: number) => 1_001 * revision;
  for (let revision = 1; revision <= newest; revision++)
    times.record(revision - 1, writtenAtMs(revision), writtenAtMs(revision), 0);
  const readRevisionTimes = async (revisions: number[]) => new Map(revisions.map((at) => [at, times.writtenAtMs(at)]));
  const store = {
    client: {
      revisionAt: async (timeMs: number) => times.revisionAt(timeMs, newest),
      [inspectionMethod]: () => ({ readRevisionTimes }),
    },
    listChanges: (_span: unknown, { from }: Period) => [{ modRevision: from + 1 }],
  } as unknown as RevertStore;

  const errors: number[] = [];
  for (let exact = 1_000; exact < 1_020; exact++) {
    const timeMs = writtenAtMs(exact) + 500;
    const revision = times.revisionAt(timeMs, newest) ?? expect.unreachable();
    const spans = [{ start: 'a', end: 'b' }];
    const start = await findStartRevision(store, spans, { timeMs, revision }, writtenAtMs(newest));
    expect(start).toBeLessThanOrEqual(exact);
    errors.push(revision - exact);
  }
  expect(Math.max(...errors)).toBeGreaterThan(10);
});
