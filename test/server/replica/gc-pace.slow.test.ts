// The pace at which the store writer removes compacted history.

import { expect, test } from 'vitest';
import { StoreWriter } from '../../../src/server/replica/store-writer.js';
import { GcPacer } from '../../../src/server/space/core/gc-pacer.js';
import { ManualTimers } from '../../fake-time.js';
import { Bench, put } from '../../kv/helpers.js';

/** Each GC batch takes 100 ms. */
function pacedWriter() {
  const bench = new Bench();
  const { store, machine: stateMachine } = bench;
  const timers = new ManualTimers();
  let nowMs = 0;
  const env = {
    clock: { nowMs: () => nowMs, wallMs: () => 0 },
    timers,
  };
  const config = { store: { groupBytesMax: 1, groupIntervalMs: 100, cacheBytesMax: 1 } };
  const sampleGc = () => ({
    writtenBytes: 0,
    compactedBytes: stateMachine.compactedBytes,
    collectedBytes: stateMachine.collectedBytes,
    deletedRecordCount: stateMachine.gc.deletedRecordCount,
    hasGarbage: stateMachine.gc.hasGarbage,
    obstacle: undefined,
  });
  const pacer = new GcPacer(sampleGc(), 0);
  const onProgress = () => pacer.update(sampleGc(), nowMs);
  const gcLag = () => pacer.lag;
  const writer = new StoreWriter(
    { env, config, stateMachine, store, fail: (error) => expect.unreachable(error.message) },
    { mayFreezeMemtable: () => true, onProgress, mayCollectGarbage: () => true, gcLag },
  );
  const flush = () => {
    writer.flushSoon();
    store.drain();
  };
  return {
    /** Adds a little more garbage than this many GC batches delete. */
    compactAfter(removals: number) {
      for (let round = 0; round < removals; round++) {
        for (let puts = 0; puts < 8_200; puts++) bench.run(put('key', ''));
        flush();
      }
      bench.run({ kind: 'compact', revision: stateMachine.revision });
      flush();
    },
    /** Runs one GC batch, and returns the pause that follows it. */
    remove() {
      timers.fireOldest();
      writer.runMaintenance();
      nowMs += 100;
      store.drain();
      return timers.pending[0]?.delayMs;
    },
  };
}

test('removal skips its pauses from when a compaction overtakes it until it has caught up', () => {
  const writer = pacedWriter();
  writer.compactAfter(2);
  expect(writer.remove()).toBe(200);

  writer.compactAfter(2);
  expect([writer.remove(), writer.remove(), writer.remove(), writer.remove()]).toEqual([5, 5, 5, 200]);

  writer.compactAfter(2);
  expect(writer.remove()).toBe(200);
});
