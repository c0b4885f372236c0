// Steps that wait: sleeps, messages and children, and the races in which a wake-up could be lost.

import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import { Fatal, task, type Handle, type Task, type TaskHandler } from '../../../src/kit/index.js';
import { nextCheckMs } from '../../../src/kit/task/sagas/parent-check.js';
import { newerInputMessage } from '../../../src/kit/task/stored/older-records.js';
import { iterations } from '../../iterations.js';
import { boom, Gate, intercepting, never, setUp, skewed, type Fixture } from './fixture.js';

type Handler = TaskHandler<string, unknown>;

const dayMs = 86_400_000;
/** Far below the interval at which a parent from `startLongWait` checks its children by itself. */
const soon = { timeoutMs: 5_000 };

const receiving =
  (count = 1, timeoutMs = dayMs): Handler =>
  async (_, { receive }) => {
    const received = [];
    while (received.length < count) received.push((await receive('go', { timeoutMs })) ?? 'timeout');
    return received;
  };

async function startSuspended(f: Fixture, input = 'x'): Promise<Handle> {
  const handle = await f.jobs.start(input, { id: 'a' });
  await f.reach(handle, 'delayed');
  return handle;
}

/** Starts a parent and lets it wait for a minute, because its frequent first checks would hide a lost wake-up. */
async function startLongWait(f: Fixture, input: string): Promise<Handle> {
  const handle = await startSuspended(f, input);
  await f.c.skip(60_000);
  await f.c.waitFor(async () => ((await handle.status())?.dueMs ?? 0) > f.kv.clock.wallMs() + 4 * soon.timeoutMs);
  return handle;
}

const leftovers = async (f: Fixture): Promise<string[]> => (await f.keys()).filter((key) => !/^[tx]\//.test(key));

describe('a sleep', () => {
  test('frees the slot, counts no attempt, outlasts timeoutMs and runs no finally block early', async () => {
    await using f = await setUp({ attempts: 1, timeoutMs: 500 });
    const calls: string[] = [];
    const worker = f.jobs.work(async (input, { step, sleep }) => {
      if (input === 'other') return 'ran';
      try {
        await step('before', { run: () => void calls.push('before') });
        await sleep('first', 20_000);
        await sleep('second', 1_000);
      } finally {
        calls.push('finally');
      }
      return f.kv.clock.wallMs();
    });
    const handle = await startSuspended(f);
    const { waitingFor, dueMs = 0 } = (await handle.status()) ?? {};
    expect(waitingFor).toEqual({ kind: 'sleep', name: 'first', sinceMs: dueMs - 20_000, untilMs: dueMs });
    const time = expect.any(Number) as number;
    expect((await handle.inspect())?.steps).toMatchObject([
      { name: 'before', state: 'done', startedMs: time, endedMs: time },
      { name: 'first', state: 'begun', startedMs: time, wait: waitingFor },
    ]);
    expect(await (await f.jobs.start('other')).result(soon)).toBe('ran');
    expect(await worker.status()).toMatchObject({ running: 0, overdue: [] });
    expect(await handle.reschedule(0)).toBe(false);
    expect(await handle.result()).toBeGreaterThanOrEqual(dueMs + 1_000);
    expect([calls, f.errors, await leftovers(f)]).toEqual([['before', 'finally'], [], []]);
    expect(await handle.status()).not.toHaveProperty('waitingFor');
  });

  test('keeps its deadline when it is woken early', async () => {
    await using f = await setUp();
    let runs = 0;
    f.jobs.work((_, { sleep }) => (runs++, sleep('nap', dayMs)));
    const handle = await startSuspended(f);
    const before = await handle.status();
    const [entry] = await f.kv.range({ prefix: 'jobs/at/' }).all();
    await f.kv.batch([{ delete: entry!.key }, { putStamped: 'jobs/q/0/', value: entry!.value }]);
    await f.c.advance(1_000);
    expect([runs, await handle.status()]).toEqual([2, before]);
  });

  test('is not woken over and over by a worker whose clock is ahead', async () => {
    await using f = await setUp();
    let runs = 0;
    const handler: Handler = (_, { sleep }) => (runs++, sleep('nap', 5_000));
    f.open('ahead', skewed(900)).work(handler);
    await f.c.advance(100);
    f.open('behind', skewed(-900)).work(handler);
    const handles = await Promise.all([...'abcdefgh'].map((id) => f.jobs.start('x', { id })));
    await Promise.all(handles.map((handle) => handle.result()));
    expect(runs).toBe(16);
  });

  test('ends at a cancellation, which undoes the earlier steps', async () => {
    await using f = await setUp();
    const calls: string[] = [];
    f.jobs.work(async (_, { step, sleep }) => {
      await step('hold', { run: () => undefined, undo: () => calls.push('undo') });
      await sleep('nap', new Date(f.kv.clock.wallMs() + dayMs));
      calls.push('after');
    });
    const handle = await startSuspended(f);
    expect(await handle.cancel()).toBe(true);
    await f.reach(handle, 'cancelled');
    expect([calls, await leftovers(f)]).toEqual([['undo'], []]);
  });

  test('does not begin after a cancellation that the worker has not seen', async () => {
    await using f = await setUp();
    const gate = new Gate();
    f.open('w', intercepting(/waitingFor|jobs\/at\//, gate.hold)).work((_, { sleep }) => sleep('nap', dayMs));
    const handle = await f.jobs.start('x');
    await f.c.waitFor(() => gate.isReached);
    await handle.cancel();
    gate.open();
    await f.reach(handle, 'cancelled');
  });

  test('in place of a recorded step of another kind makes the task stuck', async () => {
    await using f = await setUp();
    const first = f.jobs.work(receiving());
    const handle = await startSuspended(f);
    await first.close();
    f.jobs.work((_, { sleep }) => sleep('go', 1));
    await handle.send('go');
    await f.reach(handle, 'stuck');
    expect((await handle.status())?.error?.message).toContain('is ctx.receive in the journal, but ctx.sleep');
  });
});

test('an approval that takes three days arrives, and one that takes longer times out', async () => {
  await using f = await setUp();
  f.jobs.work(receiving(1, 3 * dayMs));
  const [approved, forgotten] = [await f.jobs.start('x'), await f.jobs.start('x')];
  await f.c.skip(3 * dayMs - 60_000);
  await approved.send('go', 'yes');
  expect([await approved.result(soon), (await forgotten.status())?.state]).toEqual([['yes'], 'delayed']);
  await f.c.skip(60_000);
  expect([await forgotten.result(soon), f.errors]).toEqual([['timeout'], []]);
});

describe('a message', () => {
  test('is kept if it arrives early, in order per name, and once per id', async () => {
    await using f = await setUp();
    const handle = await f.jobs.start('x');
    await handle.send('other', 0);
    expect([await handle.send('go', 1, { id: 'm' }), await handle.send('go', 9, { id: 'm' })]).toEqual([true, false]);
    await handle.send('go', new Date(2));
    f.jobs.work(receiving(3));
    await f.reach(handle, 'delayed');
    expect(await handle.send('go', 9, { id: 'm' })).toBe(false);
    await handle.send('go', 3);
    expect(await handle.result(soon)).toEqual([1, new Date(2), 3]);
    expect((await handle.inspect())?.messages).toMatchObject({ unreceived: 1, excerpts: [{ name: 'other' }] });
  });

  test('that does not arrive gives undefined', async () => {
    await using f = await setUp();
    f.jobs.work(receiving(2, 3_000));
    const handle = await startSuspended(f);
    await f.c.advance(4_000);
    await handle.send('go', 'late');
    expect(await handle.result(soon)).toEqual(['timeout', 'late']);
  });

  test('that the schema rejects is dropped and reported', async () => {
    await using f = await setUp();
    const schema = z.object({ by: z.string().transform((by) => `${by}!`) });
    f.jobs.work(async (_, { receive }) => (await receive('go', { schema, timeoutMs: dayMs }))?.by);
    const handle = await startSuspended(f);
    await handle.send('go', { by: 7 });
    await f.c.advance(500);
    const message = expect.stringMatching(/"go" was dropped.*by: /) as string;
    expect([await handle.status(), f.errors]).toMatchObject([{ state: 'delayed', error: { message } }, [{ message }]]);
    await handle.send('go', { by: 'ada' });
    expect(await handle.result(soon)).toBe('ada!');
  });

  test('in a transaction exists only if that commits', async () => {
    await using f = await setUp();
    f.jobs.work(receiving(2));
    const handle = await startSuspended(f);
    await expect(f.kv.transact(async (tx) => (await f.jobs.in(tx).send('a', 'go', 0)) && boom())).rejects.toThrow(
      'boom',
    );
    const sent = await f.kv.transact((tx) =>
      Promise.all([1, 1, 2].map((n) => f.jobs.in(tx).send('a', 'go', n, { id: `${n}` }))),
    );
    expect([sent, await handle.result(soon)]).toEqual([
      [true, false, true],
      [1, 2],
    ]);
  });

  test('that was received stays received when a dead letter is retried', async () => {
    await using f = await setUp({ attempts: 1 });
    let isDown = true;
    f.jobs.work(async (input, context) => {
      const received = await receiving()(input, context);
      return context.step('ship', { run: () => (isDown ? boom() : received) });
    });
    const handle = await startSuspended(f);
    await handle.send('go', 'yes');
    await f.reach(handle, 'dead');
    await expect(handle.send('go')).rejects.toThrow('it is a dead letter');
    isDown = false;
    await handle.retry();
    expect([await handle.result(soon), await leftovers(f)]).toEqual([['yes'], []]);
  });

  test('is refused for an unknown or ended task, and an unread mailbox is swept with its task', async () => {
    await using f = await setUp();
    const refusal = (state: string): object => ({ code: 'CONFLICT', outcome: 'none', details: { state } });
    await expect(f.jobs.handle('a').send('go')).rejects.toMatchObject(refusal('unknown'));
    const handle = await f.jobs.start('x', { id: 'a' });
    await expect(handle.send('')).rejects.toThrow('the name of a message');
    await handle.send('go');
    const first = f.jobs.work(() => 1);
    await handle.result();
    await expect(handle.send('go')).rejects.toMatchObject(refusal('succeeded'));
    await first.close();
    const later = await f.jobs.start('x', { id: 'b', at: f.kv.clock.wallMs() + dayMs });
    await later.send('go');
    const sweep = async (): Promise<Set<string>> => {
      await using _ = f.jobs.work(never);
      await f.c.advance(500);
      return new Set((await f.keys()).flatMap((key) => /^m\/./.exec(key) ?? []));
    };
    expect(await sweep()).toEqual(new Set(['m/a', 'm/b']));
    await f.kv.delete('jobs/t/a');
    expect(await sweep()).toEqual(new Set(['m/b']));
  });

  test('is refused by a full mailbox, also among concurrent senders', async () => {
    await using f = await setUp();
    const handle = await f.jobs.start('x');
    for (let n = 0; n < 5; n++) await handle.send('large', 'x'.repeat(500_000));
    const sends = await Promise.allSettled(Array.from({ length: 1_000 }, () => handle.send('go')));
    const message = expect.stringContaining('1000 messages wait') as string;
    expect(sends.filter(({ status }) => status === 'rejected')).toMatchObject(
      Array(5).fill({ reason: { code: 'TOO_LARGE', message } }),
    );
    f.jobs.work(receiving());
    await handle.result(soon);
    const { unreceived, excerpts } = (await handle.inspect())?.messages ?? {};
    expect([unreceived, excerpts?.length]).toEqual([999, 100]);
  });

  test.each([
    ['suspension', dayMs, /jobs\/at\//],
    ['timeout', 0, /kind\\":\\"run/],
  ])('that overtakes a %s is received', async (_, timeoutMs, pattern) => {
    await using f = await setUp();
    const gate = new Gate();
    f.open('w', intercepting(pattern, gate.hold)).work(receiving(1, timeoutMs));
    const handle = await f.jobs.start('x');
    await f.c.waitFor(() => gate.isReached);
    await handle.send('go', 'yes');
    gate.open();
    expect(await handle.result(soon)).toEqual(['yes']);
  });

  /** Begins a send to the task `a`, and holds its commit back. */
  async function holdSend(f: Fixture, id?: string): Promise<() => Promise<boolean>> {
    const gate = new Gate();
    const sent = f
      .open('sender', intercepting(/putStamped/, gate.hold))
      .handle('a')
      .send('go', 'held', { id });
    await f.c.waitFor(() => gate.isReached);
    return () => (gate.open(), sent);
  }

  test('that is overtaken by the suspension wakes the task', async () => {
    await using f = await setUp();
    const handle = await f.jobs.start('x', { id: 'a' });
    const finish = await holdSend(f);
    f.jobs.work(receiving());
    await f.reach(handle, 'delayed');
    await finish();
    expect(await handle.result(soon)).toEqual(['held']);
  });

  test('that is overtaken by another one does not make the task ready twice', async () => {
    await using f = await setUp();
    const worker = f.jobs.work(receiving(2));
    const handle = await startSuspended(f);
    await worker.close();
    const finish = await holdSend(f);
    await handle.send('go', 'first');
    await finish();
    expect(await f.kv.count({ prefix: 'jobs/q/' })).toBe(1);
  });

  test('that is overtaken by its own repeat is stored once', async () => {
    await using f = await setUp();
    const handle = await f.jobs.start('x', { id: 'a' });
    const finish = await holdSend(f, 'm');
    expect([await handle.send('go', 'held', { id: 'm' }), await finish()]).toEqual([true, false]);
  });
});

describe('children', () => {
  const parts = (kv: Kvorum, code = 1): Task<string, string> =>
    task(kv, 'parts/', { input: z.string(), output: z.string(), attempts: 1, code });
  const workParts = (kv: Kvorum, handler: TaskHandler<string, string>): unknown =>
    parts(kv)
      .work(handler, { parallel: 8 })
      .on('error', () => undefined);
  const fanOut =
    (f: Fixture): Handler =>
    async (input, { children }) =>
      (await children('parts', parts(f.kv), [...input])).map((outcome) =>
        outcome.state === 'succeeded' ? outcome.result : `${outcome.state} ${outcome.error?.message}`,
      );
  const childOf = async (f: Fixture, index: number): Promise<Handle> =>
    parts(f.kv).handle(`${(await f.jobs.handle('a').status())?.waitingFor?.children?.idPrefix}${index}`);

  test('give their outcomes in order, and run with the code of their own worker', async () => {
    await using f = await setUp();
    f.jobs.work(fanOut(f));
    const handle = await startSuspended(f, 'abcd');
    await (await childOf(f, 3)).cancel();
    const handler: TaskHandler<string, string> = async (input, { sleep, code }) => {
      if (input === 'a') await sleep('nap', 1_000);
      return input === 'b' ? boom() : input + code;
    };
    parts(f.kv, 2)
      .work(handler)
      .on('error', () => undefined);
    expect(await handle.result(soon)).toEqual(['a2', 'dead boom', 'c2', 'cancelled undefined']);
    expect([await (await f.jobs.start('')).result(soon), await leftovers(f)]).toEqual([[], []]);
  });

  test('can be many, and can share the queue and the only slot of their parent', async () => {
    const count = iterations(500, 40);
    await using f = await setUp();
    f.jobs.work(async (input, { children }) =>
      input === 'child'
        ? 1
        : (await children('all', f.jobs, Array<string>(count).fill('child'))).filter(
            ({ state }) => state === 'succeeded',
          ).length,
    );
    expect(await (await f.jobs.start('parent')).result({ timeoutMs: 100_000 })).toBe(count);
  });

  test('are cancelled with their parent, which is undone only after they have ended', async () => {
    await using f = await setUp();
    const calls: unknown[] = [];
    f.jobs.work(
      async (input, { children, step, sleep }) => {
        if (input === 'done') return;
        const undo = async (): Promise<unknown> => (await f.kv.clock.sleep(500), calls.push(input));
        await step('hold', { run: () => undefined, undo });
        if (input === 'open') return sleep('nap', dayMs);
        await children('parts', f.jobs, ['done', 'open'], {
          undo: ({ result }) => calls.push(result?.map(({ state }) => state)),
        });
      },
      { parallel: 4 },
    );
    const handle = await startSuspended(f, 'parent');
    await f.c.advance(500);
    await handle.cancel();
    await expect(handle.result(soon)).rejects.toMatchObject({ state: 'cancelled' });
    expect([calls, await leftovers(f)]).toEqual([['open', ['succeeded', 'cancelled'], 'parent'], []]);
  });

  test('that die, are retried and end again count once', async () => {
    await using f = await setUp();
    let isDown = true;
    f.jobs.work(fanOut(f));
    const handle = await startLongWait(f, 'ab');
    workParts(f.kv, (input) => (input === 'b' ? never() : isDown ? boom() : input));
    const child = await childOf(f, 0);
    await f.reach(child, 'dead');
    isDown = false;
    await child.retry();
    await child.result();
    await f.c.advance(500);
    await (await childOf(f, 1)).cancel();
    expect(await handle.result(soon)).toEqual(['dead boom', 'cancelled undefined']);
  });

  /** Wakes the parent as its timer does. */
  async function wakeParent(f: Fixture): Promise<void> {
    const [entry] = await f.kv.range({ prefix: 'jobs/at/' }).all();
    await f.kv.batch([{ delete: entry!.key }, { putStamped: 'jobs/q/0/', value: entry!.value }]);
  }

  test('are checked at intervals that double up to five minutes', () => {
    let nowMs = 0;
    const seconds = Array.from({ length: 11 }, () => (nowMs = nextCheckMs(0, nowMs)) / 1_000);
    expect(seconds).toEqual([1, 3, 7, 15, 31, 63, 127, 255, 511, 811, 1_111]);
  });

  test('that vanish count as missing', async () => {
    await using f = await setUp();
    f.jobs.work(fanOut(f));
    const handle = await startSuspended(f, 'a');
    await f.kv.batch([{ delete: { prefix: 'parts/' } }]);
    await f.c.skip(300_000);
    expect(await handle.result(soon)).toEqual(['missing undefined']);
  });

  test('wake a parent that has suspended again since they read its state', async () => {
    await using f = await setUp();
    const gate = new Gate();
    f.jobs.work(fanOut(f));
    const handle = await startLongWait(f, 'a');
    const slow = intercepting(/c\/o\//, gate.hold)(f.c.client({ name: 'slow' }));
    workParts(slow, async (input, { step }) => step('s', { run: () => input }));
    await f.c.waitFor(() => gate.isReached);
    await wakeParent(f);
    await f.c.advance(500);
    gate.open();
    expect(await handle.result(soon)).toEqual(['a']);
  });

  test('that end just before their parent suspends again are noticed', async () => {
    await using f = await setUp();
    const gate = new Gate();
    const worker = f.jobs.work(fanOut(f));
    const handle = await startLongWait(f, 'a');
    await worker.close();
    f.open('w', intercepting(/^(?!.*parts\/q\/).*c\/wake/, gate.hold)).work(fanOut(f));
    const child = await childOf(f, 0);
    await wakeParent(f);
    await f.c.waitFor(() => gate.isReached);
    workParts(f.kv, (input) => input);
    await child.result();
    gate.open();
    expect(await handle.result(soon)).toEqual(['a']);
  });

  test('do not make a parent ready twice', async () => {
    await using f = await setUp();
    const worker = f.jobs.work(fanOut(f));
    await startSuspended(f, 'a');
    const child = await childOf(f, 0);
    await worker.close();
    await wakeParent(f);
    await child.cancel();
    expect(await f.kv.count({ prefix: 'jobs/q/' })).toBe(1);
  });

  test('are awaited without repeated claims by a cancelled parent that a worker of 0.2.0 has delayed', async () => {
    await using f = await setUp();
    const workers = [f.jobs.work(fanOut(f)), parts(f.kv).work((_, { sleep }) => sleep('nap', dayMs).then(() => ''))];
    const handle = await startSuspended(f, 'a');
    await f.reach(await childOf(f, 0), 'delayed');
    for (const worker of workers) await worker.close();
    await handle.cancel();
    const error = JSON.stringify({ name: 'KvorumError', message: newerInputMessage });
    const { value } = (await f.kv.get('jobs/t/a'))!;
    await f.kv.put('jobs/t/a', Buffer.concat([Buffer.from(`{"error":${error},`), value.subarray(1)]));
    f.jobs.work(fanOut(f));
    await f.c.advance(500);
    const before = await f.kv.getWithRevision('jobs/t/a');
    await f.c.advance(500);
    expect((await f.kv.getWithRevision('jobs/t/a')).revision).toBe(before.revision);
    workParts(f.kv, (_, { sleep }) => sleep('nap', dayMs).then(() => ''));
    await expect(handle.result(soon)).rejects.toMatchObject({ state: 'cancelled' });
  });

  test.each([
    ['cannot read', []],
    ['can only read', [{ prefix: 'jobs/', read: true }]],
  ])('end although their worker %s the keys of the parent', async (_, grants) => {
    await using f = await setUp();
    const { access } = f.kv;
    await access.putRole({ name: 'parts', grants: [{ prefix: 'parts/', read: true, write: true }, ...grants] });
    await access.putUser({ name: 'parts', roles: ['parts'] });
    await access.putUser({ name: 'admin', roles: ['root'] });
    const connect = async (user: string): Promise<Kvorum> =>
      f.c.client({ token: (await access.createToken(user)).token });
    const [limited, kv] = [await connect('parts'), await connect('admin')];
    await kv.access.enable();
    workParts(limited, (input) => (input === 'b' ? boom() : input));
    const jobs = task(kv, 'jobs/', { input: z.string() });
    jobs.work(fanOut({ ...f, kv }));
    const handle = await jobs.start('ab');
    const startMs = f.c.now;
    expect(await handle.result(soon)).toEqual(['a', 'dead boom']);
    expect(f.c.now - startMs).toBeLessThan(10_000);
  });

  test('whose results are too large together fail the parent', async () => {
    await using f = await setUp();
    f.jobs.work(fanOut(f));
    workParts(f.kv, (input) => input.repeat(300_000));
    const handle = await f.jobs.start('ab');
    await expect(handle.result(soon)).rejects.toThrow('the outcomes of the children exceed the limit of 524288 bytes');
    await handle.discard();
    expect(await leftovers(f)).toEqual([]);
  });

  test('with an undo start anew when their parent is retried', async () => {
    await using f = await setUp();
    let isDown = true;
    workParts(f.kv, (input) => (isDown ? boom() : input));
    f.jobs.work(async (_, { children }) => {
      const [outcome] = await children('parts', parts(f.kv), ['a'], { undo: () => undefined });
      if (outcome?.state !== 'succeeded') throw new Fatal('a part failed');
      return outcome.result;
    });
    const handle = await f.jobs.start('x');
    await f.reach(handle, 'dead');
    isDown = false;
    await handle.retry();
    expect(await handle.result(soon)).toBe('a');
  });
});

test('a bad argument of a step that waits fails the task with the cause', async () => {
  await using f = await setUp();
  const cases: Record<string, Handler> = {
    'the duration of sleep must be an integer 0': (_, { sleep }) => sleep('nap', NaN),
    'the date of sleep must be a date': (_, { sleep }) => sleep('nap', new Date(NaN)),
    'timeoutMs of receive must be': (_, { receive }) => receive('go', undefined as never),
    'schema must be a Standard Schema': (_, { receive }) => receive('go', { schema: {} as never, timeoutMs: 1 }),
    'children takes a queue from task()': (_, { children }) => children('c', 'jobs/' as never, []),
    'given 501 inputs, but the limit is 500': (_, { children }) => children('c', f.jobs, Array<string>(501).fill('')),
    'but the limit is 1048576': (_, { children }) => children('c', f.jobs, Array<string>(3).fill('x'.repeat(400_000))),
    'expected string': (_, { children }) => children('c', f.jobs, [7 as never]),
    "cannot have the parent's key": (key, { children }) => children('c', f.jobs, [''], { key: () => key }),
    'steps run one at a time': (_, { sleep }) => Promise.all([sleep('a', 1), sleep('b', 1)]),
    'await every step': (_, { sleep }) => void sleep('a', dayMs),
  };
  f.jobs.work((input, context) => cases[input]?.(input, context));
  for (const cause of Object.keys(cases)) {
    await expect((await f.jobs.start(cause, { key: cause })).result(soon)).rejects.toThrow(cause);
  }
});
