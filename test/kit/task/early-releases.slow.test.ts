// Today's workers continue the tasks that early releases have stored. `fixtures/early-tasks.json` has the keys that the
// builds of those releases left when their workers stopped, with the values in Latin-1 and without stack frames.

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { task } from '../../../src/kit/index.js';
import { boom, overriding, setUp, type Fixture } from './fixture.js';

const stores = JSON.parse(readFileSync(new URL('fixtures/early-tasks.json', import.meta.url), 'utf8')) as Record<
  string,
  Record<string, string>
>;
const input = z.string();
const nothing = (): void => undefined;

async function setUpWith(name: string): Promise<Fixture> {
  const f = await setUp({ attempts: 2 });
  await f.kv.raiseRevision(1_000);
  await f.kv.batch(Object.entries(stores[name]!).map(([put, value]) => ({ put, value: Buffer.from(value, 'latin1') })));
  return f;
}

test('a task that first ran under 0.2.0 keeps code 1 and its generated ids', async () => {
  await using f = await setUpWith('0.2.0 generated id');
  const children = task(f.kv, 'children/', { input });
  task(f.kv, 'jobs/', { input, code: 2 }).work(async (_, { tx, code }) => [
    (await children.in(tx).start('x')).id,
    code,
  ]);
  expect(await f.jobs.handle('a').result()).toEqual([await f.text('generated'), 1]);
});

test('a saga that 0.2.0 has begun runs each step under one id and commits it once', async () => {
  await using f = await setUpWith('0.2.0 saga');
  const ids: string[] = [];
  f.jobs.work(async (_, { step }) => {
    for (const name of 'abc')
      await step(name, { run: ({ tx, id }) => (ids.push(id), tx.increment(`counts/${name}`)), undo: nothing });
  });
  await f.jobs.handle('a').result();
  expect(ids).toEqual([await f.text('ids/b'), 'jobs/a#0.2.c']);
  expect((await f.kv.range({ prefix: 'counts/' }).all()).map((entry) => entry.text())).toEqual(['1', '1', '1']);
});

test('a task whose input 0.2.0 could not read gets the code of the worker that can', async () => {
  await using f = await setUpWith('0.2.0 newer input');
  task(f.kv, 'jobs/', { input, version: 2, upgrade: (value) => value, code: 2 }).work((_, { code }) => code);
  expect(await f.jobs.handle('a').result()).toBe(2);
});

test('a retry by 0.2.0 repeats no kept step, and what its discard has left behind is swept', async () => {
  await using f = await setUpWith('0.2.0 retry and discard');
  expect(await f.kv.count({ prefix: 'jobs/h/b' })).toBeGreaterThan(0);
  f.jobs.work(async (_, { step }) => {
    await step('charge', { run: () => boom() });
    return step('receipt', { run: ({ id }) => id });
  });
  expect(await f.jobs.handle('a').result()).toBe('jobs/a#0.1.receipt');
  await f.c.waitFor(async () => (await f.kv.count({ prefix: 'jobs/h/' })) === 0);
});

test('the dead letters and stuck sagas of 0.3.0 are counted, and named by the tasks that they block', async () => {
  await using f = await setUpWith('0.3.0 dead and stuck');
  expect([await f.jobs.counts(), await f.jobs.handle('stuck').inspect()]).toMatchObject([
    { dead: 1, stuck: 1 },
    { undoCause: { message: 'frozen' } },
  ]);
  f.jobs.work(nothing);
  for (const cause of ['dead', 'stuck']) {
    const next = await f.jobs.start('next', { key: cause });
    await f.reach(next, 'waiting');
    expect((await next.status())?.blockedBy).toMatchObject({ cause });
  }
});

test('a parent that waits since 0.3.0 continues with its messages and its child', async () => {
  await using f = await setUpWith('0.3.0 waits');
  const [parent, wait] = [f.jobs.handle('a'), { timeoutMs: 3_600_000 }];
  const child = f.jobs.handle(`${(await parent.status())?.waitingFor?.children?.idPrefix}0`);
  f.jobs.work(async (role, { receive, children }) => {
    if (role !== 'parent') return receive('go', wait);
    const first = await receive('go', wait);
    const [outcome] = await children('one', f.jobs, ['child'], { key: () => 'child' });
    return [first, outcome, await receive('later', wait)];
  });
  await f.c.advance(5_000);
  await child.send('go', 'done');
  expect(await parent.result()).toMatchObject(['first', { state: 'succeeded', result: 'done' }, 'second']);
});

test('a task whose entry has no time, as up to 0.6.0, is found without a scan', async () => {
  await using f = await setUp();
  for (let at = 0; at < 300; at++) await f.jobs.start('x', { id: `${at}`, key: 'k' });
  const entries = await f.kv.range({ prefix: 'jobs/q/' }).all();
  await f.kv.batch(entries.map((entry) => ({ put: entry.key, value: entry.text().replace(/,"queuedMs":\d+/, '') })));
  const reads: Promise<unknown[]>[] = [];
  const jobs = f.open('operator', (kv) =>
    overriding(kv, { range: (options) => (reads.push(kv.range(options).all()), kv.range(options)) }),
  );
  expect(await jobs.handle('111').status()).toMatchObject({ state: 'ready' });
  expect((await Promise.all(reads)).flat().length).toBeLessThan(60);
});
