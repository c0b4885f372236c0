// When a database counts as slow, and how many pool threads its reads may take.

import { existsSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { ReadThreads } from '../../src/storage/leveldb/read-threads.js';
import { getThreadDiskReadCount, SlowReadDetector } from '../../src/storage/leveldb/slow-reads.js';

function createDisk() {
  const state = { nowMs: 0, activity: 0 };
  const detector = new SlowReadDetector({ nowMs: () => state.nowMs, diskReadCount: () => state.activity });
  const read = (durationMs: number, bytes = 100): void => {
    state.nowMs += durationMs;
    detector.recordRead(durationMs, bytes);
  };
  const miss = (durationMs: number): void => {
    state.activity++;
    read(durationMs);
  };
  return { state, detector, read, miss };
}

describe('the detector of slow reads', () => {
  test('reports one long wait for the disk, until the disk has been idle for a period', () => {
    const { state, detector, miss } = createDisk();
    miss(5);
    state.nowMs += 200;
    expect(detector.isSlow).toBe(true);
    state.nowMs += 50;
    expect(detector.isSlow).toBe(false);
  });

  test('ignores pauses of the thread, minor page faults, and the time to copy large values', () => {
    const { detector, read } = createDisk();
    for (let count = 1; count <= 1_000; count++) {
      read(count % 10 === 0 ? 50 : 0.005);
      expect(detector.isSlow).toBe(false);
    }
    for (let count = 0; count < 100; count++) read(0.3);
    for (let count = 0; count < 100; count++) read(4, 4_194_304);
    expect(detector.isSlow).toBe(false);
  });

  test.each([
    ['ignores a pause while only other threads read from the disk', 0, false],
    ['counts a long read if its own thread has read from the disk', 1, true],
    ["counts a long read if the thread's disk reads cannot be determined", undefined, true],
  ])('%s', (_, threadCountAfter, isSlow) => {
    let processCount = 0;
    const detector = new SlowReadDetector({
      nowMs: () => 0,
      diskReadCount: () => processCount,
      threadDiskReadCount: () => (processCount === 0 ? 0 : threadCountAfter),
    });
    processCount++;
    detector.recordRead(5, 100);
    expect(detector.isSlow).toBe(isSlow);
  });

  test("knows the thread's disk reads wherever the kernel reports them", () => {
    expect(Number.isInteger(getThreadDiskReadCount())).toBe(existsSync('/proc/thread-self/io'));
  });

  test('tolerates short waits while they are rare', () => {
    const { state, detector, miss } = createDisk();
    for (let count = 0; count < 100; count++, state.nowMs += 100) {
      miss(0.2);
      expect(detector.isSlow).toBe(false);
    }
    for (let count = 0; count < 10; count++) miss(0.2);
    expect(detector.isSlow).toBe(true);
  });

  test('reports repeated long reads on a platform that counts no disk activity', () => {
    const { detector, read } = createDisk();
    for (const durationMs of [5, 0.005, 5, 0.005, 5]) read(durationMs);
    expect(detector.isSlow).toBe(true);
  });

  test('stays slow while the process reads from the disk, but tries a synchronous read after five seconds', () => {
    const { state, detector, miss } = createDisk();
    miss(5);
    const startedMs = state.nowMs;
    for (; detector.isSlow && state.nowMs < 60_000; state.nowMs += 50) state.activity++;
    expect(state.nowMs - startedMs).toBe(5_000);
  });
});

test.each([
  [2, 1],
  [4, 2],
  [8, 3],
])('reads leave threads for syncs: of %i they take %i, in order and despite failures', async (poolSize, limit) => {
  const threads = new ReadThreads(poolSize);
  const started: number[] = [];
  let [running, runningMax] = [0, 0];
  const read = async (id: number): Promise<void> => {
    started.push(id);
    runningMax = Math.max(runningMax, ++running);
    await new Promise((resolve) => setImmediate(resolve));
    running--;
    if (id % 2 === 0) throw new Error('the read failed');
  };
  const ids = Array.from({ length: 20 }, (_, id) => id);
  await Promise.allSettled(ids.map((id) => threads.run(() => read(id))));
  expect(runningMax).toBe(limit);
  expect(started).toEqual(ids);
});
