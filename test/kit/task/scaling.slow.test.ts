// What a task and a call on it cost with many workers or a long backlog, and how workers step in for each other.
// Requests and entries are counted in virtual time, where they are exact.

import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import { task, type QueueLimits, type StartOptions, type TaskHandler } from '../../../src/kit/index.js';
import { positionForTask, ownPartitionIndexes } from '../../../src/kit/task/queue/claim-order.js';
import { iterations } from '../../iterations.js';
import { countRequests, Gate, never, overriding, setUp, upTo, type Fixture } from './fixture.js';

/** A test cluster has at most 100 clients. */
const fleetSize = iterations(99, 24);

async function startWorkers(
  f: Fixture,
  count: number,
  handler: TaskHandler<string, unknown>,
  parallel = 1,
  wrap?: (kv: Kvorum) => Kvorum,
): Promise<void> {
  for (const at of upTo(count)) f.open(`w${at}`, wrap).work(handler, { parallel, ttlMs: 600_000 });
  await f.c.advance(1_200);
}

const startMany = (f: Fixture, count: number, input = 'x', options?: StartOptions): Promise<unknown> =>
  f.kv.transact((tx) => Promise.all(upTo(count).map(() => f.jobs.in(tx).start(input, options))));

test.each([1, 2, 7, 16, 17, 100])(
  'each of %i workers has its own position, and the first watches the task',
  (count) => {
    for (const hash of upTo(200)) {
      const positions = upTo(count).map((index) => positionForTask(hash, { index, count }));
      expect(ownPartitionIndexes({ index: positions.indexOf(0), count })).toContain(hash % 16);
      expect(positions.sort((a, b) => a - b)).toEqual(upTo(count));
    }
  },
);

describe.each<QueueLimits>([{}, { running: 5 }, { starts: 20, perMs: 1_000 }])('with the limits %o', (limits) => {
  test('a task costs a few requests, however many workers there are', async () => {
    await using f = await setUp();
    await f.jobs.limit(limits);
    let [running, peak, done] = [0, 0, 0];
    await startWorkers(f, fleetSize, async (input) => {
      peak = Math.max(peak, ++running);
      await f.kv.clock.sleep(Number(input));
      [running, done] = [running - 1, done + 1];
    });
    const requestsPerTask = async (count: number, start: () => Promise<unknown>): Promise<number> => {
      done = 0;
      return (await countRequests(() => start().then(() => f.c.waitFor(() => done === count)))) / count;
    };
    const trickle = await requestsPerTask(15, async () => {
      for (let at = 0; at < 15; at++) await f.jobs.start('50').then(() => f.c.advance(100));
    });
    const short = await requestsPerTask(40, () => Promise.all(upTo(40).map(() => f.jobs.start('0'))));
    const long = await requestsPerTask(15, () => Promise.all(upTo(15).map(() => f.jobs.start('1300'))));
    expect(trickle).toBeLessThanOrEqual(5);
    expect(Math.max(short, long)).toBeLessThanOrEqual(7);
    expect([peak, f.errors]).toEqual([limits.running ?? peak, []]);
  });

  test.each(['frozen', 'full', 'too old'])('one worker takes over within 1.5 s if all others are %s', async (state) => {
    await using f = await setUp();
    await startWorkers(f, 19, never);
    if (state === 'frozen') for (const at of upTo(19)) f.c.pause(`w${at}`);
    if (state === 'full') await startMany(f, 19).then(() => f.c.advance(1_500));
    await f.jobs.limit({ ...limits, ...(limits.running && { running: 20 }) });
    const newer = task(f.kv, 'jobs/', { input: z.string(), version: 2, upgrade: String });
    newer.work(() => 'done');
    await f.c.advance(100);
    for (const input of 'abc') expect(await (await newer.start(input)).result({ timeoutMs: 1_500 })).toBe('done');
    // At most one worker declines each task.
    expect(f.errors.length).toBeLessThanOrEqual(3);
  });
});

test('most tasks are picked up without a delay although most workers are full', async () => {
  await using f = await setUp();
  const waitsMs: number[] = [];
  await startWorkers(f, 10, (input) => (input === 'x' ? never() : waitsMs.push(f.c.now - Number(input))));
  await startMany(f, 8).then(() => f.c.advance(500));
  for (let at = 0; at < 20; at++) await f.jobs.start(`${f.c.now}`).then(() => f.c.advance(100));
  expect(waitsMs.filter((ms) => ms < 10).length).toBeGreaterThan(10);
});

test('in a busy queue, a worker watches only its own partitions, and still serves those of a frozen worker', async () => {
  await using f = await setUp();
  const [waitsMs, rangeCounts]: [number[], unknown[]] = [[], []];
  const spy = (kv: Kvorum): Kvorum =>
    overriding(kv, {
      watch(options) {
        if (options?.keysOnly === false && JSON.stringify(options.ranges).includes('/q/'))
          rangeCounts.push(options.ranges?.length);
        return kv.watch(options);
      },
    });
  await startWorkers(f, 4, (input) => waitsMs.push(f.c.now - Number(input)), 8, spy);
  for (const at of upTo(40)) {
    if (at === 18) f.c.pause('w1');
    await startMany(f, 18, `${f.c.now}`).then(() => f.c.advance(100));
  }
  await f.c.advance(3_000);
  expect([waitsMs.length, rangeCounts.join(''), f.errors]).toEqual([720, '11114444111', []]);
  expect(Math.max(...waitsMs)).toBeLessThan(2_000);
});

test('ordering keys keep their order while the workers of a busy queue poll and take over', async () => {
  await using f = await setUp();
  const rounds = upTo(10);
  const orders = upTo(40).map(() => '');
  await startWorkers(f, 3, (input) => void (orders[Number(input.slice(1))] += input.charAt(0)), 8);
  for (const round of rounds) {
    if (round === 6) f.c.pause('w1');
    await f.kv.transact((tx) =>
      Promise.all(upTo(40).map((key) => f.jobs.in(tx).start(`${round}${key}`, { key: `${key}` }))),
    );
    await f.c.advance(200);
  }
  await f.c.advance(1_000);
  f.c.resume('w1');
  await f.c.waitFor(() => orders.join('').length >= 400);
  expect([new Set(orders), f.errors]).toEqual([new Set([rounds.join('')]), []]);
});

test('replacing a worker costs the same requests beside 3 and 30 busy ones', async () => {
  const measure = async (count: number): Promise<number> => {
    await using f = await setUp();
    await startMany(f, count);
    await startWorkers(f, count, never, 2);
    return await countRequests(async () => {
      const worker = f.jobs.work(never, { ttlMs: 600_000 });
      await f.c.advance(1_200);
      await worker.close();
      await f.c.advance(1_200);
    });
  };
  expect(await measure(30)).toBe(await measure(3));
});

test('the tasks of a dead worker are recovered although the first worker is frozen', async () => {
  await using f = await setUp();
  await startWorkers(f, 1, never);
  f.c.pause('w0');
  f.open('dying').work(never);
  const handle = await f.jobs.start('x');
  await f.reach(handle, 'running');
  f.jobs.work(() => 'done');
  await f.c.advance(1_200);
  f.c.pause('dying');
  expect(await handle.result({ timeoutMs: 5_000 })).toBe('done');
});

test.each([
  [1, {}],
  [6, { running: 1 }],
])('an ordering key and the tasks behind it alternate (%i workers, limits %o)', async (count, limits) => {
  await using f = await setUp();
  let order = '';
  await f.jobs.limit(limits);
  await startMany(f, 20, 'k', { key: 'k' });
  await startMany(f, 60, '.');
  await startWorkers(f, count, (input) => ((order += input), f.kv.clock.sleep(20)));
  await f.c.waitFor(() => order.length === 80);
  expect(order).toMatch(/^(k{1,2}\.{1,3})+\.*$/);
});

describe('a running worker notices what an undo has restored:', () => {
  test.each([
    ['ready and running tasks', 30],
    ['only running tasks', 2],
  ])('%s', async (_, count) => {
    await using f = await setUp();
    const gate = new Gate();
    await startWorkers(f, 2, (input, { tx }) => gate.pass().then(() => tx.increment(input)));
    await startMany(f, count, 'old').then(() => f.c.advance(200));
    const { revision } = await f.kv.delete({ prefix: 'jobs/' });
    gate.open();
    await startMany(f, 30, 'new').then(() => f.c.advance(3_000));
    await f.kv.undo(revision);
    await f.c.advance(1_000);
    expect([await f.text('old'), await f.text('new'), await f.text('jobs/rescan')]).toEqual([
      `${count}`,
      '30',
      undefined,
    ]);
  });

  test('its own claim, while its other task runs on', async () => {
    await using f = await setUp();
    const runs: string[] = [];
    await startWorkers(f, 1, (input) => runs.push(input) && input === 'long' && never(), 2);
    await f.jobs.start('long');
    const handle = await f.jobs.start('short', { id: 'a' });
    await handle.result();
    await f.kv.undo((await f.kv.get('jobs/t/a'))?.modRevision ?? 0);
    await handle.result({ timeoutMs: 1_000 });
    expect(runs).toEqual(['long', 'short', 'short']);
  });
});
