// No accepted message vanishes, and a retry or a replay repeats no wait.

import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { Handle, TaskHandler } from '../../../src/kit/index.js';
import { Gate, setUp, skewed, type Fixture } from './fixture.js';

type Handler = TaskHandler<string, unknown>;

const dayMs = 86_400_000;
const soon = { timeoutMs: 5_000 };

async function startSuspended(f: Fixture, handler: Handler, jobs = f.jobs): Promise<Handle> {
  await using _ = jobs.work(handler);
  const handle = await f.jobs.start('x', { id: 'a' });
  await f.reach(handle, 'delayed');
  return handle;
}

/** Senders of 0.3.0 write no notes. */
const deleteNotes = async (f: Fixture): Promise<unknown> =>
  f.kv.batch((await f.keys()).filter((key) => key.includes('/n/')).map((key) => ({ delete: `jobs/${key}` })));

describe('a message', () => {
  const twice: Handler = async (_, { receive }) => [
    (await receive('go', { timeoutMs: 10_000 })) ?? 'timeout',
    (await receive('go', { timeoutMs: 0 })) ?? 'timeout',
  ];

  test.each(['succeeded', 'cancelled', 'discarded'] as const)(
    'that is never received is shown once the task has %s',
    async (state) => {
      await using f = await setUp();
      const gate = new Gate();
      f.jobs.work((_, { receive, step }) =>
        receive('go', { timeoutMs: 0 }).then(() => step('last', { run: gate.pass })),
      );
      const handle = await f.jobs.start('x');
      await f.c.waitFor(() => gate.isReached);
      await handle.send('go', 'y'.repeat(5_000), { id: 'm' });
      if (state !== 'succeeded') await (state === 'cancelled' ? handle.cancel() : handle.discard({ force: true }));
      gate.open();
      await f.reach(handle, state);
      const data = { text: `"${'y'.repeat(999)}`, isTruncated: true };
      const excerpts = [{ name: 'go', state: 'unreceived', id: 'm', sentMs: expect.any(Number) as number, data }];
      expect((await handle.inspect())?.messages).toMatchObject({ unreceived: 1, rejected: 0, excerpts });
    },
  );

  test.each([true, false])(
    'that is rejected is shown, and can be sent again under its id (with a note: %s)',
    async (hasNote) => {
      await using f = await setUp();
      const handler: Handler = (_, { receive }) => receive('go', { schema: z.number(), timeoutMs: dayMs });
      const handle = await startSuspended(f, handler);
      await handle.send('go', 'one', { id: 'm' });
      if (!hasNote) await deleteNotes(f);
      f.jobs.work(handler);
      await f.c.waitFor(() => f.errors.length > 0);
      expect([await handle.send('go', 1, { id: 'm' }), await handle.result(soon)]).toEqual([true, 1]);
      const excerpts = [
        { state: 'rejected', issue: expect.stringContaining('number') as string, data: { text: '"one"' } },
      ];
      expect((await handle.inspect())?.messages).toMatchObject({ unreceived: 0, rejected: 1, excerpts });
    },
  );

  test.each([
    ['in time', 5_000, 0, ['m', 'timeout']],
    ['in time by a sender whose clock is a little ahead', 9_300, 900, ['m', 'timeout']],
    ['late', 11_000, 0, ['timeout', 'm']],
    ['late by a sender whose clock is behind', 11_000, -dayMs, ['timeout', 'm']],
  ])('that is sent %s is treated as such, however late a worker reads it', async (_, afterMs, skewMs, received) => {
    await using f = await setUp();
    const handle = await startSuspended(f, twice);
    await f.c.advance(((await handle.status())?.waitingFor?.sinceMs ?? 0) + afterMs - f.kv.clock.wallMs());
    await f.open('sender', skewed(skewMs)).handle('a').send('go', 'm');
    await f.c.skip(60_000);
    f.jobs.work(twice);
    expect([await handle.result(soon), (await handle.inspect())?.messages]).toEqual([received, undefined]);
  });

  test('without a recorded time is not late, even if it follows a late one from a transaction', async () => {
    await using f = await setUp();
    const handle = await startSuspended(f, twice);
    await f.c.skip(60_000);
    await f.kv.transact((tx) => f.jobs.in(tx).send('a', 'go', 'late'));
    await handle.send('go', 'timeless');
    await f.kv.delete(`jobs/${(await f.keys()).findLast((key) => key.includes('/n/'))}`);
    f.jobs.work(twice);
    expect(await handle.result(soon)).toEqual(['timeless', 'late']);
  });
});

test('a replay does not validate the arguments of recorded waits', async () => {
  await using f = await setUp();
  const passed = new Set<string>();
  /** Returns `valid` only in the first call that reaches the step. */
  const once = <Value>(name: string, valid: Value): Value =>
    passed.has(name) ? (NaN as Value) : (passed.add(name), valid);
  f.jobs.work(async (input, { sleep, receive, children }) => {
    if (input === 'child') return;
    await sleep('past', -5);
    await sleep('long ago', new Date(-5));
    await sleep('nap', once('nap', 100));
    await receive('go', { timeoutMs: once('go', 100) });
    const outcomes = await children('one', f.jobs, once('one', ['child']));
    await sleep('again', 100);
    return outcomes.length;
  });
  expect([await (await f.jobs.start('x')).result(soon), f.errors]).toEqual([1, []]);
});

describe('a retry', () => {
  test.each([false, true])(
    'runs the children of a failed step again only on request (after an undone step: %s)',
    async (hasUndo) => {
      await using f = await setUp();
      let [runs, size] = [0, 300_000];
      f.jobs.work(async (input, { children }) => {
        if (input !== 'parent') return input === 'large' ? (runs++, 'x'.repeat(size)) : '';
        if (hasUndo) await children('first', f.jobs, ['small'], { undo: () => undefined });
        return (await children('parts', f.jobs, ['large', 'large'])).length;
      });
      const handle = await f.jobs.start('parent');
      await f.reach(handle, 'dead');
      if (hasUndo) await expect(handle.retry()).rejects.toMatchObject({ code: 'CONFLICT', details: { step: 'parts' } });
      await handle.retry(hasUndo ? { steps: 'keep' } : {});
      await expect(handle.result(soon)).rejects.toThrow('the outcomes of the children exceed');
      expect(runs).toBe(2);
      size = 1;
      await handle.retry({ steps: 'repeat' });
      expect([await handle.result(soon), runs]).toEqual([2, 4]);
    },
  );

  test('keeps the end of a sleep in which the task died', async () => {
    await using f = await setUp({ attempts: 1 });
    const handler: Handler = (_, { sleep }) => sleep('nap', dayMs);
    const handle = await startSuspended(f, handler);
    // The queue entry of a task whose worker has died in every attempt after the wake-up.
    const [entry] = await f.kv.range({ prefix: 'jobs/at/' }).all();
    await f.kv.put(entry!.key, entry!.text().replace('"attempt":0', '"attempt":1'));
    await f.c.skip(dayMs);
    f.jobs.work(handler);
    await f.reach(handle, 'dead');
    await handle.retry();
    await handle.result(soon);
    expect((await handle.status())?.state).toBe('succeeded');
  });
});
