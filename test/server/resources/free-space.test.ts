// How the log's spare segments count in a node's free space.

import { expect, test } from 'vitest';
import { mebibyte } from '../../../src/base/settings.js';
import { defaultNodeConfig } from '../../../src/server/config/node-config.js';
import type { ServerEnv } from '../../../src/server/events.js';
import { FreeSpaceGuard } from '../../../src/server/resources/free-space.js';
import { spareSegmentLimit } from '../../../src/server/resources/log-retention.js';

const { segmentBytes } = defaultNodeConfig.wal;

test.each([
  { free: 8, spares: 3, isScarce: false, isLow: false },
  { free: 7, spares: 3, isScarce: true, isLow: false },
  { free: 1, spares: 3, isScarce: true, isLow: false },
  { free: 1, spares: 2, isScarce: true, isLow: true },
])('spares count as free, and are removed long before the disk is low: %j', ({ free, spares, isScarce, isLow }) => {
  const reported: boolean[] = [];
  const env = {
    clock: { nowMs: () => 0 },
    disk: {
      freeBytes: (done: (error: undefined, bytes: number) => void) => done(undefined, free * segmentBytes),
    },
    report: () => undefined,
  };
  const wal = {
    isOverQuota: false,
    logBytes: 0,
    spareBytes: spares * segmentBytes,
    setSpaceLow: (scarce: boolean) => void reported.push(scarce),
  };
  const space = new FreeSpaceGuard(env as unknown as ServerEnv, wal, defaultNodeConfig);
  space.check();
  expect(reported).toEqual([isScarce]);
  expect(space.tryBeginLeaderTransfer()).toBe(isLow);
});

test('the log keeps as many spares as a truncation frees, plus one', () => {
  expect(spareSegmentLimit(defaultNodeConfig)).toBe(3);
  const wal = { ...defaultNodeConfig.wal, segmentBytes: 16 * mebibyte };
  expect(spareSegmentLimit({ ...defaultNodeConfig, wal })).toBe(9);
});

test.each([
  { free: 5, requests: [] },
  { free: 4.5, requests: [0] },
  { free: 3, requests: [3 * segmentBytes] },
])(
  'the store reclaims space at once during a shortage, and may sweep only while the disk is low: %j',
  ({ free, requests }) => {
    const env = {
      clock: { nowMs: () => 0 },
      disk: {
        freeBytes: (done: (error: undefined, bytes: number) => void) => done(undefined, free * segmentBytes),
      },
      report: () => undefined,
    };
    const wal = { isOverQuota: false, logBytes: 0, spareBytes: 0, setSpaceLow: () => undefined };
    const seen: number[] = [];
    const store = { reclaimSpace: (freeBytes: number) => void seen.push(freeBytes) };
    new FreeSpaceGuard(env as unknown as ServerEnv, wal, defaultNodeConfig, store).check();
    expect(seen).toEqual(requests);
  },
);

test.each([
  { groupMebibytes: 8, isLow: false },
  { groupMebibytes: 64, isLow: true },
])('a node keeps enough free space for its largest flush: %j', ({ groupMebibytes, isLow }) => {
  const env = {
    clock: { nowMs: () => 0 },
    disk: { freeBytes: (done: (error: undefined, bytes: number) => void) => done(undefined, 5 * segmentBytes) },
    report: () => undefined,
  };
  const wal = { isOverQuota: false, logBytes: 0, spareBytes: 0, setSpaceLow: () => undefined };
  const store = { ...defaultNodeConfig.store, groupBytesMax: groupMebibytes * mebibyte };
  const space = new FreeSpaceGuard(env as unknown as ServerEnv, wal, { ...defaultNodeConfig, store });
  space.check();
  expect(space.isDiskLow).toBe(isLow);
});
