// The store writer, which flushes the applied state in batches.

import { describe, expect, it } from 'vitest';
import type { DoneCallback } from '../../../src/base/env.js';
import type { ClientOperation } from '../../../src/kv/commands.js';
import type { OrderedStore } from '../../../src/kv/store.js';
import { StoreWriter, type StoreWriterContext } from '../../../src/server/replica/store-writer.js';
import { ManualTimers } from '../../fake-time.js';
import { FakeStore } from '../../kv/fake-store.js';
import { Bench, command, machineOf, openMachine, put } from '../../kv/helpers.js';

/** Time is frozen. */
function envOf(timers: ManualTimers): StoreWriterContext['env'] {
  return {
    clock: { nowMs: () => 0, wallMs: () => 0 },
    timers,
  };
}

/** A writer whose batches the test completes. */
function heldWriter(mayFreezeMemtable = (): boolean => true): {
  batches: DoneCallback[];
  timers: ManualTimers;
  stateMachine: ReturnType<typeof machineOf>;
  writer: StoreWriter;
  applyNoop: (index: number) => void;
} {
  const batches: DoneCallback[] = [];
  const timers = new ManualTimers();
  const store: OrderedStore = {
    getSync: () => undefined,
    fetchRange: (_range, done) => done(undefined, []),
    fetchMany: (_keys, done) => done(undefined, []),
    writeBatch: (_operations, done) => batches.push(done),
  };
  const stateMachine = machineOf(store);
  stateMachine.load(() => undefined);
  const env = envOf(timers);
  const config = { store: { groupBytesMax: 1_000, groupIntervalMs: 100, cacheBytesMax: 1 } };
  const fail = (error: Error): void => expect.unreachable(error.message);
  const writer = new StoreWriter(
    { env, config, stateMachine, store, fail },
    { mayFreezeMemtable, onProgress: () => undefined, mayCollectGarbage: () => true },
  );
  const applyNoop = (index: number): void => {
    stateMachine.applyEntry({ index, term: 1, times: undefined, commands: [] });
    writer.onEntriesApplied();
  };
  return { batches, timers, stateMachine, writer, applyNoop };
}

it('flushes immediately on request, even after a batch in progress', () => {
  const { batches, timers, stateMachine, writer, applyNoop } = heldWriter();
  applyNoop(1);
  writer.flushSoon();
  applyNoop(2);
  writer.flushSoon();
  batches.shift()?.(undefined);
  batches.shift()?.(undefined);
  expect(stateMachine.durableAppliedIndex).toBe(2);
  applyNoop(3);
  expect([batches.length, timers.pending.length]).toEqual([0, 1]);
});

it('flushes entries without effects that were applied during a batch', () => {
  const { batches, timers, stateMachine, applyNoop } = heldWriter();
  applyNoop(1);
  timers.fireOldest();
  applyNoop(2);
  batches.shift()?.(undefined);
  expect(stateMachine.durableAppliedIndex).toBe(1);
  timers.fireOldest();
  batches.shift()?.(undefined);
  expect(stateMachine.durableAppliedIndex).toBe(2);
});

it('flushes at the end of the entry during which the interval ended', () => {
  let isMidEntry = true;
  const { batches, timers, applyNoop } = heldWriter(() => !isMidEntry);
  applyNoop(1);
  timers.fireOldest();
  expect(batches).toHaveLength(0);
  isMidEntry = false;
  applyNoop(2);
  expect(batches).toHaveLength(1);
});

it('stops the node when a batch fails, and treats none of it as durable', () => {
  const store = new FakeStore();
  const timers = new ManualTimers();
  const failures: Error[] = [];
  const stateMachine = openMachine(store);
  const config = { store: { groupBytesMax: 1_000, groupIntervalMs: 100, cacheBytesMax: 1 } };
  const rejection = new Error('the disk is gone');
  store.writeBatch = (_operations, done) => done(rejection);
  const writer = new StoreWriter(
    { env: envOf(timers), config, stateMachine, store, fail: (error) => failures.push(error) },
    { mayFreezeMemtable: () => true, onProgress: () => undefined, mayCollectGarbage: () => true },
  );
  stateMachine.applyEntry({ index: 1, term: 1, times: undefined, commands: [] });
  writer.onEntriesApplied();
  timers.fireOldest();
  expect(failures).toEqual([rejection]);
  expect(stateMachine.durableAppliedIndex).toBe(0);
});

describe('compacted history', () => {
  const store = new FakeStore();
  const timers = new ManualTimers();
  const stateMachine = openMachine(store);
  let mayRemove = false;
  const env = envOf(timers);
  const config = { store: { groupBytesMax: 1_000_000, groupIntervalMs: 100, cacheBytesMax: 1 } };
  const fail = (error: Error): void => expect.unreachable(error.message);
  const writer = new StoreWriter(
    { env, config, stateMachine, store, fail },
    { mayFreezeMemtable: () => true, onProgress: () => undefined, mayCollectGarbage: () => mayRemove },
  );
  const versions = (): number => [...store.records.keys()].filter((key) => key.startsWith('V/')).length;
  const apply = (...operations: ClientOperation[]): void => {
    for (const operation of operations) {
      const index = stateMachine.appliedIndex + 1;
      const times = { clusterTimeMs: 0, wallTimeMs: 0 };
      stateMachine.applyEntry({ index, term: 1, times, commands: [command(operation, index)] });
    }
    writer.onEntriesApplied();
  };
  const settle = (): void => {
    while (timers.pending.length > 0 || store.waiting > 0) {
      timers.fireOldest();
      store.drain();
    }
  };

  it('is removed once the compaction is durable and no reader needs it', () => {
    apply(put('a', '1'), put('a', '2'), put('b', '1'), put('a', '3'), { kind: 'compact', revision: 4 });
    writer.runMaintenance();
    settle();
    expect(versions()).toBe(4);
    writer.runMaintenance();
    settle();
    expect(versions()).toBe(4);
    mayRemove = true;
    writer.runMaintenance();
    settle();
    expect(versions()).toBe(2);
    expect(stateMachine.gc.isCollectionDue).toBe(false);
  });

  it('waits for the flush in progress, and a drain waits for the removal', () => {
    apply(put('a', '4'), { kind: 'compact', revision: 5 });
    settle();
    apply(put('c', '1'));
    timers.fireOldest();
    // The flush is in progress.
    writer.runMaintenance();
    store.drain();
    let isDrained = false;
    apply(put('d', '1'));
    writer.drain(() => (isDrained = true));
    settle();
    expect(isDrained).toBe(true);
    expect(stateMachine.durableAppliedIndex).toBe(stateMachine.appliedIndex);
    writer.runMaintenance();
    settle();
    expect(store.records.has('V/\x00\x00\x00\x00\x00\x00\x00\x05\x00\x00\x00\x00')).toBe(true);
  });
});

describe('while the store delays deletions, compacted history', () => {
  function delayedWriter() {
    const bench = new Bench();
    const { store, machine: stateMachine } = bench;
    const delay = { isOn: true };
    Object.assign(store, { delaysDeletions: () => delay.isOn });
    const config = { store: { groupBytesMax: 10_000, groupIntervalMs: 100, cacheBytesMax: 1 } };
    const writer = new StoreWriter(
      {
        env: envOf(new ManualTimers()),
        config,
        stateMachine,
        store,
        fail: (error) => expect.unreachable(error.message),
      },
      { mayFreezeMemtable: () => true, onProgress: () => undefined, mayCollectGarbage: () => true },
    );
    const versionsAfterMaintenance = (): number => {
      writer.flushSoon();
      store.drain();
      writer.runMaintenance();
      store.drain();
      return [...store.records.keys()].filter((key) => key.startsWith('V/')).length;
    };
    for (const value of ['a', 'b']) bench.run(put('key', value));
    bench.run({ kind: 'compact', revision: stateMachine.revision });
    return { bench, writer, delay, versionsAfterMaintenance };
  }

  it('stays, and flushes continue', () => {
    const { bench, delay, versionsAfterMaintenance } = delayedWriter();
    expect(versionsAfterMaintenance()).toBe(2);
    bench.run(put('other', 'a'));
    expect(versionsAfterMaintenance()).toBe(3);
    delay.isOn = false;
    expect(versionsAfterMaintenance()).toBe(2);
  });

  it('is removed before a waiting view is captured', () => {
    const { writer, versionsAfterMaintenance } = delayedWriter();
    const firstView = writer.openView([]);
    expect(versionsAfterMaintenance()).toBe(2);
    firstView.close();
    expect(versionsAfterMaintenance()).toBe(2);
    writer.openView([]);
    expect(versionsAfterMaintenance()).toBe(1);
  });
});
