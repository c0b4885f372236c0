// What a task shows of a failure, and how dead letters are paged, retried and discarded in bulk.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { Fatal, task } from '../../../src/kit/index.js';
import { boom, setUp } from './fixture.js';

test('a dead saga shows its input, its steps, and the stack and cause of the failed one', async () => {
  await using f = await setUp({ attempts: 1 });
  f.jobs.work(async (_, { step }) => {
    await step('charge', { run: () => ({ cents: 5n }) });
    await step('reserve', { run: () => 1, undo: () => undefined });
    await step('ship', {
      run: () => Promise.reject(new Error('no carrier', { cause: new TypeError('503') })),
    });
  });
  const handle = await f.jobs.start('ada', { id: 'a' });
  await f.reach(handle, 'dead');
  expect(await handle.input()).toBe('ada');
  expect((await handle.status())?.error).toEqual({ name: 'Error', message: 'no carrier' });
  expect(await handle.inspect()).toMatchObject({
    failedStep: 'ship',
    input: { format: 'json', text: '"ada"', isTruncated: false, bytes: 5, version: 1 },
    error: { stack: expect.stringContaining('diagnosis.slow.test') as unknown, cause: { name: 'TypeError' } },
    steps: [
      { id: 'jobs/a#0.0.charge', state: 'done', result: { format: 'msgpack' } },
      { name: 'reserve', state: 'undone' },
      { name: 'ship', state: 'begun' },
    ],
  });
});

test('large values, long messages and cyclic causes are cut', async () => {
  await using f = await setUp();
  const error = new Fatal('m'.repeat(100_000));
  error.cause = error;
  f.jobs.work((input) => (input === 'good' ? 'r'.repeat(20_000) : Promise.reject(error)));
  const [good, bad] = [await f.jobs.start('good'), await f.jobs.start('😀'.repeat(100_000))];
  await f.reach(bad, 'dead');
  const details = await bad.inspect({ charactersMax: 4 });
  expect(details?.input).toMatchObject({ text: '"😀', isTruncated: true, bytes: 400_002 });
  expect(details?.error?.stack).toContain('diagnosis.slow.test');
  expect(JSON.stringify(details).length).toBeLessThan(16_000);
  expect([(await good.inspect())?.result?.text.length, await good.input()]).toEqual([16_384, undefined]);
  expect(await f.jobs.handle('unknown').inspect()).toBeUndefined();
  await expect(bad.inspect({ charactersMax: -1 })).rejects.toThrow('charactersMax must be an integer');
});

test.each([
  ['msgpack', { a: 1 }, 'msgpack', '{"a":1}'],
  ['text', 'plain words', 'text', 'plain words'],
  ['raw', Uint8Array.of(0xc1, 0xff), 'base64', 'wf8='],
] as const)('an input with the codec %s is shown without its schema', async (codec, input, format, text) => {
  await using f = await setUp();
  await task(f.kv, 'jobs/', { input: z.any(), codec, version: 2, upgrade: (old) => old }).start(input, {
    id: 'a',
  });
  expect((await f.jobs.handle('a').inspect())?.input).toMatchObject({ format, text, version: 2 });
});

test('dead letters are paged, and retried or discarded in bulk', async () => {
  await using f = await setUp({ attempts: 1 });
  const ids = Array.from({ length: 40 }, (_, n) => `${n + 10}`);
  await f.kv.transact((tx) => Promise.all(ids.map((id) => f.jobs.in(tx).start(id, { id }))));
  const worker = f.jobs.work(
    async (input, { step }) => {
      if (input === '11') await step('a', { run: () => 1, undo: () => undefined });
      if (input === '11') await step('b', { run: () => 1 });
      boom(Number(input) % 2 === 0 ? 'even' : 'odd');
    },
    { parallel: 40 },
  );
  await f.c.waitFor(async () => (await worker.status()).dead === 40);
  await worker.close();
  const first = await f.jobs.deadLetters({ limit: 35 });
  const second = await f.jobs.deadLetters({ after: first.next, limit: 5 });
  expect([[...first.tasks, ...second.tasks].map(({ id }) => id), second.next]).toEqual([ids, undefined]);
  expect(await f.jobs.retryDead({ where: ({ error }) => error?.message === 'odd' })).toMatchObject({
    changed: 19,
    refused: 1,
    refusals: [{ id: '11' }],
    next: undefined,
  });
  expect(await f.jobs.discardDead({ where: () => Promise.resolve(false) })).toMatchObject({ changed: 0 });
  expect(await f.jobs.discardDead({ limit: 3 })).toMatchObject({ changed: 3, next: '12' });
  expect(await f.jobs.discardDead({ after: '12' })).toMatchObject({ changed: 18, next: undefined });
  await expect(f.jobs.deadLetters({ limit: 1_001 })).rejects.toThrow('limit must be an integer 1 .. 1000');
  await expect(f.jobs.retryDead({ steps: 'all' as never })).rejects.toThrow("steps must be 'keep' or 'repeat'");
});
