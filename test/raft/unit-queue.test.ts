// Disk timing as derived from the queue of WAL writes.

import { describe, expect, test } from 'vitest';
import { UnitQueue } from '../../src/raft/unit-queue.js';

describe('the disk', () => {
  test('is not busy with a write that is queued after another', () => {
    const units = new UnitQueue(1);
    expect(units.underWaySinceMs).toBe(Infinity);
    const first = units.put(1, 1, 1_000);
    const second = units.put(1, 2, 1_100);
    expect(units.underWaySinceMs).toBe(1_000);
    units.complete(first, 4_000);
    expect(units.underWaySinceMs).toBe(4_000);
    units.complete(second, 4_500);
    expect(units.underWaySinceMs).toBe(Infinity);
    expect(units.slowestSync.recentMs(4_500)).toBe(3_000);
  });

  test('is not busy with a write that is queued after an internal WAL write', () => {
    const units = new UnitQueue(1);
    const unit = units.put(1, 1, 1_000);
    units.noteOwnWrite(3_500);
    expect(units.underWaySinceMs).toBe(3_500);
    units.complete(unit, 6_100);
    expect(units.slowestSync.recentMs(6_100)).toBe(2_600);
  });

  test('reports its slowest write of the last few seconds, and then forgets it', () => {
    const units = new UnitQueue(1);
    units.complete(units.put(1, 1, 10_000), 12_000);
    expect(units.slowestSync.recentMs(16_000)).toBe(2_000);
    for (const nowMs of [17_000, 18_000, 19_000]) units.complete(units.put(1, 1, nowMs), nowMs + 10);
    expect(units.slowestSync.recentMs(21_000)).toBe(2_000);
    expect(units.slowestSync.recentMs(23_000)).toBe(10);
    expect(units.slowestSync.recentMs(60_000)).toBe(0);
  });
});
