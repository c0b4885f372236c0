// Code that looks right either works, or gets an error that names the remedy.

import { beforeEach, describe, expect, test, vi, type MockInstance } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../src/client/index.js';
import { platform } from '../../src/client/links/platform.js';
import { toErrorRecord } from '../../src/kit/common/errors.js';
import { log, migrate, once, Retry, service, task } from '../../src/kit/index.js';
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

  test('fails only the callers that read it, and the task commits', () =>
    withCluster(async (kv) => {
      const jobs = jobsOf(kv);
      const results = { holes: [undefined], handle: jobs.handle('a'), huge: 'x'.repeat(600_000), date: new Date(1) };
      jobs.work((input, { tx }) => (tx.increment('done'), results[input]));
      const handles = await Promise.all(Object.keys(results).map((name) => jobs.start(name)));
      const stored = await Promise.all(handles.map((handle) => handle.result().catch(({ details }) => details.reason)));
      expect(stored).toEqual(['droppedResult', 'droppedResult', 'droppedResult', new Date(1)]);
      expect(await handles[2]!.status()).toMatchObject({
        state: 'succeeded',
        droppedResult: expect.stringContaining('600002 bytes'),
      });
      expect([(await kv.get('done'))?.text(), warnings()]).toEqual(['4', []]);
    }));

  test('is explained without the name of a codec that the user did not choose', () =>
    withCluster(async (kv) => {
      const jobs = jobsOf(kv);
      jobs.work(unstorable);
      const message = await (await jobs.start('')).result().catch(String);
      expect(message).toMatch(/a result cannot hold undefined \(at 0\).*let the handler return nothing/);
      expect(message).not.toMatch(/MessagePack|msgpack/);
    }));

  test('fails a parent only if it reads that result', () =>
    withCluster(async (kv) => {
      const parts = task(kv, 'parts/', { input: z.string() });
      parts.work(unstorable);
      const jobs = task(kv, 'jobs/', { input: z.enum(['state', 'result']), attempts: 1 });
      jobs.work(async (field, { children }) => (await children('parts', parts, ['']))[0]![field]).on('error', vi.fn());
      expect(await (await jobs.start('state')).result()).toBe('succeeded');
      await expect((await jobs.start('result')).result()).rejects.toThrow('its result was not stored');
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
      await expect((await jobsOf(kv).start('')).result()).rejects.toThrow('has succeeded, but its result');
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
  const startDate = Date.UTC(2030, 0);

  test.for([30 * dayMs, 3_650 * dayMs, startDate / 1_000, new Date(startDate / 1_000)])(
    'is refused if it is a delay or in seconds: %s',
    async (at) => {
      await using cluster = await testCluster({ nodes: 1, startDate });
      const kv = cluster.client();
      const jobs = jobsOf(kv);
      const handle = await jobs.start('', { at: startDate + dayMs });
      await expect(jobs.start('', { at })).rejects.toThrow('multiply Unix seconds by 1000');
      await expect(kv.transact((tx) => jobs.in(tx).start('', { at }))).rejects.toThrow('20 years ago');
      await expect(handle.reschedule(at)).rejects.toThrow('20 years ago');
      expect(await jobs.counts()).toMatchObject({ ready: 0, delayed: 1 });
    },
  );

  test('may be 0 or recently past, and a wait takes no time for a duration, nor the reverse', async () => {
    await using cluster = await testCluster({ nodes: 1, startDate });
    const jobs = jobsOf(cluster.client());
    jobs
      .work(async (input, { sleep, receive }) => {
        if (input === 'date') await sleep('a', new Date(dayMs));
        if (input === 'sleep') await sleep('a', startDate + dayMs);
        if (input === 'receive') await receive('a', { timeoutMs: startDate + dayMs });
      })
      .on('error', vi.fn());
    for (const at of [0, startDate - 400 * dayMs]) await (await jobs.start('', { at })).result();
    await expect((await jobs.start('date')).result()).rejects.toThrow('20 years ago');
    for (const input of ['sleep', 'receive'])
      await expect((await jobs.start(input)).result()).rejects.toThrow('looks like the time 2030-01-02');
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
  ['use everyMs', (kv) => jobsOf(kv).schedule('a', { cron: '*/5 * * * * *', input: '' })],
])('an error names the remedy: %s', ([remedy, call]) => withCluster((kv) => expect(call(kv)).rejects.toThrow(remedy)));

const none = undefined as never;
const eventsOf = (kv: Kvorum) => log(kv, 'events/', { Noted: z.string() });
const visit = (kv: Kvorum, range: object) => migrate(kv, 'm/', [{ id: 'a', up: ({ each }) => each(range, vi.fn()) }]);

test.for<[string, (kv: Kvorum) => unknown]>([
  ['where', (kv) => jobsOf(kv).discardDead({ where: none })],
  ['where', (kv) => eventsOf(kv).tasks('a').retryDead({ where: none })],
  ['limit', (kv) => jobsOf(kv).discardDead({ limit: none })],
  ['running', (kv) => jobsOf(kv).limit({ running: none })],
  ['starts', (kv) => jobsOf(kv).limit({ starts: none, perMs: none })],
  ['prefix', (kv) => visit(kv, { prefix: none })],
  ['start', (kv) => visit(kv, { start: none, end: 'b' })],
  ['end', (kv) => visit(kv, { start: 'a', end: none })],
  ['from', (kv) => eventsOf(kv).read('a', { from: none })],
  ['from', (kv) => eventsOf(kv).follow('a', { Noted: vi.fn() }, { from: none })],
  ['from', (kv) => eventsOf(kv).on('a', { Noted: vi.fn() }, { from: none })],
  ['healthy', (kv) => service(kv, 'api/').register({ address: 'a' }, { healthy: none })],
])('undefined does not widen a call: %s (%#)', ([name, call]) =>
  withCluster((kv) => expect(async () => call(kv)).rejects.toThrow(new RegExp(`^${name} is undefined.*omit`))),
);

test('a Retry rounds its delay up, and takes a time that has passed for none', () => {
  expect([1.2, -5].map((afterMs) => new Retry({ afterMs }).afterMs)).toEqual([2, 0]);
  expect(() => new Retry({ afterMs: NaN })).toThrow('afterMs must be');
});

test('a thrown object is recorded with its fields, within a bound', () => {
  const cycle: Record<string, unknown> = { id: 1n, tags: new Set(['a']), inner: new TypeError('bad') };
  cycle['self'] = cycle;
  const thrown = [
    { error: { reason: 'expired' } },
    { message: 'no', status: 402 },
    { message: 'no', code: 'A' },
    cycle,
  ];
  expect([...thrown, new Response('', { status: 503 }), null].map((value) => toErrorRecord(value).message)).toEqual([
    '{"error":{"reason":"expired"}}',
    'no {"message":"no","status":402}',
    'no',
    '{"id":"1","tags":["a"],"inner":"TypeError: bad","self":"[repeated]"}',
    '{"status":503}',
    'null',
  ]);
  expect(toErrorRecord(Array(100_000).fill('x'.repeat(100_000))).message).toHaveLength(2_000);
});

test('once keeps an id for as long as its writer asked, whatever another process is given', () =>
  withCluster(async (kv, cluster) => {
    const [long, short] = [once(kv, 'requests/', { keepMs: 30 * dayMs }), once(cluster.client(), 'requests/')];
    const ids = async () => (await kv.range({ prefix: 'requests/t/' }).all()).map(({ keyText }) => keyText.slice(11));
    await long('long', 1, () => 'first');
    await short('short', 1, () => 'first');
    await cluster.skip(2 * dayMs);
    expect(await short('long', 1, () => 'second')).toBe('first');
    await cluster.advance(100);
    expect(await ids()).toEqual(['long']);
    await cluster.skip(29 * dayMs);
    await short('last', 1, () => undefined);
    await cluster.advance(100);
    expect(await ids()).toEqual(['last']);
  }));

const withExtra = (fn: (...args: never[]) => unknown, ...args: unknown[]) => fn(...(args as never[]));

test.for<[string, (kv: Kvorum) => unknown]>([
  ['task', (kv) => withExtra(task, kv, 'a/', { input: z.string() }, vi.fn())],
  ['list', (kv) => withExtra(eventsOf(kv).tasks('a').list, 'dead', {}, { key: 'a' })],
  ['pause', (kv) => withExtra(eventsOf(kv).tasks('a').pause, 'tenant')],
  ['result', (kv) => withExtra(jobsOf(kv).handle('a').result, {}, vi.fn())],
  ['cancel', (kv) => withExtra(jobsOf(kv).handle('a').cancel, { ifState: 'ready' })],
  ['publish', (kv) => withExtra(eventsOf(kv).publish, { type: 'Noted', data: '' }, { expected: 0 })],
  ['publish', (kv) => kv.transact((tx) => withExtra(eventsOf(kv).in(tx).publish, { type: 'Noted', data: '' }, {}))],
  ['erase', (kv) => withExtra(eventsOf(kv).erase, 'a', { from: 3 })],
  ['migrate', (kv) => withExtra(migrate, kv, 'migrations/', [], {}, vi.fn())],
  ['discover', (kv) => withExtra(service(kv, 'api/').discover, {}, vi.fn())],
])('an argument that would be ignored is refused: %s (%#)', ([name, call]) =>
  withCluster((kv) => expect(async () => call(kv)).rejects.toThrow(new RegExp(`^${name} (takes|does not take) `))),
);

test.for([
  ['step', { run: () => undefined }],
  ['sleep', 1],
  ['receive', { timeoutMs: 1 }],
] as const)('a task fails if it gives %s an argument that would be ignored', ([name, argument]) =>
  withCluster(async (kv) => {
    const jobs = task(kv, 'jobs/', { input: z.string() });
    await using worker = jobs.work((_, context) => withExtra(context[name], 'a', argument, { undo: vi.fn() }));
    worker.on('error', () => undefined);
    await expect((await jobs.start('')).result()).rejects.toThrow(`${name} takes at most 2 arguments`);
  }),
);
