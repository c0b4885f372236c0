// The limits that all workers of a queue share: concurrency, rate and pause.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { Prng } from '../../../src/base/prng.js';
import { task, type Handle, type Running, type StartOptions, type WorkerStatus } from '../../../src/kit/index.js';
import { addStarts, countStarts, trimStarts, type RecentTaskStarts } from '../../../src/kit/task/claiming/start-log.js';
import { deaf, Gate, intercepting, never, setUp, withLeaderClock, type Fixture } from './fixture.js';

const startMany = (f: Fixture, count: number, options?: StartOptions): Promise<Handle[]> =>
  Promise.all(Array.from({ length: count }, () => f.jobs.start('x', options)));
const results = (handles: readonly Handle[], timeoutMs = 10_000): Promise<unknown> =>
  Promise.all(handles.map((handle) => handle.result({ timeoutMs })));

/** The most times that lie within one window. */
const densest = (timesMs: readonly number[], windowMs: number): number =>
  Math.max(...timesMs.map((fromMs) => timesMs.filter((ms) => ms >= fromMs && ms < fromMs + windowMs).length));

test('the running limit applies to all workers together, and they reach it', async () => {
  await using f = await setUp();
  await f.jobs.limit({ running: 3 });
  let [running, peak] = [0, 0];
  const handler = async (): Promise<void> => {
    peak = Math.max(peak, ++running);
    await f.kv.clock.sleep(100);
    running--;
  };
  for (const name of 'abc') f.open(name).work(handler, { parallel: 4 });
  await results(await startMany(f, 24), 1_500);
  expect([peak, f.errors]).toEqual([3, []]);
});

test('a limit keeps the others, and null removes it', async () => {
  await using f = await setUp();
  const status = { isPaused: false, ignoredBy: 0 };
  await f.jobs.limit({ running: 1 });
  await f.jobs.limit({ starts: 2, perMs: 3 });
  await f.jobs.limit({ running: 4 });
  expect(await f.jobs.limits()).toEqual({ running: 4, starts: 2, perMs: 3, ...status });
  await f.jobs.limit({ starts: null });
  expect(await f.jobs.limits()).toEqual({ running: 4, ...status });
});

test('invalid limits stop claims until they are repaired, but no running handler', async () => {
  await using f = await setUp();
  const signals: AbortSignal[] = [];
  f.open('a').work((_, { signal }) => (signals.push(signal), never()), { parallel: 2 });
  await f.jobs.start('x');
  await f.c.waitFor(() => signals.length === 1);
  await f.kv.put('jobs/limits', 'not JSON');
  await f.jobs.start('y');
  await f.c.advance(3_000);
  expect(signals.map(({ aborted }) => aborted)).toEqual([false]);
  expect(String(f.errors[0])).toContain('the limits of a queue');
  await f.kv.delete('jobs/limits');
  await f.c.waitFor(() => signals.length === 2);
});

test('a claim fails if another worker has taken the last slot since its count', async () => {
  await using f = await setUp();
  await f.jobs.limit({ running: 1 });
  const gate = new Gate();
  await f.jobs.start('x');
  f.open('slow', intercepting(/jobs\/run\//, gate.hold)).work(never);
  await f.c.waitFor(() => gate.isReached);
  // The other worker must claim another task, so it is handed one that is older.
  await f.kv.batch([
    { put: 'jobs/t/b', value: '{"hash":"h","createdMs":0}\n"x"' },
    ...[...'0123456789abcdef'].map((partition) => ({
      put: `jobs/q/${partition}/${'0'.repeat(20)}`,
      value: '{"id":"b"}',
    })),
  ]);
  f.open('fast').work(never);
  await f.reach(f.jobs.handle('b'), 'running');
  gate.open();
  await f.c.advance(500);
  expect((await f.jobs.counts()).running).toBe(1);
});

test('the tasks of a dead worker and suspended tasks do not count towards the running limit', async () => {
  await using f = await setUp();
  await f.jobs.limit({ running: 1 });
  f.open('dying').work(never);
  const first = await f.jobs.start('sleep');
  await f.reach(first, 'running');
  f.c.pause('dying');
  f.jobs.work((input, { sleep }) => (input === 'sleep' ? sleep('nap', 86_400_000) : undefined));
  await f.reach(first, 'delayed');
  await results(await startMany(f, 2));
});

test('the starts limit holds in every interval, and does not count tasks that only wait for their ordering key', async () => {
  await using f = await setUp();
  await f.jobs.limit({ starts: 5, perMs: 1_000 });
  const timesMs: number[] = [];
  const handles = [...(await startMany(f, 10, { key: 'k' })), ...(await startMany(f, 10))];
  for (const name of 'ab') f.open(name).work(() => void timesMs.push(f.c.now), { parallel: 8 });
  await results(handles, 3_900);
  // The margin covers the time from a claim to its handler.
  expect(densest(timesMs, 950)).toBe(5);
});

test('the log of starts stays short, and never allows too many', () => {
  const random = new Prng(1);
  const timesMs: number[] = [];
  let log: RecentTaskStarts = [];
  for (let nowMs = 0; nowMs < 10_000; nowMs += random.integer(0, 8)) {
    log = trimStarts(log, 1_000, nowMs);
    if (countStarts(log) >= 100) continue;
    log = addStarts(log, 1, 1_000, nowMs);
    timesMs.push(nowMs);
    expect(log.length).toBeLessThanOrEqual(33);
  }
  expect(densest(timesMs, 1_000)).toBe(100);
  expect(timesMs.length).toBeGreaterThan(950);
});

test('a pause holds for a worker that has not seen it yet, and outlasts new limits', async () => {
  await using f = await setUp();
  const gate = new Gate();
  let isDeaf = false;
  const slow = intercepting(/jobs\/run\//, gate.hold);
  const worker = f.open('w', (kv) => slow(deaf(() => isDeaf)(kv))).work(() => 1);
  const handles = await startMany(f, 2);
  await f.c.waitFor(() => gate.isReached);
  isDeaf = true;
  await f.jobs.pause();
  gate.open();
  await f.c.advance(300);
  isDeaf = false;
  await f.jobs.limit({ running: 5 });
  await f.c.advance(300);
  expect([await f.jobs.counts(), await worker.status()]).toMatchObject([{ ready: 2 }, { isPaused: true }]);
  await f.jobs.resume();
  await results(handles);
  expect(await f.jobs.limits()).toEqual({ running: 5, isPaused: false, ignoredBy: 0 });
  await f.jobs.limit({});
  expect([(await f.keys()).filter((key) => !key.includes('/')), f.errors]).toEqual([[], []]);
});

test('running: 0 pauses until resume', async () => {
  await using f = await setUp();
  await f.jobs.limit({ running: 0 });
  f.jobs.work(() => 1);
  const handles = await startMany(f, 1);
  await expect(results(handles, 500)).rejects.toMatchObject({ code: 'TIMEOUT' });
  await f.jobs.resume();
  await results(handles);
});

test('a limit keeps the others, and null removes it', async () => {
  await using f = await setUp();
  const status = { isPaused: false, ignoredBy: 0 };
  await f.jobs.limit({ running: 1 });
  await f.jobs.limit({ starts: 2, perMs: 3 });
  await f.jobs.limit({ running: 4 });
  expect(await f.jobs.limits()).toEqual({ running: 4, starts: 2, perMs: 3, ...status });
  await f.jobs.limit({ starts: null });
  expect(await f.jobs.limits()).toEqual({ running: 4, ...status });
});

test('invalid limits are refused with the cause', async () => {
  await using f = await setUp();
  for (const [limits, cause] of [
    [{ running: -1 }, 'running must be an integer 0'],
    [{ starts: 5 }, 'starts and perMs together'],
    [{ starts: null, perMs: 5 }, 'starts and perMs together'],
    [{ starts: 0, perMs: 1 }, 'starts must be'],
    [{ starts: 1, perMs: 0.5 }, 'perMs must be'],
    [{ parallel: 1 }, 'parallel'],
    [undefined, 'limit'],
  ] as const) {
    await expect(f.jobs.limit(limits as never)).rejects.toThrow(cause);
  }
});

/** Starts two tasks under `running: 1`. The handler of the first one outlasts its timeout until the gate opens. */
async function startOverdue(f: Fixture): Promise<{ gate: Gate; begun: string[]; worker: Running<WorkerStatus> }> {
  const [gate, begun] = [new Gate(), [] as string[]];
  await f.jobs.limit({ running: 1 });
  const handler = (input: string): unknown => begun.push(input) && input === 'slow' && gate.pass();
  const worker = f.open('first').work(handler, { parallel: 4 });
  await f.reach(await f.jobs.start('slow', { id: 'slow' }), 'dead');
  f.open('second').work(handler);
  await f.jobs.start('next', { id: 'next' });
  await f.c.advance(3_000);
  return { gate, begun, worker };
}

test.each(['returns', 'loses its worker', 'is discarded', 'is discarded after its end'])(
  'an overdue handler counts as running until it %s',
  async (end) => {
    await using f = await setUp({ timeoutMs: 200, attempts: 1 });
    const { gate, begun, worker } = await startOverdue(f);
    expect([begun, (await f.jobs.limits()).overdue]).toMatchObject([['slow'], [{ id: 'slow' }]]);
    if (end === 'is discarded after its end') await f.jobs.handle('slow').discard();
    if (end === 'returns') gate.open();
    else if (end === 'loses its worker') await worker.close();
    else for (const isDone of [true, false]) expect(await f.jobs.handle('slow').discard({ force: true })).toBe(isDone);
    await f.reach(f.jobs.handle('next'), 'succeeded');
    expect((await f.jobs.limits()).overdue).toBeUndefined();
    if (end !== 'loses its worker') expect((await worker.status()).overdue).toEqual([]);
  },
);

test('an overdue handler is counted again when its worker has a new lease', async () => {
  await using f = await setUp({ timeoutMs: 200, attempts: 1 });
  const { gate } = await startOverdue(f);
  const [before] = (await f.jobs.limits()).overdue ?? [];
  f.c.pause('first');
  await f.c.advance(4_000);
  f.c.resume('first');
  await f.c.advance(3_000);
  const [after] = (await f.jobs.limits()).overdue ?? [];
  expect([after?.id, after?.worker === before?.worker]).toEqual(['slow', false]);
  gate.open();
  await f.c.advance(500);
  expect((await f.jobs.limits()).overdue).toBeUndefined();
});

test('an undo does not run beside an overdue step in the same slot', async () => {
  await using f = await setUp({ timeoutMs: 200, attempts: 1 });
  await f.jobs.limit({ running: 1 });
  const gate = new Gate();
  let isUndone = false;
  f.jobs.work((_, { step }) => step('slow', { run: gate.pass, undo: () => (isUndone = true) }), { parallel: 4 });
  const handle = await f.jobs.start('x');
  await f.c.advance(2_000);
  expect(isUndone).toBe(false);
  gate.open();
  await f.reach(handle, 'dead');
  expect(isUndone).toBe(true);
});

test('the check of a waiting parent uses up no start and does not call its handler', async () => {
  await using f = await setUp();
  await f.jobs.limit({ starts: 2, perMs: 86_400_000 });
  const parts = task(f.kv, 'parts/', { input: z.string() });
  const calls: string[] = [];
  f.jobs.work((input, { children }) => calls.push(input) && input === 'parent' && children('parts', parts, ['a']));
  const parent = await f.jobs.start('parent');
  await f.reach(parent, 'delayed');
  await f.c.advance(1_500);
  await f.reach(await f.jobs.start('other'), 'succeeded');
  for (let check = 0; check < 2; check++) await f.c.skip(300_000).then(() => f.c.advance(500));
  expect([calls, (await parent.status())?.state]).toEqual([['parent', 'other'], 'delayed']);
});

test('a task that no worker can run uses up no starts', async () => {
  await using f = await setUp();
  await f.jobs.limit({ starts: 1, perMs: 86_400_000 });
  await task(f.kv, 'jobs/', { input: z.string(), version: 2, upgrade: String }).start('newer');
  f.jobs.work(() => undefined);
  await f.c.waitFor(() => f.errors.length === 2);
  expect(await (await f.jobs.start('x')).result({ timeoutMs: 5_000 })).toBeUndefined();
});

test('a rate recovers when a clock that was ahead is right again, and still holds', async () => {
  await using f = await setUp();
  let aheadMs = 86_400_000;
  await f.jobs.limit({ starts: 2, perMs: 5_000 });
  const timesMs: number[] = [];
  f.open(
    'w',
    withLeaderClock(() => aheadMs),
  ).work(() => void timesMs.push(f.kv.clock.nowMs()));
  for (const input of 'ab') await (await f.jobs.start(input)).result();
  aheadMs = 0;
  await (await f.jobs.start('c')).result({ timeoutMs: 30_000 });
  expect(timesMs[2]! - timesMs[0]!).toBeGreaterThan(4_900);
});
