// Free space is counted in the unit that the file system counts in.

import { statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { expect, test } from 'vitest';
import { FreeSpaceMeter, systemCalls } from '../../src/storage/disk/free-space-meter.js';

const [ext4, fuse, fakeowner, zfs] = [0xef53, 0x6573_5546, 0x6a65_6a63, 0x2fc1_2fc1];

test.each([
  ['ext4', { type: ext4, bsize: 4_096 }, undefined, 4_096, 0],
  ['a Node that has frsize', { type: fuse, bsize: 1_048_576, frsize: 16_384 }, undefined, 16_384, 0],
  ['virtiofs', { type: fuse, bsize: 2_097_152 }, 16_384, 16_384, 1],
  ['virtiofs without stat', { type: fuse, bsize: 1_048_576 }, undefined, 4_096, 1],
  ['fakeowner without stat', { type: fakeowner, bsize: 1_048_576 }, undefined, 4_096, 1],
  ['FUSE with large blocks', { type: fuse, bsize: 65_536 }, 65_536, 65_536, 1],
  ['ZFS without stat', { type: zfs, bsize: 131_072 }, undefined, 131_072, 1],
])('free space on %s', async (_name, stats, fragmentBytes, unitBytes, processes) => {
  let started = 0;
  const meter = new FreeSpaceMeter('/data', {
    statfs: () => Promise.resolve({ ...stats, bavail: 1_000 }),
    fragmentBytes: () => {
      started++;
      return Promise.resolve(fragmentBytes);
    },
  });
  expect([await meter.measure(), await meter.measure()]).toEqual([1_000 * unitBytes, 1_000 * unitBytes]);
  expect(started).toBe(processes);
});

test.runIf(process.platform === 'linux')('the system reports the fragment size of a path that exists', async () => {
  expect(statfsSync(tmpdir()).bsize % ((await systemCalls.fragmentBytes(tmpdir())) ?? NaN)).toBe(0);
  expect(await systemCalls.fragmentBytes('/no/such/directory')).toBeUndefined();
});
