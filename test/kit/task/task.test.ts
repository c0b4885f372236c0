// Tasks as a user sees them: starting, working, retries, dead letters, delays, ordering keys and cancellation.

import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { Fatal, task, TaskError } from '../../../src/kit/index.js';
import { TaskKeys } from '../../../src/kit/task/stored/layout.js';
import { boom, Gate, never, overriding, setUp } from './fixture.js';

describe('a task', () => {
  test('commits its writes with its result, and one worker takes tasks in the order of their start', async () => {
    await using f = await setUp();
    const inputs = [...'abcdefgh'];
    const handles = [];
    for (const input of inputs) handles.push(await f.jobs.start(input, { id: input }));
    expect(await handles[0]?.status()).toMatchObject({ id: 'a', state: 'ready', attempts: 0 });
    const seen: string[] = [];
    const worker = f.jobs.work((input, { tx, id, attempt }) => {
      seen.push(`${id} ${attempt}`);
      tx.increment('count');
      return { input, at: new Date(5) };
    });
    const results = await Promise.all(handles.map((handle) => handle.result()));
    expect(results).toEqual(inputs.map((input) => ({ input, at: new Date(5) })));
    expect(seen).toEqual(inputs.map((input) => `jobs/${input} 1`));
    expect(await f.text('count')).toBe('8');
    expect((await f.jobs.list('succeeded').all()).map(({ id }) => id)).toEqual(inputs);
    expect(await worker.status()).toMatchObject({ state: 'working', lag: 0, dead: 0, overdue: [] });
  });

  test('is started once per id, and other input is a conflict', async () => {
    await using f = await setUp();
    await Promise.all([f.jobs.start('x', { id: 'a' }), f.jobs.start('x', { id: 'a' })]);
    await expect(f.jobs.start('y', { id: 'a' })).rejects.toMatchObject({ code: 'CONFLICT' });
    await f.kv.transact((tx) => Promise.all([...'abb'].map((id) => f.jobs.in(tx).start('x', { id }))));
    const aborted = f.kv.transact(async (tx) => boom((await f.jobs.in(tx).start('x', { id: 'c' })).id));
    await expect(aborted).rejects.toThrow('c');
    expect((await f.jobs.list('ready').all()).map(({ id }) => id).sort()).toEqual(['a', 'b']);
    expect(await f.jobs.handle('c').status()).toBeUndefined();
  });

  test('gets a unique id that sorts by the time of its start', async () => {
    await using f = await setUp();
    const ids = [];
    for (let count = 0; count < 10; count++) {
      ids.push((await f.jobs.start('x')).id);
      await f.kv.clock.sleep(2);
    }
    expect(ids).toEqual(ids.toSorted());
    // More than one draw of random bytes, all in the same millisecond.
    const together = await Promise.all(Array.from({ length: 150 }, () => f.jobs.start('x')));
    ids.push(...together.map(({ id }) => id));
    expect(new Set(ids).size).toBe(160);
    for (const id of ids) expect(id).toMatch(/^[0-9a-f]{32}$/);
  });

  test('can be awaited before it is started, and the wait can time out', async () => {
    await using f = await setUp();
    f.jobs.work((input) => input.length);
    const early = f.jobs.handle('a').result();
    await expect(f.jobs.handle('b').result({ timeoutMs: 200 })).rejects.toMatchObject({ code: 'TIMEOUT' });
    await f.jobs.start('four', { id: 'a' });
    expect(await early).toBe(4);
  });

  test('is retried with growing delays, and makes the same ids in each attempt', async () => {
    await using f = await setUp();
    const children = task(f.kv, 'children/', { input: z.number() });
    const [times, ids]: [number[], Set<string>] = [[], new Set()];
    f.jobs.work(async (_, { tx, attempt }) => {
      times.push(f.kv.clock.nowMs());
      ids.add((await children.in(tx).start(attempt)).id);
      return attempt < 3 ? boom() : attempt;
    });
    expect(await (await f.jobs.start('x')).result()).toBe(3);
    const [first = 0, second = 0, third = 0] = times;
    expect([second - first >= 100, third - second >= 200, third - first < 500]).toEqual([true, true, true]);
    expect((await children.list('ready').all()).map(({ id }) => id)).toEqual([...ids]);
    expect(f.errors.map(({ message }) => message.replace(/.*, /, ''))).toEqual(['attempt 1: boom', 'attempt 2: boom']);
  });

  test('runs again without losing an attempt if a key that it read has changed', async () => {
    await using f = await setUp({ attempts: 1 });
    f.jobs.work(async (_, { tx }) => tx.put('n', String(Number((await tx.get('n'))?.text() ?? 0) + 1)), {
      parallel: 8,
    });
    await Promise.all([...'abcdefgh'].map(async (key) => (await f.jobs.start('x', { key })).result()));
    expect(await f.text('n')).toBe('8');
  });

  test('keeps its slot during a commit that can conflict', async () => {
    await using f = await setUp();
    const runs: string[] = [];
    for (const input of 'ab') await f.jobs.start(input, { id: input });
    f.jobs.work(async (input, { tx }) => {
      await tx.get('n');
      if (runs.push(input) === 1) await f.kv.put('n', '');
      await f.kv.clock.sleep(50);
      runs.push('returned');
    });
    await f.jobs.handle('b').result();
    expect(runs.join()).toBe('a,returned,a,returned,b,returned');
  });

  test('is claimed only after the previous one has finished, although both share a round trip', async () => {
    await using f = await setUp();
    for (const input of 'abc') await f.jobs.start(input, { id: input });
    const watch = f.kv.watch({ prefix: 'jobs/run/' });
    await watch.started;
    f.jobs.work(() => undefined);
    const moves: string[] = [];
    for await (const { events } of watch) {
      if (moves.push(...events.map(({ kind, keyText }) => `${kind} ${keyText.at(-1)}`)) >= 6) break;
    }
    expect(moves.join()).toBe('put a,delete a,put b,delete b,put c,delete c');
  });

  test('becomes a dead letter with its error, until it is retried or discarded', async () => {
    await using f = await setUp({ attempts: 2 });
    let isBroken = true;
    f.jobs.work((input) => {
      if (input === 'fatal') throw new Fatal('no use');
      return isBroken ? boom() : input;
    });
    const [a, b] = [await f.jobs.start('x', { id: 'a' }), await f.jobs.start('fatal', { id: 'b' })];
    await expect(a.result()).rejects.toThrow(new TaskError('jobs/', 'a', 'dead', { name: 'Error', message: 'boom' }));
    expect(await f.jobs.list('dead').all()).toMatchObject([
      { id: 'a', attempts: 2, error: { message: 'boom' } },
      { id: 'b', attempts: 1, error: { name: 'Fatal', message: 'no use' } },
    ]);
    isBroken = false;
    expect([await a.cancel(), await a.retry(), await a.result()]).toEqual([false, true, 'x']);
    expect([await a.retry(), await a.discard(), await a.cancel()]).toEqual([false, false, false]);
    expect([await b.discard(), await b.retry()]).toEqual([true, false]);
    await expect(b.result()).rejects.toMatchObject({ state: 'discarded', error: { message: 'no use' } });
  });

  test('that times out commits nothing, and keeps its slot until it returns', async () => {
    await using f = await setUp({ attempts: 1, timeoutMs: 500 });
    const gate = new Gate();
    let reason: unknown;
    const worker = f.jobs.work(async (input, { tx, signal }) => {
      if (input === 'slow') await gate.pass();
      reason ??= signal.reason;
      tx.increment('count');
    });
    const [slow, next] = [await f.jobs.start('slow', { id: 'slow' }), await f.jobs.start('next')];
    await expect(slow.result()).rejects.toMatchObject({ error: { code: 'TIMEOUT' } });
    await f.c.advance(10_100);
    expect(await worker.status()).toMatchObject({ lag: 1, dead: 1, running: 1, overdue: [{ id: 'slow' }] });
    expect(f.errors.at(-1)?.message).toContain('keeps its slot');
    gate.open();
    await next.result();
    expect([reason, await f.text('count')]).toMatchObject([{ code: 'TIMEOUT' }, '1']);
  });

  test('outlasts its lease time while its worker lives, and is given back uncounted when the worker stops', async () => {
    await using f = await setUp({ attempts: 1 });
    const worker = f.open('first').work(never);
    const handle = await f.jobs.start('x');
    await f.reach(handle, 'running');
    f.jobs.work((_, { attempt }) => attempt);
    await f.c.advance(5_000);
    expect(await handle.status()).toMatchObject({ state: 'running', attempts: 1 });
    await worker.close();
    expect([await handle.result(), (await worker.status()).state, f.errors]).toEqual([1, 'closed', []]);
  });

  test('whose handler is about to return still commits when the worker stops', async () => {
    await using f = await setUp();
    const gate = new Gate();
    const worker = f.jobs.work(gate.pass);
    const handle = await f.jobs.start('x');
    await f.reach(handle, 'running');
    gate.open();
    await worker.close();
    expect(await handle.status()).toMatchObject({ state: 'succeeded' });
  });

  test('that kills its workers runs alone and becomes a dead letter, and its neighbors succeed', async () => {
    await using f = await setUp({ attempts: 3 });
    const ids = ['a', 'poison', 'b', 'c'];
    await Promise.all(ids.map((id) => f.jobs.start(id, { id })));
    const startProcess = (incarnation: number): void => {
      const handler = async (input: string): Promise<void> => {
        if (input !== 'poison') return f.kv.clock.sleep(100);
        f.c.pause(`worker${incarnation}`);
        startProcess(incarnation + 1);
        return never();
      };
      f.open(`worker${incarnation}`).work(handler, { parallel: 4 });
    };
    startProcess(1);
    await expect(f.jobs.handle('poison').result()).rejects.toThrow('died or lost its lease in 3 of 3 attempts');
    for (const id of 'abc') await f.jobs.handle(id).result();
  });

  test('waits for its time, also if an earlier one is added later', async () => {
    await using f = await setUp();
    const startMs = f.kv.clock.wallMs();
    f.jobs.work(() => Math.floor((f.kv.clock.wallMs() - startMs) / 100));
    const late = await f.jobs.start('x', { at: new Date(startMs + 3_001) });
    await f.c.advance(200);
    const early = await f.jobs.start('x', { at: startMs + 1_000 });
    expect(await early.status()).toMatchObject({ state: 'delayed', dueMs: Math.ceil(startMs + 1_000) });
    expect([await early.result(), await late.result()]).toEqual([10, 30]);
  });

  test('with a large input is claimed in smaller batches', async () => {
    await using f = await setUp();
    const handles = [];
    for (let n = 0; n < 5; n++) handles.push(await f.jobs.start('x'.repeat(500_000)));
    f.jobs.work((input) => input.length, { parallel: 8 });
    expect(await Promise.all(handles.map((handle) => handle.result()))).toEqual(Array(5).fill(500_000));
    expect(f.errors).toEqual([]);
  });
});

describe('an ordering key', () => {
  test('is kept through a delayed retry and by a dead letter, while other keys go on', async () => {
    await using f = await setUp({ attempts: 2 });
    const seen: string[] = [];
    for (const id of ['a1', 'a2', 'b1', 'a3', 'b2']) await f.jobs.start(id, { id, key: id.charAt(0) });
    f.jobs.work((input) => (seen.push(input), input === 'a1' && boom()), { parallel: 4 });
    await f.reach(f.jobs.handle('a1'), 'dead');
    expect(seen).toEqual(['a1', 'b1', 'b2', 'a1']);
    expect(await f.jobs.list('waiting').all()).toMatchObject([{ id: 'a2', key: 'a' }, { id: 'a3' }]);
    await f.jobs.handle('a1').discard();
    await f.jobs.handle('a3').result();
    expect(seen.slice(4)).toEqual(['a2', 'a3']);
    expect((await f.keys()).filter((key) => !/^[tx]\//.test(key))).toEqual([]);
  });

  test('keeps its order when a worker claims more tasks than fit into one transaction', async () => {
    await using f = await setUp();
    const inputs = Array.from({ length: 80 }, (_, n) => `${n % 40}.${Math.floor(n / 40)}`);
    await f.kv.transact((tx) =>
      Promise.all(inputs.map((id) => f.jobs.in(tx).start(id, { id, key: id.split('.')[0] }))),
    );
    const gate = new Gate();
    const seen: string[] = [];
    f.jobs.work((input) => (seen.push(input), gate.pass()), { parallel: 100 });
    await f.reach(f.jobs.handle('39.1'), 'waiting');
    expect(seen).toEqual(inputs.slice(0, 40));
    gate.open();
    await f.c.waitFor(() => seen.length === 80);
    expect([seen.toSorted(), f.errors]).toEqual([inputs.toSorted(), []]);
  });

  test('is handed on without running the handler again if a waiter arrives during the run', async () => {
    await using f = await setUp();
    const gate = new Gate();
    const seen: string[] = [];
    f.jobs.work((input) => (seen.push(input), gate.pass()), { parallel: 2 });
    await f.jobs.start('first', { key: 'k' });
    const second = await f.jobs.start('second', { key: 'k' });
    await f.reach(second, 'waiting');
    gate.open();
    await f.reach(second, 'succeeded');
    expect(seen).toEqual(['first', 'second']);
  });
});

describe('cancel', () => {
  test('ends a task in every waiting state without a worker, and releases its key', async () => {
    await using f = await setUp({ backoffMs: 60_000 });
    const worker = f.jobs.work(() => boom(), { parallel: 4 });
    for (const id of ['retrying', 'next', 'waiting', 'last']) await f.jobs.start('x', { id, key: 'k' });
    await f.reach(f.jobs.handle('last'), 'waiting');
    await worker.close();
    await f.jobs.start('x', { id: 'ready' });
    await f.jobs.start('x', { id: 'delayed', at: f.kv.clock.wallMs() + 1e9 });
    const states = [];
    for (const id of ['ready', 'delayed', 'waiting', 'retrying', 'next', 'last']) {
      const handle = f.jobs.handle(id);
      states.push((await handle.status())?.state);
      expect([await handle.cancel(), await handle.cancel()]).toEqual([true, true]);
      await expect(handle.result()).rejects.toMatchObject({ state: 'cancelled' });
    }
    expect(states).toEqual(['ready', 'delayed', 'waiting', 'delayed', 'ready', 'ready']);
    expect((await f.keys()).filter((key) => !/^[tx]\//.test(key))).toEqual([]);
    expect(await f.jobs.handle('unknown').cancel()).toBe(false);
  });

  test('aborts a running handler in another process', async () => {
    await using f = await setUp();
    const signals: AbortSignal[] = [];
    f.open('worker').work((_, { signal }) => (signals.push(signal), never()));
    const handle = await f.jobs.start('x');
    await f.reach(handle, 'running');
    expect(await handle.cancel()).toBe(true);
    await expect(handle.result({ timeoutMs: 1_000 })).rejects.toMatchObject({ state: 'cancelled' });
    expect([signals.map(({ aborted }) => aborted), f.errors]).toEqual([[true], []]);
  });
});

describe('bad input', () => {
  test('is refused before anything is sent', async () => {
    await using f = await setUp();
    const input = z.string();
    expect(() => task(f.kv, 'jobs', { input })).toThrow('must end in a separator');
    expect(() => task(f.kv, 'jobs/', { input, keepMs: 1_000 })).toThrow('keepMs must be an integer 600000');
    expect(() => task(f.kv, 'jobs/', { input, retries: 1 } as never)).toThrow('retries is not an option');
    expect(() => task(f.kv, 'jobs/', {} as never)).toThrow('input: schema must implement');
    expect(() => f.jobs.work(never, { parallel: 0 })).toThrow('parallel must be an integer 1');
    expect(() => f.jobs.list('done' as never)).toThrow('state must be one of');
    await expect(f.jobs.start(5 as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    await expect(f.jobs.start('x'.repeat(524_288))).rejects.toMatchObject({ code: 'TOO_LARGE' });
    await expect(f.jobs.start('x', { id: 'a\0b' })).rejects.toThrow('without NUL');
    await expect(f.jobs.start('x', { key: 'é'.repeat(513) })).rejects.toThrow('1026 bytes');
    await expect(f.jobs.start('x', { at: new Date(NaN) })).rejects.toThrow('at must be a date');
    expect(await f.keys()).toEqual([]);
  });

  test('that is stored makes a dead letter at once, and foreign keys block nothing', async () => {
    await using f = await setUp();
    await task(f.kv, 'jobs/', { input: z.number() }).start(5, { id: 'number' });
    for (const id of ['corrupt', 'writes']) await f.jobs.start(id, { id });
    await f.kv.batch(
      ['t/corrupt', 'q/0/junk', 'at/junk', 'run/junk'].map((key) => ({ put: `jobs/${key}`, value: '?' })),
    );
    f.jobs.work((input, { tx }) => {
      if (input === 'writes') for (const key of 'abc') tx.put(key, new Uint8Array(1_000_000));
    });
    await (await f.jobs.start('good')).result();
    const dead = await f.jobs.list('dead').all();
    expect(dead.map(({ id, attempts, error }) => `${id} ${attempts} ${error?.code}`)).toEqual([
      'corrupt 1 INVALID_VALUE',
      'number 1 INVALID_VALUE',
      'writes 1 TOO_LARGE',
    ]);
  });

  test('in a partition does not hide later tasks, even at the end of a full page', async () => {
    await using f = await setUp();
    const layout = new TaskKeys('jobs/');
    const partition = layout.partitionPrefixFor({ id: 'last' });
    const ids = Array.from({ length: 2_000 }, (_, n) => `${n}`).filter(
      (id) => layout.partitionPrefixFor({ id }) === partition,
    );
    await f.kv.transact((tx) => Promise.all(ids.slice(0, 63).map((id) => f.jobs.in(tx).start('x', { id }))));
    await f.kv.put(`${partition}junk`, '?');
    f.jobs.work((input) => input, { parallel: 64 });
    await f.jobs.handle(ids[62] ?? '').result();
    expect(await (await f.jobs.start('y', { id: 'last' })).result({ timeoutMs: 2_000 })).toBe('y');
  });

  test('of a newer version waits for a newer worker, which upgrades older input', async () => {
    await using f = await setUp({ attempts: 1 });
    const newer = task(f.kv, 'jobs/', { input: z.array(z.string()), version: 2, upgrade: (old) => [old] });
    const worker = f.jobs.work(() => 'old');
    const handle = await newer.start(['a', 'b']);
    await f.reach(handle, 'delayed');
    expect(await handle.status()).toMatchObject({ attempts: 0, error: { code: 'INVALID_VALUE' } });
    await worker.close();
    newer.work((input) => input);
    expect([await (await f.jobs.start('c')).result(), await handle.result()]).toEqual([['c'], ['a', 'b']]);
  });

  test('with stamps ahead of the store is refused', async () => {
    await using f = await setUp();
    await f.kv.put('jobs/q/3/00000000ffffffff0000', '{"id":"a"}');
    await expect(f.jobs.start('x')).rejects.toMatchObject({ code: 'FUTURE_REVISION' });
    const worker = f.jobs.work(never);
    await f.c.waitFor(() => f.errors.length > 0);
    expect(await worker.status()).toMatchObject({
      state: 'connecting',
      blocked: { error: { code: 'FUTURE_REVISION' } },
    });
  });
});

test.each([
  ['plain', 3],
  ['saga', 9],
])('a %s task takes %i commits', async (kind, commits) => {
  await using f = await setUp();
  f.jobs.work(async (_, { step }) => {
    for (const name of kind === 'saga' ? 'abc' : '') await step(name, { run: () => undefined, undo: () => undefined });
  });
  const run = async (): Promise<number> => {
    await (await f.jobs.start('x', { key: 'k' })).result();
    return (await f.kv.getWithRevision('jobs/')).revision;
  };
  const before = await run();
  expect((await run()) - before).toBe(commits);
});

test('a list reads a page of tasks in one request, unless their inputs are too large for that', async () => {
  await using f = await setUp({ attempts: 1 });
  await f.kv.transact((tx) =>
    Promise.all(Array.from({ length: 100 }, (_, n) => f.jobs.in(tx).start('', { key: `${n}` }))),
  );
  let reads = 0;
  const jobs = f.open('operator', (kv) =>
    overriding(kv, { get: (...given) => (reads++, kv.get(...given)), getMany: (keys) => (reads++, kv.getMany(keys)) }),
  );
  expect([(await jobs.list('ready').all()).length, reads]).toEqual([100, 4]);
  const worker = f.jobs.work(() => boom(), { parallel: 50 });
  await f.c.waitFor(() => f.errors.length === 100);
  await worker.close();
  expect([(await jobs.deadLetters()).tasks.length, reads]).toEqual([100, 8]);
  for (let n = 0; n < 5; n++) await f.jobs.start('x'.repeat(500_000));
  expect(await jobs.list('ready').all()).toHaveLength(5);
});
