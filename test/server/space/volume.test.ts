// The log's settings on small volumes, and the advice on a full one.

import { expect, test } from 'vitest';
import { mebibyte } from '../../../src/base/settings.js';
import { defaultNodeConfig } from '../../../src/server/config/node-config.js';
import { adviseOnFullDisk } from '../../../src/server/space/messages.js';
import { fitToVolume } from '../../../src/server/space/volume.js';

test.for([
  [2_048, 64, 256],
  [600, 16, 150],
  [400, 16, 100],
  [100, 4, 25],
])('a volume of %i MiB gets segments of %i MiB, and a log of %i MiB', ([volume = 0, segment, log]) => {
  const { wal, snapshot } = fitToVolume(defaultNodeConfig, volume * mebibyte, true);
  expect([wal.segmentBytes / mebibyte, snapshot.logBytesMax / mebibyte]).toEqual([segment, log]);
});

test('only a first start is refused on a volume that could never recover', () => {
  expect(() => fitToVolume(defaultNodeConfig, 64 * mebibyte, true)).toThrow(/has 64.* but a node needs at least 75/);
  expect(fitToVolume(defaultNodeConfig, 64 * mebibyte, false).wal.segmentBytes).toBe(4 * mebibyte);
});

test('deleting keys is advised only if the store is large enough to end the shortage', () => {
  expect(adviseOnFullDisk(100 * mebibyte, 100 * mebibyte)).toContain('delete keys and run kvorum compact');
  expect(adviseOnFullDisk(100 * mebibyte, 73_000)).toContain('deleting keys cannot help');
});
