// The kit of 0.6.0, taken from git, on the same queues and logs as the current one.

import { afterEach, beforeAll, expect, test } from 'vitest';
import { z } from 'zod';
import * as kit from '../../../src/kit/index.js';
import { releases } from '../../upgrade/builds.js';
import { boom, never, overriding, setUp } from './fixture.js';
import { loadKitOf } from './model/previous-kit.js';

const settings = { input: z.string(), backoffMs: 10 };
let oldKit: typeof kit;

beforeAll(async () => {
  oldKit = await loadKitOf<typeof kit>(releases['0.6.0'], 'index.ts');
});
afterEach(() => kit.setTracer(undefined));

test('0.6.0 processes the events and tasks that were written with a tracer', async () => {
  await using f = await setUp();
  const traceparent = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;
  kit.setTracer(() => ({ context: { traceparent, tracestate: 'a=b' }, run: (fn) => fn(), end: () => undefined }));
  const types = { Placed: z.string() };
  const events = kit.log(f.kv, 'orders/', types);
  await events.publish({ type: 'Placed', data: 'published' });
  await events.append('cart', [{ type: 'Placed', data: 'appended' }], { expected: 0 });
  const handle = await f.jobs.start('input', { id: 'a', key: 'k' });
  for (const prefix of ['orders/e/', 'orders/s/', 'jobs/t/'])
    expect((await f.kv.range({ prefix }).all())[0]?.text()).toContain(traceparent);

  const oldEvents = oldKit.log(f.kv, 'orders/', types);
  const [followed, handled]: [string[], string[]] = [[], []];
  oldEvents.follow('view', { Placed: ({ data }) => void followed.push(data) });
  oldEvents.on('mail', { Placed: ({ data }) => void handled.push(data) });
  await f.c.waitFor(() => followed.length + handled.length === 4);
  expect([followed.join(), handled.sort().join()]).toEqual(['published,appended', 'appended,published']);

  const oldJobs = oldKit.task(f.kv, 'jobs/', settings);
  expect(await oldJobs.handle('a').status()).toMatchObject({ state: 'ready', key: 'k' });
  oldJobs
    .work((input, { step }) => step('echo', { run: ({ attempt }) => (attempt === 1 ? boom() : input) }))
    .on('error', () => undefined);
  expect([await handle.result(), await oldJobs.handle('a').result()]).toEqual(['input', 'input']);
  expect(await handle.status()).toMatchObject({ attempts: 2, traceparent });
});

test('a claim that an undo has restored continues although the oldest and the newest worker run 0.6.0', async () => {
  await using f = await setUp();
  const first = f.jobs.work(never);
  const handle = await f.jobs.start('x');
  await f.reach(handle, 'running');
  const { revision } = await f.kv.delete({ prefix: 'jobs/' });
  await first.close({ graceMs: 0 });
  for (const release of [oldKit, kit, oldKit]) {
    release.task(f.c.client(), 'jobs/', settings).work(() => 'done');
    await f.c.advance(1_200);
  }
  await f.kv.undo(revision, { skipLeased: true });
  expect(await handle.result({ timeoutMs: 1_000 })).toBe('done');
});

test('a task that 0.6.0 has started is found without a scan after an undo', async () => {
  await using f = await setUp();
  const oldJobs = oldKit.task(f.kv, 'jobs/', settings);
  for (let at = 0; at < 300; at++) await oldJobs.start('x', { id: `${at}`, key: 'k' });
  await f.kv.undo((await f.kv.delete({ prefix: 'jobs/' })).revision);
  const reads: Promise<unknown[]>[] = [];
  const jobs = f.open('operator', (kv) =>
    overriding(kv, { range: (options) => (reads.push(kv.range(options).all()), kv.range(options)) }),
  );
  expect(await jobs.handle('111').status()).toMatchObject({ state: 'ready' });
  expect((await Promise.all(reads)).flat().length).toBeLessThan(60);
});
