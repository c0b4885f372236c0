// The V8 flag that makes a node optimize its code early.

import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { earlyOptimizationFlag } from '../../src/server/resources/early-optimization.js';

const node20 = { v8: '11.3.244.8-node.38' };

test('is set on Node 20 only, and not against the command line of node', () => {
  expect(earlyOptimizationFlag(node20, [])).toBe('--interrupt-budget=8000');
  expect(earlyOptimizationFlag(node20, ['--interrupt-budget-for-maglev=1'])).toBe('--interrupt-budget=8000');
  expect(earlyOptimizationFlag(node20, ['--interrupt_budget=9'])).toBeUndefined();
  expect(earlyOptimizationFlag({ v8: '12.4.254.21-node.27' }, [])).toBeUndefined();
  expect(earlyOptimizationFlag({ ...node20, bun: '1.1.0' }, [])).toBeUndefined();
});

test('is accepted by this Node', () => {
  const flag = earlyOptimizationFlag(process.versions, []);
  const { status, stderr } = spawnSync(process.execPath, [...(flag === undefined ? [] : [flag]), '-e', '0']);
  expect([status, stderr.toString()]).toEqual([0, '']);
});
