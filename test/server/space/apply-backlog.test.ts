// When a follower asks for a limit, and when it refuses entries.

import { expect, test } from 'vitest';
import { kibibyte, mebibyte } from '../../../src/base/settings.js';
import { defaultNodeConfig } from '../../../src/server/config/node-config.js';
import { ApplyBacklog } from '../../../src/server/space/core/apply-backlog.js';

/** Each entry has 1 KiB. */
function createFollower(logBytesMax = defaultNodeConfig.snapshot.logBytesMax) {
  const sizes = { entryBytesBetween: (after: number, through: number) => kibibyte * Math.max(0, through - after) };
  const log = { appliedIndex: 0, commitIndex: 0, sizes };
  const backlog = new ApplyBacklog({ ...defaultNodeConfig, snapshot: { logBytesMax } }, 0, 0);
  let nowMs = 0;
  /** The rates are in entries for each heartbeat. */
  const run = (heartbeats: number, committed: number, applied: number): void => {
    for (let heartbeat = 0; heartbeat < heartbeats; heartbeat++) {
      log.commitIndex += committed;
      log.appliedIndex = Math.min(log.commitIndex, log.appliedIndex + applied);
      backlog.sample(log, (nowMs += 100));
    }
  };
  const limit = (): number => backlog.limitBytesPerSecond(log, nowMs);
  return { backlog, run, limit, isFull: (leaderCommit: number) => backlog.checkFull(log, leaderCommit, nowMs) };
}

test('one slow entry causes no limit', () => {
  const { run, limit } = createFollower();
  run(30, 1, 0);
  expect(limit()).toBe(Infinity);
});

test('a backlog limits writes to less than the follower applies, and the limit ends soon after it is gone', () => {
  const { run, limit } = createFollower();
  run(100, 2_000, 1_000);
  expect(limit()).toBeLessThan(5_000 * kibibyte);
  run(100, 0, 1_000);
  run(10, 1, 1);
  expect(limit()).toBeGreaterThan(100 * mebibyte);
  run(15, 1, 1);
  expect(limit()).toBe(Infinity);
});

test('a follower that keeps up takes a whole window, however small its log should be', () => {
  const { run, isFull } = createFollower(64 * kibibyte);
  run(1, defaultNodeConfig.raft.inFlightBytesMax / kibibyte, 0);
  expect(isFull(1)).toBe(false);
});

test('a lagging follower refuses entries at its bound, and takes three times as many once nothing commits without it', () => {
  const { run, isFull } = createFollower();
  run(25, 10 * 1_024, 0);
  expect(isFull(1)).toBe(false);
  run(1, 10 * 1_024, 0);
  expect(isFull(2)).toBe(true);
  run(3, 0, 0);
  expect(isFull(2)).toBe(false);
  run(1, 510 * 1_024, 0);
  expect(isFull(2)).toBe(true);
});
