// The layout of `kvorum top` in terminals of any width.

import { expect, test } from 'vitest';
import { usageLines } from '../../src/cli/commands/top-output.js';
import { displayWidth, shortenToWidth } from '../../src/cli/terminal/display-width.js';
import type { ClusterUsage } from '../../src/client/usage/cluster-usage.js';

const rates = { reads: 42_100, writes: 95, failedCompares: 71 };
const figures = { ...rates, bytes: 114_200, refusals: 3, connections: 9, watches: 0, leases: 3 };

function usageOf(name: string): ClusterUsage {
  return {
    windowMs: 2_000,
    groupedBy: 'user',
    nodes: [
      { id: 'n1', state: 'counted' },
      { id: 'n2', state: 'down', reason: name },
    ],
    callers: [{ name, ...figures, addresses: [{ address: '192.168.100.200', ...figures }] }],
    keys: [{ kind: 'prefix', key: Buffer.from(name), end: undefined, ...rates, topCaller: name }],
    more: true,
  };
}

const layout = { withAddresses: true, rowCount: Infinity };

test('wide characters take two columns, and are never cut', () => {
  expect(['abc', '订单', 'かな、한Ａ', '😀', 'e\u0301'].map(displayWidth)).toEqual([3, 4, 10, 2, 1]);
  expect(shortenToWidth(`x${'😀'.repeat(9)}y`, 9, 4)).toBe('x😀😀…😀y');
  for (const character of ['e\u0301', '👩\u200d🔬', '👍🏽', '🇳🇴']) {
    for (const width of [6, 7, 8, 9])
      expect(shortenToWidth(character.repeat(20), width, 4).replaceAll(character, '')).toBe('…');
  }
});

test.for(['a', '订单', '😀', '👩‍👩‍👧'])('no line with names of %s is wider than the terminal', (character) => {
  for (const width of [20, 40, 79, 80, 120]) {
    const lines = usageLines(usageOf(character.repeat(100)), { ...layout, width, sort: 'leases' });
    expect(lines.filter((line) => displayWidth(line) > width || !line.isWellFormed())).toEqual([]);
    expect(lines[3]).toMatch(/leases$/);
  }
});

test('80 columns hold every figure, but a column of zeros gives way to an address', () => {
  const linesOf = (withAddresses: boolean) => usageLines(usageOf('orders'), { ...layout, withAddresses, width: 80 });
  expect(linesOf(false).slice(3, 5)).toEqual([
    'user    reads/s  writes/s  bytes/s  failed/s  refused/s  conns  watches  leases',
    'orders    42100        95  112 KiB        71          3      9        0       3',
  ]);
  expect(linesOf(true)[5]).toBe('  192.168.100.200   42100       95 112 KiB       71         3     9      3');
});
