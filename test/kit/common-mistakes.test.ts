// Code that looks right either works, or gets a warning or an error that names the remedy.

import { beforeEach, describe, expect, test, vi, type MockInstance } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../src/client/index.js';
import { platform } from '../../src/client/links/platform.js';
import { log, once, task } from '../../src/kit/index.js';
import { testCluster } from '../../src/testing/index.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

let warn: MockInstance<typeof platform.warn>;
beforeEach(() => {
  warn = vi.spyOn(platform, 'warn').mockImplementation(() => undefined);
  return () => warn.mockRestore();
});

const warnings = () => warn.mock.calls.flat();
const jobsOf = (kv: Kvorum) => task(kv, 'jobs/', { input: z.string() });
const dayMs = 86_400_000;

describe('a result that cannot be stored', () => {
  const unstorable = () => Promise.all([Promise.resolve()]);

  test('is dropped with one warning, and the task commits', () =>
    withCluster(async (kv) => {
      const jobs = jobsOf(kv);
      const results = { holes: [undefined], handle: jobs.handle('a'), huge: 'x'.repeat(600_000), date: new Date(1) };
      jobs.work((input, { tx }) => (tx.increment('done'), results[input]));
      const handles = await Promise.all(Object.keys(results).map((name) => jobs.start(name)));
      const stored = await Promise.all(handles.map((handle) => handle.result()));
      expect(stored).toEqual([undefined, undefined, undefined, new Date(1)]);
      expect((await kv.get('done'))?.text()).toBe('4');
      expect(warnings()).toEqual([
        expect.stringContaining('a handler of jobs/ returned a value that cannot be stored'),
      ]);
    }));

  test('is explained without the name of a codec that the user did not choose', () =>
    withCluster(async (kv) => {
      const jobs = jobsOf(kv);
      jobs.work(unstorable);
      await (await jobs.start('')).result();
      expect(warnings()).toEqual([expect.stringContaining('a result cannot hold undefined (at 0)')]);
      expect(warnings().join()).not.toMatch(/MessagePack|msgpack/);
    }));

  test('does not block the stream of a subscription, or undo a saga', () =>
    withCluster(async (kv, cluster) => {
      const events = log(kv, 'events/', { Changed: z.string() });
      const Changed = vi.fn(unstorable);
      await events.on('notify', { Changed }).started;
      const changes = ['a', 'b'].map((data) => ({ type: 'Changed' as const, data }));
      await events.append('stream', changes, { expected: 0 });
      await cluster.waitFor(() => Changed.mock.calls.length === 2);

      const confirm = vi.fn();
      jobsOf(kv).work((_, { step }) => step('a', { run: () => 1, confirm }).then(unstorable));
      expect(await (await jobsOf(kv).start('')).result()).toBeUndefined();
      expect(confirm).toHaveBeenCalledOnce();
    }));

  test('fails a step, once and a queue with an output schema', () =>
    withCluster(async (kv) => {
      jobsOf(kv)
        .work((_, { step }) => step('a', { run: unstorable }))
        .on('error', vi.fn());
      await expect((await jobsOf(kv).start('')).result()).rejects.toThrow('or return nothing');
      await expect(once(kv, 'requests/')('a', 1, unstorable)).rejects.toThrow('or return nothing');
      const strict = task(kv, 'strict/', { input: z.string(), output: z.any() });
      strict.work((input) => (input === 'huge' ? 'x'.repeat(600_000) : unstorable())).on('error', vi.fn());
      for (const [input, code] of Object.entries({ huge: 'TOO_LARGE', holes: 'INVALID_ARGUMENT' }))
        await expect((await strict.start(input)).result()).rejects.toMatchObject({ state: 'dead', error: { code } });
    }));
});

test('a worker recovers as quickly from the tenth deletion of its keys as from the first, also if it was idle', () =>
  withCluster(async (kv, cluster) => {
    const jobs = jobsOf(kv);
    jobs.work(() => undefined).on('error', vi.fn());
    for (let round = 1; round <= 10; round++) {
      await cluster.advance(500);
      await kv.delete({ prefix: 'jobs/' });
      if (round === 1 || round > 7) await (await jobs.start('')).result({ timeoutMs: 500 });
    }
  }));

test('a follower recovers as quickly from the tenth loss of its lock as from the first', () =>
  withCluster(async (kv, cluster) => {
    const events = log(kv, 'events/', { Noted: z.string() });
    const [Noted, onError] = [vi.fn(), vi.fn()];
    events.follow('notes', { Noted }, { ttlMs: 1_000 }).on('error', onError);
    for (let round = 1; round <= 10; round++) {
      await events.publish({ type: 'Noted', data: '' });
      await cluster.waitFor(() => Noted.mock.calls.length === round, { timeoutMs: 500 });
      await cluster.advance(50);
      for (const { id } of await kv.leases()) await kv.revokeLease(id);
      await cluster.waitFor(() => onError.mock.calls.length === round);
    }
  }));

describe('the time of a task', () => {
  test.for<[string, number | undefined, (kv: Kvorum) => Date | number, string | undefined]>([
    ['the real date in 1970', undefined, () => Date.now() + dayMs, 'startDate'],
    ['a delay in 1970', undefined, () => 3_600_000, 'looks like a delay'],
    ['a delay', Date.now(), () => 3_600_000, 'decades ago'],
    ['Unix seconds', Date.now(), () => Date.now() / 1_000, 'decades ago'],
    ["the cluster's date", undefined, (kv) => kv.clock.wallMs() + dayMs, undefined],
    ['the real date', Date.now(), () => new Date(Date.now() + dayMs), undefined],
    ['0', Date.now(), () => 0, undefined],
  ])('warns only of a mistake: %s', async ([, startDate, timeOf, expected]) => {
    await using cluster = await testCluster({ nodes: 1, startDate });
    const kv = cluster.client();
    for (const input of ['a', 'b']) await jobsOf(kv).start(input, { at: timeOf(kv) });
    expect(warnings()).toEqual(expected === undefined ? [] : [expect.stringContaining(expected)]);
  });

  test.for([new Date('1999-12-31'), new Date('2100-03-01')])('follows the start date %s', async (startDate) => {
    await using cluster = await testCluster({ startDate });
    const kv = cluster.client();
    expect(kv.clock.wallMs() - startDate.getTime()).toBeCloseTo(cluster.now, -1);
    await cluster.add();
    jobsOf(kv).work(() => undefined);
    const handle = await jobsOf(kv).start('', { at: startDate.getTime() + dayMs });
    await cluster.skip(dayMs / 2);
    expect((await handle.status())?.state).toBe('delayed');
    await cluster.skip(dayMs / 2);
    await handle.result({ timeoutMs: 15_000 });
    expect(warnings()).toEqual([]);
  });

  test('a start date must be a date', () =>
    expect(testCluster({ startDate: new Date('soon') })).rejects.toThrow('startDate must be a Date'));
});

test.for<[string, (kv: Kvorum) => Promise<unknown>]>([
  ['JSON.stringify, or use kv.collection', (kv) => kv.put('a', { a: 1 } as never)],
  ['JSON.stringify, or use kv.collection', (kv) => kv.batch([{ put: 'a', value: 1 as never }])],
  ["codec: 'msgpack'", (kv) => task(kv, 'a/', { input: z.object({ at: z.date() }) }).start({ at: new Date() })],
  ["codec: 'msgpack'", (kv) => task(kv, 'a/', { input: z.any() }).start([1n])],
  ['at: kv.clock.wallMs() + delayMs', (kv) => jobsOf(kv).start('', { delay: 1 } as never)],
  ['for a delay, give at:', (kv) => jobsOf(kv).start('', { delayMs: 1 } as never)],
  ['a queue of their own', (kv) => jobsOf(kv).start('', { priority: 1 } as never)],
  ['use everyMs', (kv) => jobsOf(kv).schedule('a', { cron: '*/5 * * * * *', input: '' })],
])('an error names the remedy: %s', ([remedy, call]) => withCluster((kv) => expect(call(kv)).rejects.toThrow(remedy)));
