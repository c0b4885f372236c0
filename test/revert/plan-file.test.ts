// A plan stays in memory while it is small, and needs a temporary directory only for the rest.

import { mkdtempDisposableSync, readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { PlanFile } from '../../src/revert/plan-file.js';

afterEach(() => vi.unstubAllEnvs());

test('a plan keeps its order across memory and its file, which has no name', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'kvorum-plans-'));
  vi.stubEnv('TMPDIR', directory.path);
  const plan = new PlanFile<string>(100);
  const items = ['a', 'b'.repeat(100), 'c'];
  for (const item of items) await plan.append([item]);
  expect([await Array.fromAsync(plan.read()), readdirSync(directory.path)]).toEqual([items, []]);
  await plan.close();
});

test('only a large plan needs TMPDIR, and its error names that variable', async () => {
  vi.stubEnv('TMPDIR', join(import.meta.filename, 'missing'));
  const plan = new PlanFile<string>(100);
  await plan.append(['a']);
  await expect(plan.append(['b'.repeat(100)])).rejects.toThrow(/nothing was changed.*TMPDIR/);
});
