// Disk timing as derived from the queue of WAL writes.

import { describe, expect, test } from 'vitest';
import { PersistQueue } from '../../src/raft/persist-queue.js';
import { SyncLatencyTracker } from '../../src/raft/slowest-sync.js';

describe('the disk', () => {
  test('is not busy with a write that is queued after another', () => {
    const writes = new PersistQueue(1);
    expect(writes.busySinceMs).toBe(Infinity);
    const first = writes.addWrite(1, 1, 1_000);
    const second = writes.addWrite(1, 2, 1_100);
    expect(writes.busySinceMs).toBe(1_000);
    writes.complete(first, 4_000);
    expect(writes.busySinceMs).toBe(4_000);
    writes.complete(second, 4_500);
    expect(writes.busySinceMs).toBe(Infinity);
    expect(writes.syncLatency.recentMaxMs(4_500)).toBe(3_000);
  });

  test('is not busy with a write that is queued after an internal WAL write', () => {
    const writes = new PersistQueue(1);
    const write = writes.addWrite(1, 1, 1_000);
    writes.recordInternalWrite(3_500);
    expect(writes.busySinceMs).toBe(3_500);
    writes.complete(write, 6_100);
    expect(writes.syncLatency.recentMaxMs(6_100)).toBe(2_600);
  });

  test('counts a disk as slow only after two slow writes in a row', () => {
    const syncs = new SyncLatencyTracker();
    const sustained = [3_000, 10, 2_400, 2_500, 10].map((tookMs) => {
      syncs.record(0, tookMs);
      return syncs.shorterOfLastTwoMs;
    });
    expect(sustained).toEqual([0, 10, 10, 2_400, 10]);
  });

  test('reports its slowest write of the last few seconds, and then forgets it', () => {
    const writes = new PersistQueue(1);
    writes.complete(writes.addWrite(1, 1, 10_000), 12_000);
    expect(writes.syncLatency.recentMaxMs(16_000)).toBe(2_000);
    for (const nowMs of [17_000, 18_000, 19_000]) writes.complete(writes.addWrite(1, 1, nowMs), nowMs + 10);
    expect(writes.syncLatency.recentMaxMs(21_000)).toBe(2_000);
    expect(writes.syncLatency.recentMaxMs(23_000)).toBe(10);
    expect(writes.syncLatency.recentMaxMs(60_000)).toBe(0);
  });
});
