// The memory limit of a cgroup, in the layouts of common hosts and containers, and the default budget under it.

import { describe, expect, test } from 'vitest';
import { mebibyte } from '../../../src/base/settings.js';
import { readCgroupMemoryLimit } from '../../../src/server/config/cgroup.js';
import {
  clusterFileSchema,
  resolveMemoryClientsMax,
  resolveNodeConfig,
} from '../../../src/server/config/cluster-file.js';
import { splitMemoryBudget } from '../../../src/server/config/memory-budget.js';

const v2 = '30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n';
const v1 = (root: string): string =>
  `37 36 0:33 ${root} /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu,cpuacct
40 36 0:36 ${root} /sys/fs/cgroup/memory ro master:9 - cgroup cgroup rw,memory
46 36 0:42 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n`;
const v1Unlimited = '9223372036854771712';

/** `limits` has the files below /sys/fs/cgroup. */
function limitOf(cgroup: string, mountinfo: string, limits: Record<string, string>): number {
  const files = new Map(Object.entries(limits).map(([path, text]) => [`/sys/fs/cgroup/${path}`, `${text}\n`]));
  files.set('/proc/self/cgroup', cgroup).set('/proc/self/mountinfo', mountinfo);
  return readCgroupMemoryLimit((path) => files.get(path) ?? '');
}

describe('cgroup v2', () => {
  test('a container with its own namespace', () => {
    expect(limitOf('0::/\n', v2, { 'memory.max': '1000', 'memory.high': 'max' })).toBe(1000);
  });

  test('the lowest limit of a service and its slices applies', () => {
    const limits = {
      'a.slice/memory.max': '500',
      'a.slice/b.service/memory.max': '900',
      'c/memory.max': '1',
    };
    expect(limitOf('0::/a.slice/b.service\n', v2, limits)).toBe(500);
  });

  test('memory.high is a limit too', () => {
    expect(limitOf('0::/a\n', v2, { 'a/memory.max': 'max', 'a/memory.high': '700' })).toBe(700);
  });

  test('no limit', () => {
    expect(limitOf('0::/a\n', v2, { 'a/memory.max': 'max' })).toBe(Infinity);
  });
});

describe('cgroup v1', () => {
  const groups = (path: string): string => `5:cpu,cpuacct:/other\n4:memory:${path}\n0::/\n`;

  test('a host with a limit on an ancestor', () => {
    const limits = {
      'memory/a/memory.limit_in_bytes': '800',
      'memory/a/b/memory.limit_in_bytes': v1Unlimited,
    };
    expect(limitOf(groups('/a/b'), v1('/'), limits)).toBe(800);
  });

  test('a container in which only its own subtree is mounted', () => {
    const limits = { 'memory/memory.limit_in_bytes': '600' };
    expect(limitOf(groups('/pods/a\\x2db'), v1('/pods/a\\134x2db'), limits)).toBe(600);
    expect(limitOf(groups('/pods/a'), v1('/pods/other'), limits)).toBe(Infinity);
  });

  test('no limit', () => {
    expect(limitOf(groups('/'), v1('/'), { 'memory/memory.limit_in_bytes': v1Unlimited })).toBe(Infinity);
  });
});

test('a system without cgroups has no limit', () => {
  expect(limitOf('', '', {})).toBe(Infinity);
});

describe('the memory budget under a limit', () => {
  test.each([
    [Infinity, 112],
    [448, 112],
    [224, 56],
    [32, 16],
  ])('a limit of %d MiB gives a default of %d MiB', (limit, budget) => {
    expect(splitMemoryBudget({}, limit * mebibyte).budgetBytes / mebibyte).toBeCloseTo(budget);
  });

  test('an explicit budget or part is kept', () => {
    const bytes = 200 * mebibyte;
    expect(splitMemoryBudget({ budgetBytes: bytes }, bytes)).toEqual(splitMemoryBudget({ budgetBytes: bytes }));
    expect(splitMemoryBudget({ cacheBytesMax: bytes }, 224 * mebibyte)).toMatchObject({
      cacheBytesMax: bytes,
      groupBytesMax: 4 * mebibyte,
      entryCacheBytesMax: 16 * mebibyte,
    });
  });
});

describe('limits.bufferedBytesMax under a limit', () => {
  function bufferedMiB(limitMiB: number, settings: object = {}): number {
    const file = { members: [{ id: 'n1', address: '127.0.0.1:4001' }], ...settings };
    const node = resolveNodeConfig(clusterFileSchema.parse(file), undefined, limitMiB * mebibyte);
    return node.limits.bufferedBytesMax / mebibyte;
  }

  test.each([
    [Infinity, 256],
    [1_024, 256],
    [768, 192],
    [512, 64],
    [256, 32],
  ])('a limit of %d MiB gives a default of %d MiB', (limit, expected) => {
    expect(bufferedMiB(limit)).toBe(expected);
  });

  test('the default leaves room for a larger memory budget, and an explicit value is kept', () => {
    expect(bufferedMiB(512, { memory: { budgetBytes: 160 * mebibyte }, limits: { clientsMax: 5 } })).toBe(40);
    expect(bufferedMiB(512, { limits: { bufferedBytesMax: 256 * mebibyte } })).toBe(256);
  });
});

test.each([
  [Infinity, { tls: {} }, undefined],
  [1_536, { tls: {} }, undefined],
  [1_024, { tls: {} }, 7_826],
  [1_024, {}, undefined],
  [256, { tls: {} }, 1_000],
  [256, { tls: {}, limits: { clientsMax: 10_000 } }, undefined],
])('a limit of %d MiB with the settings %j lowers the limit on clients to %s', (limitMiB, settings, expected) => {
  const file = clusterFileSchema.parse({
    name: 'shop',
    members: [{ id: 'n1', address: '127.0.0.1:4001' }],
    ...settings,
  });
  const limitBytes = limitMiB * mebibyte;
  expect(resolveMemoryClientsMax(file, resolveNodeConfig(file, undefined, limitBytes), limitBytes)).toBe(expected);
});
