// Runs the recipes for sessions and one-time codes across an outage, during which their TTLs do not run.

import { randomUUID } from 'node:crypto';
import { runInThisContext } from 'node:vm';
import ts from 'typescript';
import { expect, test } from 'vitest';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { blocksOf, readPage } from '../e2e/doc-examples.js';

interface Recipes {
  readonly sessions: { save(id: string, data: unknown): Promise<unknown>; load(id: string): Promise<unknown> };
  readonly codes: { issue(user: string): Promise<string>; redeem(code: string): Promise<string | undefined> };
}

function loadRecipes(cluster: TestCluster, idleMs = 1_800_000): Recipes {
  const blocks = blocksOf(readPage('guides/recipes.md'), 'ts').join('\n');
  const parts = [/^const idleMs.*?^};/ms, /^const codeTtlMs.*?^};/ms].map((pattern) => pattern.exec(blocks)?.[0]);
  const code = ts.transpile(parts.join('\n').replace('1_800_000', String(idleMs)), { target: ts.ScriptTarget.ES2022 });
  const create = runInThisContext(`(kv, Date, randomUUID) => { ${code}; return { sessions, codes }; }`) as (
    ...globals: unknown[]
  ) => Recipes;
  return create(cluster.client(), { now: () => cluster.now }, randomUUID);
}

test('a session and a code end on time although an outage has kept their keys', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const { sessions, codes } = loadRecipes(cluster);
  await sessions.save('1', 'ada');
  const [used, unused] = [await codes.issue('ada'), await codes.issue('bob')];
  expect((await Promise.all([codes.redeem(used), codes.redeem(used)])).sort()).toEqual(['ada', undefined]);
  cluster.crash('n1');
  await cluster.advance(2_000_000);
  cluster.restart('n1');
  await cluster.advance(5_000);
  expect(await cluster.client().count()).toBe(2);
  expect([await sessions.load('1'), await codes.redeem(unused)]).toEqual([undefined, undefined]);
});

test('a session that is used outlives its first TTL', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const { sessions } = loadRecipes(cluster, 90 * 86_400_000);
  await sessions.save('1', 'ada');
  for (let visit = 0; visit < 5; visit++) {
    await cluster.skip(20 * 86_400_000, { expireTtls: true });
    expect(await sessions.load('1')).toBe('ada');
  }
});
