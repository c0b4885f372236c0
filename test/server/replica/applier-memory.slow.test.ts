// The applier releases the entries that it has applied, even on a follower that never catches up.

import { expect, test } from 'vitest';
import { currentFormatSupport } from '../../../src/kv/format-level.js';
import { Applier } from '../../../src/server/replica/applier.js';
import { VirtualTime } from '../../fake-time.js';
import { FakeStore } from '../../kv/fake-store.js';
import { openMachine } from '../../kv/helpers.js';
import { survivorsOf } from '../../survivors.js';

const lag = 10;

test.each([100, 1_000])('an applier that always lags retains a bounded number of %i entries', async (appliedCount) => {
  const time = new VirtualTime();
  const store = new FakeStore();
  const stateMachine = openMachine(store);
  const ignore = (): undefined => undefined;
  const entries: WeakRef<object>[] = [];
  const appliedIndexes: number[] = [];
  const applier = new Applier(
    { env: time, config: { sliceMs: 2 }, formatSupport: currentFormatSupport, stateMachine, store, fail: ignore },
    {
      proposedEntries: { findBatch: ignore },
      isStoreBehind: () => entries.length - appliedIndexes.length <= lag,
      onEntryApplied: (index) => appliedIndexes.push(index),
      onSliceApplied: ignore,
    },
  );
  const commitEntry = (): void => {
    const entry = { index: entries.length + 1, term: 1, kind: 'noop', payload: new Uint8Array(8) } as const;
    entries.push(new WeakRef(entry));
    applier.enqueue([entry]);
    time.run(1);
  };

  while (entries.length < appliedCount + lag) commitEntry();

  expect(appliedIndexes).toEqual(Array.from({ length: appliedCount }, (_, at) => at + 1));
  expect(await survivorsOf(entries)).toBeLessThan(2 * lag);
  expect(applier.isMidEntry).toBe(false);
});
