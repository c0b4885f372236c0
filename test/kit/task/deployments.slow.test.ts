// Tasks and sagas under what happens to a service every day: changed code, several releases side by side,
// restarts, retries by an operator, outages of the cluster and wrong clocks.

import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import {
  Fatal,
  log,
  once,
  Retry,
  task,
  type Handle,
  type HandlerContext,
  type Task,
  type TaskHandler,
  type TaskOptions,
} from '../../../src/kit/index.js';
import { TaskKeys } from '../../../src/kit/task/stored/layout.js';
import { buildReturnToReady } from '../../../src/kit/task/stored/moves.js';
import { boom, Gate, intercepting, never, setUp, skewed, type Fixture } from './fixture.js';

/** A saga with one step per letter. A capital has an undo. `calls` receives the end of each id, such as `0.1.b`. */
function saga(
  names: string,
  calls: string[],
  act: (name: string) => unknown = () => undefined,
): TaskHandler<string, unknown> {
  return async (_, { step }) => {
    let results = '';
    for (const name of names) {
      const run = async ({ id, tx }: HandlerContext): Promise<string> => {
        calls.push(id.slice(id.indexOf('#') + 1));
        tx.increment(`effects/${name}`);
        await act(name);
        return name;
      };
      const undo = name === name.toUpperCase() ? () => calls.push(`undo ${name}`) : undefined;
      results += await step(name, { run, undo });
    }
    return results;
  };
}

/** The queue of another release, on a client of its own. */
function release(f: Fixture, name: string, options: Partial<TaskOptions> = {}): Task<string> {
  const given = { input: z.string(), backoffMs: 100, ...options };
  return task(f.c.client({ name }), 'jobs/', given) as unknown as Task<string>;
}

const ignore = (): void => undefined;
const unfinished = async (f: Fixture): Promise<string[]> => (await f.keys()).filter((key) => !/^[tx]\//.test(key));

describe('the retry of a dead saga', () => {
  test.each([
    ['ab', undefined, '0.1.b'],
    ['aBC', undefined, '1.1.B,1.2.C'],
    ['Ab', undefined, '1.0.A,0.1.b'],
    ['aBcd', 'keep', '1.1.B,0.3.d'],
    ['aBcd', 'repeat', '1.1.B,1.2.c,0.3.d'],
  ] as const)('with the steps %s (%s) gives new ids only to undone steps', async (names, steps, expected) => {
    await using f = await setUp({ attempts: 1 });
    const calls: string[] = [];
    let isDown = true;
    f.jobs.work(saga(names, calls, (name) => isDown && name === names.at(-1) && boom()));
    const handle = await f.jobs.start('x');
    await f.reach(handle, 'dead');
    [isDown, calls.length] = [false, 0];
    if (steps !== undefined) {
      await expect(handle.retry()).rejects.toMatchObject({ code: 'CONFLICT', details: { step: 'c' } });
    }
    expect([await handle.retry({ steps }), await handle.result()]).toEqual([true, names]);
    expect([calls.join(), await unfinished(f)]).toEqual([expected, []]);
  });

  test('keeps large results through several rounds, and discard deletes them', async () => {
    await using f = await setUp({ attempts: 1 });
    const lengths = new Set<number>();
    let runs = 0;
    f.jobs.work(async (_, { step }) => {
      for (const name of 'abcde') {
        lengths.add((await step(name, { run: () => (runs++, name.repeat(500_000)) })).length);
      }
      boom();
    });
    const handle = await f.jobs.start('x');
    await f.reach(handle, 'dead');
    await handle.retry();
    await f.reach(handle, 'dead');
    expect([runs, ...lengths]).toEqual([5, 500_000]);
    expect((await f.keys()).filter((key) => key.startsWith('h/'))).toHaveLength(5);
    await handle.discard();
    expect(await unfinished(f)).toEqual([]);
  });

  test('waits if an undone step before a kept one was removed', async () => {
    await using f = await setUp({ attempts: 1 });
    const first = f.jobs.work(saga('Abc', [], (name) => name === 'c' && boom()));
    const handle = await f.jobs.start('x');
    await f.reach(handle, 'dead');
    await first.close();
    const calls: string[] = [];
    f.jobs.work(saga('bc', calls));
    await handle.retry({ steps: 'keep' });
    await f.reach(handle, 'stuck');
    expect(calls).toEqual([]);
  });

  test.each([
    ['returns', saga('A', [])],
    ['throws', (input, context) => Promise.resolve(saga('A', [])(input, context)).then(() => boom())],
  ] satisfies [string, TaskHandler<string, unknown>][])(
    'waits if the handler %s before a kept step that a begun one follows',
    async (_, misfit) => {
      await using f = await setUp({ attempts: 1 });
      const calls: string[] = [];
      const handler = saga('AbC', calls, (name) => name === 'C' && (calls.length === 3 ? boom() : never()));
      const first = f.jobs.work(handler);
      const handle = await f.jobs.start('x');
      await f.reach(handle, 'dead');
      await handle.retry({ steps: 'keep' });
      await f.c.waitFor(() => calls.includes('1.2.C'));
      await first.close({ graceMs: 0 });
      f.jobs.work(misfit);
      await f.reach(handle, 'stuck');
      f.open('rollback').work(saga('AbC', []));
      expect([await handle.result(), await f.text('effects/A')]).toEqual(['AbC', '2']);
    },
  );

  test('waits if a handler without steps has replaced one with a kept step', async () => {
    await using f = await setUp({ attempts: 1 });
    const first = f.jobs.work(saga('Abc', [], (name) => name === 'c' && boom()));
    const handle = await f.jobs.start('x');
    await f.reach(handle, 'dead');
    await first.close();
    f.jobs.work((_, { tx }) => tx.increment('effects/b'));
    await handle.retry({ steps: 'keep' });
    await f.reach(handle, 'stuck');
    expect(await f.text('effects/b')).toBe('1');
  });

  test('can be cancelled if a new result leads it away from a kept step', async () => {
    await using f = await setUp({ attempts: 1 });
    const calls: string[] = [];
    f.jobs.work(async (_, { step }) => {
      const depot = await step('reserve', { run: () => calls.push('run'), undo: () => calls.push('undo') });
      await step(`ship from ${depot}`, { run: () => boom() });
    });
    const handle = await f.jobs.start('x');
    await f.reach(handle, 'dead');
    await handle.retry();
    await f.reach(handle, 'stuck');
    await handle.cancel();
    await f.reach(handle, 'cancelled');
    expect([calls.join(), await unfinished(f)]).toEqual(['run,undo,run,undo', []]);
  });

  test('keeps the steps of an event, whose data it still reads', async () => {
    await using f = await setUp();
    const events = log(f.kv, 'events/', { Paid: z.string() });
    const calls: string[] = [];
    const handler = saga('ab', calls, () => calls.length === 2 && boom());
    events
      .on('mail', { Paid: ({ data }, context) => handler(data, context) }, { attempts: 1, code: 2 })
      .on('error', ignore);
    const handle = events.tasks('mail').handle((await events.publish({ type: 'Paid', data: 'x' })).id);
    await f.reach(handle, 'dead');
    expect(await handle.inspect()).toMatchObject({ eventType: 'Paid', code: 2, input: { text: '"x"' } });
    expect(await events.tasks('mail').retryDead()).toMatchObject({ changed: 1 });
    expect([await handle.result(), calls]).toEqual(['ab', ['0.0.a', '0.1.b', '0.1.b']]);
  });
});

describe('a saga in progress', () => {
  const misfits: Record<string, (f: Fixture, calls: string[]) => AsyncDisposable> = {
    'an inserted step': (f, calls) => f.jobs.work(saga('Axb', calls)),
    'a handler that throws': (f) => f.jobs.work(() => Promise.reject(new Fatal('no such field'))),
    'another input schema': (f, calls) =>
      release(f, 'new', { input: z.number() }).work(saga('Ab', calls)).on('error', ignore),
  };
  test.each(Object.keys(misfits))('waits for its code, and undoes nothing, after %s', async (misfit) => {
    await using f = await setUp({ attempts: 1 });
    const calls: string[] = [];
    const first = f.jobs.work(saga('Ab', calls, (name) => name === 'b' && never()));
    const handle = await f.jobs.start('x');
    await f.c.waitFor(() => calls.length === 2);
    await first.close({ graceMs: 0 });
    misfits[misfit]?.(f, calls);
    await f.reach(handle, 'stuck');
    await f.c.advance(6_000);
    f.open('rollback').work(saga('Ab', calls));
    expect([await handle.result({ timeoutMs: 10_000 }), calls]).toEqual(['Ab', ['0.0.A', '0.1.b', '0.1.b']]);
  });

  /** Leaves a saga after its first step, and starts a worker that calls `before` and then that step. */
  async function resumeWith(f: Fixture, to: string, before: TaskHandler<string, unknown>): Promise<Handle> {
    const calls: string[] = [];
    const first = f.jobs.work(saga('A', calls, never));
    const handle = await f.jobs.start('x');
    await f.c.waitFor(() => calls.length === 1);
    await first.close({ graceMs: 0 });
    if (to === 'undo') await handle.cancel();
    f.jobs.work(async (input, context) => {
      await before(input, context);
      return saga('A', calls)(input, context);
    });
    await f.reach(handle, 'stuck');
    return handle;
  }

  test.each(['run', 'undo'])('is replayed for a %s only when the result may differ', async (to) => {
    await using f = await setUp();
    let replays = 0;
    const handle = await resumeWith(f, to, (_, { step }) => step(`other ${++replays}`, { run: ignore }));
    await f.c.advance(11_000);
    expect([replays, (await handle.status())?.state]).toEqual([1, 'stuck']);
    await handle.retry();
    await f.c.advance(6_000);
    expect(replays).toBe(2);
    await f.c.skip(300_000);
    await f.c.waitFor(() => replays === 3);
    f.open('rollback').work(saga('A', []));
    await f.c.advance(6_000);
    expect([replays, (await handle.status())?.state]).toEqual([3, to === 'run' ? 'succeeded' : 'cancelled']);
  });

  test('recovers on the same worker from a temporary failure before its steps', async () => {
    await using f = await setUp();
    let isDown = true;
    const handle = await resumeWith(f, 'run', () => isDown && boom());
    isDown = false;
    expect(await handle.result({ timeoutMs: 6_000 })).toBe('A');
  });

  test.each(['run', 'undo'])('obeys a Retry that is thrown before its steps, on the way to a %s', async (to) => {
    await using f = await setUp();
    const calls: string[] = [];
    const first = f.jobs.work(saga('A', calls, never));
    const handle = await f.jobs.start('x');
    await f.c.waitFor(() => calls.length === 1);
    await first.close({ graceMs: 0 });
    if (to === 'undo') await handle.cancel();
    f.jobs.work(() => Promise.reject(new Retry({ afterMs: 3_600_000 })));
    await f.reach(handle, 'delayed');
    const status = await handle.status();
    expect([status?.error?.name, Math.floor(Number(status?.dueMs) / 60_000), calls]).toEqual([
      'Retry',
      Math.floor(f.kv.clock.wallMs() / 60_000) + 60,
      ['0.0.A'],
    ]);
  });

  test('is not undone because a later output schema rejects its result', async () => {
    await using f = await setUp();
    const calls: string[] = [];
    const first = f.jobs.work(saga('Ab', calls, (name) => name === 'b' && never()));
    const handle = await f.jobs.start('x');
    await f.c.waitFor(() => calls.length === 2);
    await first.close({ graceMs: 0 });
    release(f, 'new', { output: z.number() }).work(saga('Ab', calls)).on('error', ignore);
    await f.reach(handle, 'stuck');
    f.jobs.work(saga('Ab', calls));
    expect([await handle.result(), calls]).toEqual(['Ab', ['0.0.A', '0.1.b', '0.1.b']]);
  });

  test.each([
    ['format', '\0kv\xff{"format":2}\n"x"', 'run'],
    ['kind of journal entry', '"x"', 'race'],
  ])('of a later %s is left as it is, even if it is cancelled', async (_, payload, kind) => {
    await using f = await setUp({ attempts: 1 });
    const layout = new TaskKeys('jobs/');
    await f.kv.batch([
      { put: 'jobs/t/a', value: Buffer.from(`{"hash":"h","createdMs":0}\n${payload}`, 'latin1') },
      { put: layout.journalEntryKey('a', 0), value: JSON.stringify({ kind, name: 'A', step: 0, attempt: 1 }) },
      { put: 'jobs/cancel/a', value: '' },
      ...buildReturnToReady(layout, { id: 'a', isResumed: true }, f.kv.clock),
    ]);
    const calls: string[] = [];
    f.jobs.work(saga('A', calls));
    await f.reach(f.jobs.handle('a'), 'delayed');
    const stored = Buffer.from((await f.kv.get('jobs/t/a'))?.value ?? []).toString('latin1');
    expect([calls, stored.endsWith(payload), stored.includes('decision')]).toEqual([[], true, false]);
  });
});

describe('releases side by side', () => {
  test('a task keeps the code of its first run, and waits for a worker that has it', async () => {
    await using f = await setUp();
    let isDown = true;
    const handler: TaskHandler<string, unknown> = (input, context) =>
      saga(context.code >= 2 ? 'axb' : 'ab', [], (name) => isDown && name === 'b' && never())(input, context);
    const handles = [];
    for (const code of [1, 2]) {
      const handle = await f.jobs.start('x');
      const worker = release(f, `v${code}`, { code }).work(handler, { parallel: 2 });
      await f.c.advance(300);
      await worker.close({ graceMs: 0 });
      handles.push(handle);
    }
    expect((await f.jobs.list('ready').all()).map(({ code }) => code).sort()).toEqual([1, 2]);
    isDown = false;
    f.jobs.work(handler);
    await f.c.advance(1_000);
    expect([await handles[0]?.result(), await handles[1]?.status(), f.errors]).toMatchObject([
      'ab',
      { state: 'ready', code: 2 },
      [],
    ]);
    release(f, 'v3', { code: 3 }).work(async (input, context) => [await handler(input, context), context.code]);
    expect(await handles[1]?.result()).toEqual(['axb', 2]);
  });

  test('every task reaches the one worker that can read it, in the order of its key and with its code', async () => {
    await using f = await setUp();
    for (const name of ['old1', 'old2', 'old3']) f.open(name).work(() => 'old', { parallel: 4 });
    const newer = release(f, 'new', { version: 2, upgrade: (old) => old, code: 2 });
    const order: string[] = [];
    newer.work((input, { code }) => (order.push(input), code));
    await f.c.advance(200);
    const handles = [];
    for (let n = 0; n < 12; n++) handles.push(await newer.start(`${n}`, n < 4 ? { key: 'k' } : {}));
    const results = await Promise.all(handles.map((handle) => handle.result({ timeoutMs: 3_000 })));
    expect([results, order.filter((n) => Number(n) < 4).join('')]).toEqual([Array(12).fill(2), '0123']);
  });

  test("the workers' longest keepMs applies, whatever a producer has", async () => {
    await using f = await setUp({ keepMs: 600_000 });
    const long = release(f, 'long', { keepMs: 3_600_000 }).work(ignore, { ttlMs: 600_000 });
    await (await f.jobs.start('x', { id: 'a' })).result();
    const short = f.jobs.work(ignore, { ttlMs: 600_000 });
    await f.c.advance(300);
    await long.close();
    const later = release(f, 'later', { keepMs: 3_600_000 }).work(ignore, { ttlMs: 600_000 });
    await f.c.advance(670_000);
    expect((await f.jobs.start('x', { id: 'a' })).isNew).toBe(false);
    await short.close();
    await later.close();
    expect((await f.jobs.start('x', { id: 'a' })).isNew).toBe(false);
  });
});

describe('closing', () => {
  test('a worker lets its handlers finish, also beyond its lease time, and claims no more', async () => {
    await using f = await setUp({ attempts: 1 });
    const seen: string[] = [];
    for (const id of 'ab') await f.jobs.start(id, { id });
    const worker = f.jobs.work((input) => (seen.push(input), f.kv.clock.sleep(8_000)));
    await f.c.waitFor(() => seen.length > 0);
    await expect(worker.close({ graceMs: -1 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    await worker.close({ graceMs: 25_000 });
    expect([seen, await f.jobs.list('succeeded').all(), f.errors]).toMatchObject([['a'], [{ id: 'a' }], []]);
    await expect(worker.close('SIGTERM' as never)).resolves.toBeUndefined();
  });

  test('a worker gives a saga back between two steps', async () => {
    await using f = await setUp({ attempts: 1 });
    const calls: string[] = [];
    const handler = saga('AB', calls, () => f.kv.clock.sleep(1_000));
    const worker = f.jobs.work(handler);
    const handle = await f.jobs.start('x');
    await f.c.waitFor(() => calls.length > 0);
    await worker.close();
    expect(await handle.inspect()).toMatchObject({ state: 'ready', attempts: 0, steps: [{ state: 'done' }] });
    f.jobs.work(handler);
    expect([await handle.result(), calls]).toEqual(['AB', ['0.0.A', '0.1.B']]);
  });

  test('a client gives the tasks of its workers back without counting an attempt', async () => {
    await using f = await setUp({ attempts: 1 });
    let client = f.kv;
    const slow = intercepting(/"delete":"jobs\/run\//, (send) => f.kv.clock.sleep(300).then(send));
    f.open('worker', (kv) => slow((client = kv))).work(never);
    const handle = await f.jobs.start('x');
    await f.reach(handle, 'running');
    await client.close();
    expect([await handle.status(), f.errors]).toMatchObject([{ state: 'ready', attempts: 0 }, []]);
  });
});

describe('an outage', () => {
  const outages: Record<string, (f: Fixture) => () => void> = {
    'the cluster': (f) => (f.c.kill('n1'), () => f.c.restart('n1')),
    'the network': (f) => (f.c.partition(['w1', 'w2'], ['n1', 'test']), () => f.c.heal()),
  };
  test.each(Object.keys(outages))('of %s costs no attempt and no parallelism', async (what) => {
    await using f = await setUp({ attempts: 1 });
    let [running, isOver] = [0, false];
    const gate = new Gate();
    const handler: TaskHandler<string, unknown> = async (_, { signal, attempt }) => {
      running++;
      await (isOver ? gate.pass() : f.kv.clock.sleep(50_000, { signal })).finally(() => running--);
      return attempt;
    };
    for (const name of ['w1', 'w2']) f.open(name).work(handler, { parallel: 3, ttlMs: 10_000 });
    const handles = await Promise.all([...'abcdef'].map((input) => f.jobs.start(input)));
    await f.c.waitFor(() => running === 6);
    const end = outages[what]?.(f);
    await f.c.advance(15_000);
    isOver = true;
    end?.();
    await f.c.waitFor(() => running === 6, { timeoutMs: 30_000 });
    gate.open();
    expect(await Promise.all(handles.map((handle) => handle.result()))).toEqual(Array(6).fill(1));
  });

  test('that is shorter than the lease costs no attempt when a read of the handler times out', async () => {
    await using f = await setUp({ attempts: 1, timeoutMs: 1_000 });
    const gate = new Gate();
    f.jobs.work(async (_, { tx }) => (await gate.pass(), (await tx.get('a'))?.text()), { ttlMs: 60_000 });
    const handle = await f.jobs.start('x');
    await f.c.waitFor(() => gate.isReached);
    f.c.kill('n1');
    gate.open();
    await f.c.advance(4_000);
    f.c.restart('n1');
    await handle.result();
  });

  test('costs no attempt when the handler fails with an error of its own', async () => {
    await using f = await setUp({ attempts: 1 });
    const gate = new Gate();
    const read = (): Promise<unknown> => f.kv.get('a', { timeoutMs: 500 }).catch(() => boom('the database is down'));
    f.jobs.work(() => gate.pass().then(read), { ttlMs: 60_000 });
    const handle = await f.jobs.start('x');
    await f.c.waitFor(() => gate.isReached);
    f.c.kill('n1');
    gate.open();
    await f.c.advance(4_000);
    f.c.restart('n1');
    await expect(handle.result()).resolves.toBeUndefined();
  });

  test('is not assumed when the process itself has stalled', async () => {
    await using f = await setUp({ attempts: 1 });
    f.open('worker').work(never, { parallel: 2 });
    const handle = await f.jobs.start('x');
    await f.reach(handle, 'running');
    f.c.pause('worker');
    await f.c.advance(5_000);
    f.c.resume('worker');
    await expect(handle.result({ timeoutMs: 10_000 })).rejects.toThrow('died or lost its lease');
  });
});

describe('ids and time', () => {
  test('a task whose id is reused generates new ids, and the same ones in each attempt', async () => {
    await using f = await setUp({ keepMs: 600_000 });
    const mails = task(f.kv, 'mails/', { input: z.string() });
    const ids: string[] = [];
    const handler: TaskHandler<string, unknown> = async (input, { tx, attempt }) =>
      ids.push((await mails.in(tx).start(input)).id) > 0 && attempt === 1 && boom();
    for (const input of ['first', 'second']) {
      const worker = f.jobs.work(handler);
      await (await f.jobs.start(input, { id: 'same' })).result();
      await worker.close();
      if (input === 'first') await f.c.advance(601_000);
    }
    expect([ids.length, new Set(ids).size, (await mails.list('ready').all()).length]).toEqual([4, 2, 2]);
  });

  test('a handler starts its successor in its own queue, and a failed attempt does not fork the chain', async () => {
    await using f = await setUp();
    f.jobs.work(async (round, { tx, attempt }) => {
      tx.increment('rounds');
      if (round !== '3') await f.jobs.in(tx).start(`${Number(round) + 1}`, { at: f.kv.clock.wallMs() + 100 });
      if (attempt === 1) boom();
    });
    await f.jobs.start('1');
    await f.c.advance(30_000);
    expect((await f.kv.get('rounds'))?.text()).toBe('3');
    expect(await f.jobs.counts()).toMatchObject({ ended: 3, ready: 0, delayed: 0, dead: 0 });
  });

  test('a timer can be moved until it has run, and a repeated start says that it changed nothing', async () => {
    await using f = await setUp();
    f.jobs.work((input) => (input === 'fails' ? Promise.reject(new Retry({ afterMs: 90_000 })) : f.c.now));
    const startMs = Math.ceil(f.kv.clock.wallMs());
    const first = await f.jobs.start('x', { id: 'a', at: startMs + 1_000 });
    const second = await f.kv.transact((tx) => f.jobs.in(tx).start('x', { id: 'a', at: startMs }));
    expect([first.isNew, second.isNew]).toEqual([true, false]);
    for (const ms of [1e9, 3_000, 3_000]) expect(await first.reschedule(startMs + ms)).toBe(true);
    expect(Math.floor((Number(await first.result()) - startMs) / 1_000)).toBe(3);
    const failing = await f.jobs.start('fails');
    await f.reach(failing, 'delayed');
    expect([await first.reschedule(0), await failing.reschedule(0)]).toEqual([false, false]);
    expect(Math.floor((Number((await failing.status())?.dueMs) - startMs) / 1_000)).toBe(93);
    await expect(first.reschedule(NaN)).rejects.toThrow('the new time of reschedule must be a date');
    expect(() => new Retry({ afterMs: Infinity })).toThrow('afterMs must be an integer');
  });

  test.each([-1, 1])('a clock that is wrong by %i days moves no timer and expires no id', async (days) => {
    await using f = await setUp({ keepMs: 600_000 });
    const wrong = f.open('wrong', skewed(days * 86_400_000));
    wrong.work(() => f.c.now);
    const startMs = Math.ceil(f.kv.clock.wallMs());
    const handle = await wrong.start('x', { id: 'a', at: startMs + 2_500 });
    expect(Math.floor((Number(await handle.result({ timeoutMs: 5_000 })) - startMs) / 1_000)).toBe(2);
    f.jobs.work(ignore);
    await f.c.advance(2_000);
    for (const jobs of [wrong, f.jobs]) expect((await jobs.start('x', { id: 'a' })).isNew).toBe(false);
    const clients: Kvorum[] = [skewed(days * 86_400_000)(f.kv), f.kv];
    for (const kv of [...clients, ...clients]) {
      await once(kv, 'requests/', { keepMs: 600_000 })('a', 1, (tx) => tx.increment('count'));
    }
    expect(await f.text('count')).toBe('1');
  });

  test('a busy ordering key does not hold up a key behind it, and keeps its order', async () => {
    await using f = await setUp();
    const layout = new TaskKeys('jobs/');
    const partitionFor = (key: string): string => layout.partitionPrefixFor({ id: '', key });
    const other = Array.from({ length: 200 }, (_, n) => `k${n}`).find(
      (key) => partitionFor(key) === partitionFor('busy'),
    );
    const inputs = Array.from({ length: 150 }, (_, n) => `${n}`);
    await f.kv.transact((tx) => Promise.all(inputs.map((id) => f.jobs.in(tx).start(id, { id, key: 'busy' }))));
    await f.jobs.start('other', { key: other });
    const seen: string[] = [];
    f.jobs.work(async (input) => seen.push(input) === 1 && f.jobs.handle('100').cancel(), { parallel: 4 });
    await f.jobs.handle('149').result();
    expect(seen.indexOf('other')).toBeLessThan(10);
    expect(seen.filter((input) => input !== 'other')).toEqual(inputs.filter((input) => input !== '100'));
    expect(await unfinished(f)).toEqual([]);
  });
});
