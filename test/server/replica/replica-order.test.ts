// The assertions on the order of commit, apply, flush and log compaction.

import { expect, test } from 'vitest';
import { currentFormatSupport } from '../../../src/kv/format-level.js';
import { Applier } from '../../../src/server/replica/applier.js';
import { assertIndexOrder } from '../../../src/server/replica/invariants.js';
import { VirtualTime } from '../../fake-time.js';
import { FakeStore } from '../../kv/fake-store.js';
import { openMachine } from '../../kv/helpers.js';

const raft = { baseIndex: 5, appliedIndex: 5, applyingIndex: 5, commitIndex: 5, durableIndex: 5 };
const state = { appliedIndex: 5, durableAppliedIndex: 5 };

test('positions may be equal, or each behind the next', () => {
  expect(() => assertIndexOrder(raft, state)).not.toThrow();
  const ahead = { baseIndex: 1, appliedIndex: 3, applyingIndex: 6, commitIndex: 8, durableIndex: 7 };
  expect(() => assertIndexOrder(ahead, { appliedIndex: 4, durableAppliedIndex: 2 })).not.toThrow();
});

test.each([
  ['compacted beyond the store', {}, { durableAppliedIndex: 4 }],
  ['store is ahead', {}, { durableAppliedIndex: 6 }],
  ['applied too early', { appliedIndex: 6 }, {}],
  ['did not hand out', {}, { appliedIndex: 6 }],
  ['uncommitted', { commitIndex: 4 }, {}],
  ['before it is durable', { durableIndex: 4 }, {}],
])('a position that overtakes the next is fatal: %s', (problem, inRaft, inState) => {
  expect(() => assertIndexOrder({ ...raft, ...inRaft }, { ...state, ...inState })).toThrow(problem);
});

test.each([1, 3])('the applier rejects entry %i after entry 1', (index) => {
  const store = new FakeStore();
  const ignore = (): undefined => undefined;
  const stateMachine = openMachine(store);
  const applier = new Applier(
    {
      env: new VirtualTime(),
      config: { sliceMs: 2 },
      formatSupport: currentFormatSupport,
      stateMachine,
      store,
      fail: ignore,
    },
    {
      proposedEntries: { findBatch: ignore },
      isStoreBehind: () => false,
      onEntryApplied: ignore,
      onSliceApplied: ignore,
    },
  );
  const entry = { index: 1, term: 1, kind: 'noop', payload: new Uint8Array() } as const;
  applier.enqueue([entry]);
  expect(() => applier.enqueue([{ ...entry, index }])).toThrow('in place of 2');
});
