// Groups and priorities: the order of the turns, the limits of groups, and what a task costs with many groups or workers.

import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { Fatal, task, type StartOptions, type TaskHandler } from '../../../src/kit/index.js';
import { iterations } from '../../iterations.js';
import { boom, countRequests, Gate, never, overriding, setUp, startAll, upTo, type Fixture } from './fixture.js';

/** Starts workers that note each input and take `durationMs`. */
function record(f: Fixture, { workers = 1, parallel = 1, durationMs = 0 } = {}): string[] {
  const order: string[] = [];
  const handler: TaskHandler<string, unknown> = async (input) => {
    order.push(input);
    if (durationMs > 0) await f.kv.clock.sleep(durationMs);
  };
  for (const at of upTo(workers)) f.open(`w${at}`).work(handler, { parallel });
  return order;
}

const inGroup = (count: number, group: string, options?: StartOptions): [string, StartOptions][] =>
  upTo(count).map(() => [group, { group, ...options }]);

describe('the order', () => {
  test('groups take turns, and a higher priority goes first within its group', async () => {
    await using f = await setUp();
    await startAll(f, [...inGroup(4, 'a'), ...inGroup(2, 'b'), ['A', { group: 'a', priority: 7 }], ...inGroup(1, 'c')]);
    const order = record(f);
    await f.c.waitFor(() => order.length === 8);
    expect([order.join(''), f.errors]).toEqual(['Abcabaaa', []]);
  });

  test.each([0, 100])('tasks without a group follow their priorities (%i ms each)', async (durationMs) => {
    await using f = await setUp();
    await startAll(
      f,
      [...'0030901'].map((digit) => [digit, { priority: Number(digit) }]),
    );
    const order = record(f, { durationMs });
    await f.c.waitFor(() => order.length === 7);
    expect(order.join('')).toBe('9310000');
  });

  test.each([undefined, 'a'])('priorities that arrive while the worker is busy count (group %s)', async (group) => {
    await using f = await setUp();
    const gate = new Gate();
    let order = '';
    f.jobs.work((input) => (input === 'first' ? gate.pass() : (order += input)));
    await f.jobs.start('first');
    await f.c.waitFor(() => gate.isReached);
    for (const digit of '015392') await f.jobs.start(digit, { group, priority: Number(digit) });
    await f.c.advance(100);
    gate.open();
    await f.c.waitFor(() => order.length === 6);
    expect(order).toBe('953210');
  });

  test.each<[string, (at: number) => StartOptions, StartOptions, number, number]>([
    ['slow tasks', () => ({ group: 'large' }), { group: 'small' }, 200, 8],
    // Quick workers are offered two rounds in advance, and the large group can then have its turn first.
    ['instant tasks', () => ({ group: 'large' }), { group: 'small' }, 0, 2 * 8 + 1],
    ['tasks with ordering keys', (at) => ({ group: 'large', key: `${at}` }), { group: 'small', key: 's' }, 200, 8],
    ['tasks without a group', () => ({}), { group: 'small' }, 200, 8],
    ['ordering keys without a group', (at) => ({ key: `${at}` }), { priority: 1, key: 's' }, 200, 8],
  ])('a small tenant waits for few rounds behind %s', async (_, large, small, durationMs, aheadMax) => {
    await using f = await setUp();
    await startAll(
      f,
      upTo(iterations(100_000, 500)).map((at) => ['large', large(at)]),
    );
    const order = record(f, { workers: 2, parallel: 4, durationMs });
    await f.c.waitFor(() => order.length >= 40);
    await f.jobs.start('small', small);
    const startedAt = order.length;
    await f.c.waitFor(() => order.includes('small'));
    expect(order.indexOf('small') - startedAt).toBeLessThanOrEqual(aheadMax);
    expect(f.errors).toEqual([]);
  });

  test('tasks with and without a group share the workers', async () => {
    await using f = await setUp();
    await startAll(f, [...inGroup(40, 'g'), ...upTo(40).map((): [string, StartOptions] => ['.', {}])]);
    const order = record(f, { durationMs: 100 });
    await f.c.waitFor(() => order.length >= 40);
    expect(order.join('')).toMatch(/^(g{1,2}\.{1,2})+g{0,2}$/);
  });

  test('an ordering key outranks groups and priorities', async () => {
    await using f = await setUp();
    const placements = [{}, { group: 'a' }, { priority: 9 }, { group: 'b', priority: 5 }, { group: 'a', priority: 8 }];
    const tasks = upTo(120).map((at): [string, StartOptions] => [`${at}`, { key: `${at % 6}`, ...placements[at % 5] }]);
    await startAll(f, tasks.slice(0, 60));
    const order = record(f, { workers: 3, parallel: 2, durationMs: 5 });
    for (const [input, options] of tasks.slice(60)) await f.jobs.start(input, options);
    await f.c.waitFor(() => order.length === 120);
    const byKey = (inputs: string[]): string[] => inputs.toSorted((a, b) => (Number(a) % 6) - (Number(b) % 6));
    expect([byKey(order), f.errors]).toEqual([byKey(tasks.map(([input]) => input)), []]);
  });

  test('a retry and a dead letter do not stop their group, and keep it', async () => {
    await using f = await setUp({ backoffMs: [3_600_000] });
    await f.jobs.limit({ perGroup: { running: 1 } });
    let isBroken = true;
    f.jobs.work((input, { group }) => {
      if (input === 'fatal' && isBroken) throw new Fatal('no');
      return input === 'flaky' ? boom() : group;
    });
    const options = { group: 'a', priority: 3 };
    const [flaky, fatal] = [await f.jobs.start('flaky', options), await f.jobs.start('fatal', options)];
    expect(await (await f.jobs.start('fine', options)).result()).toBe('a');
    expect(await flaky.status()).toMatchObject({ state: 'delayed', code: 1, ...options });
    isBroken = false;
    await fatal.retry();
    expect([await fatal.result(), await fatal.status()]).toMatchObject(['a', options]);
  });

  test('children inherit the group and the priority', async () => {
    await using f = await setUp();
    f.jobs.work((input, { children }) => input === 'parent' && children('all', f.jobs, ['child', 'child']));
    await (await f.jobs.start('parent', { group: 'a', priority: 2 })).result();
    expect(await f.jobs.list('succeeded', { group: 'a' }).all()).toMatchObject(upTo(3).map(() => ({ priority: 2 })));
  });
});

describe('the limits of groups', () => {
  test('running applies to each group, and a group can have its own', async () => {
    await using f = await setUp();
    await f.jobs.limit({ perGroup: { running: 2 } });
    await f.jobs.limit({ running: 5 }, { group: 'c' });
    await startAll(
      f,
      [...'abc'].flatMap((group) => inGroup(30, group)),
    );
    const running: Record<string, number> = {};
    const peaks: Record<string, number> = {};
    let doneCount = 0;
    for (const name of 'xyz') {
      const handler = async (group: string): Promise<void> => {
        peaks[group] = Math.max(peaks[group] ?? 0, (running[group] = (running[group] ?? 0) + 1));
        await f.kv.clock.sleep(20);
        [running[group], doneCount] = [(running[group] ?? 0) - 1, doneCount + 1];
      };
      f.open(name).work(handler, { parallel: 8 });
    }
    await f.c.waitFor(() => doneCount === 90);
    expect(peaks).toEqual({ a: 2, b: 2, c: 5 });
    expect([await f.jobs.limits(), await f.jobs.limits({ group: 'a' })]).toMatchObject([
      { perGroup: { running: 2 } },
      { running: 2 },
    ]);
    await f.jobs.limit({});
    expect(await f.jobs.limits()).toEqual({ isPaused: false, ignoredBy: 0 });
  });

  test('an overdue handler counts towards the limit of its group', async () => {
    await using f = await setUp({ timeoutMs: 100, attempts: 1 });
    await f.jobs.limit({ perGroup: { running: 1 } });
    const gate = new Gate();
    f.jobs.work((input) => input === 'hung' && gate.pass(), { parallel: 4 });
    await f.reach(await f.jobs.start('hung', { group: 'a' }), 'dead');
    const next = await f.jobs.start('x', { group: 'a' });
    await (await f.jobs.start('x', { group: 'b' })).result();
    expect((await next.status())?.state).toBe('ready');
    gate.open();
    await next.result();
  });

  test('a rate holds for each group while dispatchers come and go, and leaves no key', async () => {
    await using f = await setUp();
    await f.jobs.limit({ perGroup: { starts: 3, perMs: 5_000 } });
    await startAll(f, [...inGroup(12, 'a'), ...inGroup(12, 'b')]);
    const timesMs: Record<string, number[]> = { a: [], b: [] };
    for (const at of upTo(5)) f.open(`w${at}`).work((group) => timesMs[group]?.push(f.c.now), { parallel: 4 });
    for (const at of upTo(4)) await f.c.advance(2_600).then(() => f.c.pause(`w${at}`));
    await f.c.waitFor(() => Object.values(timesMs).flat().length === 24, { timeoutMs: 15_000 });
    for (const times of Object.values(timesMs))
      expect(Math.min(...times.slice(3).map((timeMs, at) => timeMs - (times[at] ?? 0)))).toBeGreaterThan(4_990);
    await f.c.advance(70_000);
    expect((await f.keys()).filter((key) => /^(gs|turn)\//.test(key))).toEqual([]);
  });

  test('a paused group starts nothing, not even what was offered, and the others go on', async () => {
    await using f = await setUp();
    await startAll(f, [...inGroup(200, 'a'), ...inGroup(200, 'b')]);
    const order = record(f, { parallel: 4 });
    await f.c.waitFor(() => order.length > 40);
    await f.jobs.pause({ group: 'a' });
    const { ready } = await f.jobs.counts({ group: 'a' });
    const pausedAt = (await f.kv.get('jobs/gl/a'))?.modRevision ?? 0;
    await f.c.waitFor(() => order.filter((group) => group === 'b').length === 200);
    expect(await f.kv.count({ prefix: 'jobs/q/g/a\0', revision: pausedAt })).toBe(ready);
    expect([(await f.jobs.counts()).ready, (await f.jobs.limits()).isPaused]).toEqual([ready, false]);
    await f.jobs.resume({ group: 'a' });
    await f.c.waitFor(() => order.length === 400);
  });

  test('a turn that was written before a pause cannot be taken after it', async () => {
    await using f = await setUp();
    const order = record(f);
    await f.jobs.pause();
    await f.c.advance(100);
    f.jobs.work((input) => order.push(input));
    await f.jobs.start('a', { group: 'a' });
    await f.c.advance(100);
    f.c.pause('w0');
    await f.jobs.pause({ group: 'a' });
    await f.jobs.resume();
    await f.c.advance(1_200);
    expect([order, await f.kv.count({ prefix: 'jobs/turn/' })]).toEqual([[], 1]);
  });

  test.each([{ running: 1 }, { starts: 1, perMs: 200 }])('groups take turns under the limits %o', async (limits) => {
    await using f = await setUp();
    await f.jobs.limit(limits);
    await startAll(f, inGroup(100, 'large'));
    const order = record(f, { workers: 3, parallel: 20, durationMs: 100 });
    await f.c.waitFor(() => order.length === 3);
    await f.jobs.start('small', { group: 'small' });
    await f.c.waitFor(() => order.includes('small'));
    expect(order.indexOf('small')).toBeLessThanOrEqual(5);
  });
});

describe('other workers step in', () => {
  test('for a frozen worker, within a second', async () => {
    await using f = await setUp();
    f.jobs.work(() => 'done');
    await f.c.advance(100);
    f.open('frozen').work(never, { parallel: 50, ttlMs: 600_000 });
    await f.c.advance(100);
    f.c.pause('frozen');
    for (const group of 'abc')
      expect(await (await f.jobs.start('x', { group })).result({ timeoutMs: 1_000 })).toBe('done');
  });

  test('for a frozen dispatcher, once its lease has ended', async () => {
    await using f = await setUp();
    f.open('first').work(never);
    await f.reach(await f.jobs.start('x', { id: 'held', group: 'a' }), 'running');
    f.jobs.work(() => 'done');
    f.c.pause('first');
    const handles = [f.jobs.handle('held'), await f.jobs.start('x', { group: 'b', key: 'k' })];
    expect(await Promise.all(handles.map((handle) => handle.result({ timeoutMs: 4_000 })))).toEqual(['done', 'done']);
  });

  test('for a task that needs other code, which does not hold up its group meanwhile', async () => {
    await using f = await setUp();
    const newer = task(f.kv, 'jobs/', { input: z.string(), code: 2, backoffMs: 500 });
    const first = newer.work(() => boom()).on('error', () => undefined);
    const handle = await f.jobs.start('x', { group: 'a', priority: 1 });
    await f.reach(handle, 'delayed');
    await first.close();
    f.jobs.work(() => 'old');
    await f.reach(handle, 'ready');
    expect(await (await f.jobs.start('x', { group: 'a' })).result()).toBe('old');
    newer.work(() => 'new');
    expect(await handle.result()).toBe('new');
  });
});

describe('the cost of a task', () => {
  async function measure(
    groupCount: number,
    workers: number,
    input: string,
  ): Promise<{ requests: number; keys: number }> {
    await using f = await setUp();
    const count = Math.max(200, groupCount, 5 * workers);
    const { revision } = await f.kv.put('marker', '');
    await f.jobs.pause();
    await startAll(
      f,
      upTo(count).map((at) => ['x', { group: `${at % groupCount}` }]),
    );
    let doneCount = 0;
    const handler = (): unknown => (doneCount++, input === 'slow' && f.kv.clock.sleep(50 + 50 * f.kv.clock.random()));
    for (const at of upTo(workers)) f.open(`w${at}`).work(handler, { parallel: 4, ttlMs: 600_000 });
    await f.c.advance(1_200);
    const requests = await countRequests(() =>
      f.jobs.resume().then(() => f.c.waitFor(() => doneCount === count, { timeoutMs: 3_600_000 })),
    );
    const end = (await f.kv.put('marker', '')).revision;
    let keys = 0;
    for await (const batch of f.kv.watch({ prefix: '', startAfter: revision, keysOnly: true })) {
      keys += batch.events.length;
      if (batch.revision >= end) break;
    }
    expect(f.errors).toEqual([]);
    return { requests: requests / count, keys: keys / count };
  }

  // A test cluster has at most 100 clients.
  test.each([
    [10, 1],
    [100, 1],
    [1, 10],
    [iterations(10_000, 100), 99],
  ])('stays below a constant with %i groups and %i workers', async (groupCount, workers) => {
    for (const input of ['instant', 'slow']) {
      const { requests, keys } = await measure(groupCount, workers, input);
      expect(requests).toBeLessThanOrEqual(4);
      expect(keys).toBeLessThanOrEqual(10.5);
    }
  });

  test('small groups that were ready before the worker need no range each, and lose no task', async () => {
    await using f = await setUp();
    // One group crosses the end of the search's first page, and one has more tasks than the dispatcher keeps.
    const tasks = upTo(100).flatMap((at) => inGroup(at === 90 ? 200 : 3, `${100 + at}`));
    await startAll(f, tasks);
    let rangeCount = 0;
    const jobs = f.open('worker', (kv) =>
      overriding(kv, {
        txn(transaction, options) {
          rangeCount += JSON.stringify(transaction).split('"start":"jobs/q/g/').length - 1;
          return kv.txn(transaction, options);
        },
      }),
    );
    const order: string[] = [];
    jobs.work((input) => void order.push(input), { parallel: 16 });
    await f.c.waitFor(() => order.length === tasks.length);
    expect([order.toSorted(), f.errors]).toEqual([tasks.map(([input]) => input), []]);
    expect(rangeCount).toBe(2);
  });

  test('a queue without groups and priorities has none of their keys', async () => {
    await using f = await setUp();
    f.jobs.work(() => undefined);
    await (await f.jobs.start('x', { id: 'a', priority: 0 })).result();
    expect((await f.keys()).map((key) => key.slice(0, 2))).toEqual(['t/', 'x/']);
  });
});

test.each<[object, RegExp]>([
  [{ group: '' }, /group must be well-formed text of 1 .. 256 bytes/],
  [{ group: 7 }, /group must be/],
  [{ group: 'x'.repeat(257) }, /the limit is 256/],
  [{ priority: -1 }, /priority must be an integer 0 .. 1000000/],
  [{ priority: 0.5 }, /priority must be/],
])('start refuses %o', async (options, message) => {
  await using f = await setUp();
  await expect(f.jobs.start('x', options)).rejects.toThrow(message);
});
