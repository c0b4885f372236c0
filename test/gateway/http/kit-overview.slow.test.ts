// The kit's overview as JSON and for Prometheus, and what HTTP shows of tasks that need an operator. Times are virtual.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { setWallClockEpoch } from '../../../src/client/access/access.js';
import type { Kvorum } from '../../../src/client/index.js';
import { Fatal, log, once, task, type Handle, type Task, type TaskState } from '../../../src/kit/index.js';
// The routes load this module on first use. Loading it here keeps virtual time from passing while they do.
import { readOverview, type KitOverview, type KitSummary } from '../../../src/kit/internal.js';
import { createKeyTree } from '../../../src/kit/overview/client-key-tree.js';
import { discoverKit } from '../../../src/kit/overview/discovery.js';
import { findReadyWaiters, noReadyWaiters } from '../../../src/kit/overview/ready-waiters.js';
import { measureKeyWaits } from '../../../src/kit/overview/waiting-age.js';
import { TaskKeys } from '../../../src/kit/task/stored/layout.js';
import { testCluster } from '../../../src/testing/cluster/test-cluster.js';
import { wallStartMs } from '../../../src/sim/world/scheduler.js';
import { compactAll } from '../../kit/faults.js';
import { boom, never, overriding, skewed } from '../../kit/task/fixture.js';
import { backendOf } from '../backends.js';
import { HttpCaller } from './caller.js';

let http: HttpCaller;
let kv: Kvorum;

beforeEach(async () => {
  http = new HttpCaller(await testCluster({ nodes: 1, seed: 1 }));
  // The clock of a test client starts at 0, but the routes compare its times with the nodes' clocks.
  const client = skewed(wallStartMs)(http.cluster.client());
  kv = overriding(client, { access: Object.create(client.access) as Kvorum['access'] });
  setWallClockEpoch(kv.access, -wallStartMs);
});
afterEach(() => http.close());

const node = { node: 'n1' };
const ignore = (): void => undefined;
const open = (prefix: string): Task<string> => task(kv, prefix, { input: z.string(), attempts: 1 });
const read = async <Body = object>(target: string): Promise<Body> => (await http.get(target, node)).json as Body;
const summaryOf = async (prefix: string): Promise<KitSummary | undefined> =>
  (await read<KitOverview>(`/kit/overview?prefix=${prefix}`)).summaries[0];
const reach = (handle: Handle, state: TaskState): Promise<unknown> =>
  http.cluster.waitFor(async () => (await handle.status())?.state === state);

/** Leaves one dead letter, one task that waits for its key, and one stuck saga, and no worker. */
async function makeTrouble(): Promise<Task<string>> {
  const jobs = open('jobs/');
  const worker = jobs.work(async (input, { step }) => {
    if (input === 'saga') await step('reserve', { run: ignore, undo: () => boom('cannot release') });
    throw new Fatal('declined');
  });
  worker.on('error', ignore);
  await reach(await jobs.start('plain', { id: 'dead', key: 'k' }), 'dead');
  await reach(await jobs.start('plain', { id: 'next', key: 'k' }), 'waiting');
  await reach(await jobs.start('saga', { id: 'stuck' }), 'stuck');
  await worker.close();
  return jobs;
}

test('the overview counts the work that needs an operator, and Prometheus gets the same figures', async () => {
  const jobs = await makeTrouble();
  await jobs.schedule('tick', { everyMs: 1_000, input: 'plain' });
  await jobs.schedule('yearly', { cron: '0 0 1 7 *', input: 'plain' });
  await jobs.start('plain');
  expect(await summaryOf('jobs/')).toMatchObject({ ready: 1, overdueSchedules: 0 });
  await http.cluster.advance(70_000);
  await jobs.pause();
  const summary = await summaryOf('jobs/');
  const figures = { ready: 1, stuck: 1, dead: 1, blocked: 1, overdueSchedules: 1, workers: 0 };
  expect(summary).toMatchObject({ kind: 'queue', ...figures, isPaused: true, truncated: [] });
  expect(Math.abs((summary?.oldestReadyAgeMs ?? 0) - 70_000)).toBeLessThan(3_500);

  const { headers, text } = await http.get('/kit/metrics?prefix=jobs/&prefix=a%22%5C%0A/', node);
  expect(headers['content-type']).toMatch(/^text\/plain; version=0\.0\.4/);
  expect(text.split('\n')).toEqual(
    expect.arrayContaining([
      ...['ready', 'stuck', 'dead', 'blocked', 'overdue_schedules', 'paused'].map(
        (name) => `kvorum_kit_${name}{kind="queue",prefix="jobs/"} 1`,
      ),
      expect.stringMatching(/^kvorum_kit_oldest_ready_age_seconds\{kind="queue",prefix="jobs\/"\} (6|7)\d\b/),
      'kvorum_kit_truncated{kind="queue",prefix="jobs/",figure="stuck"} 0',
      String.raw`kvorum_kit_readable{prefix="a\"\\\n/"} 1`,
    ]),
  );
});

test('a task is as old as its latest wake-up, and a compaction marks an age that it hides', async () => {
  const [waits, fresh] = [open('waits/'), open('fresh/')];
  const worker = waits.work((_, { receive }) => receive('go', { timeoutMs: 3_600_000 }));
  const handle = await waits.start('x');
  await fresh.start('x');
  await reach(handle, 'delayed');
  await worker.close();
  await http.cluster.advance(40_000);
  await handle.send('go');
  await http.cluster.advance(10_000);
  const ageOf = async (prefix: string): Promise<unknown> => {
    const { oldestReadyAgeMs = NaN, truncated } = (await summaryOf(prefix)) ?? {};
    return [Math.round(oldestReadyAgeMs / 10_000) * 10, truncated];
  };
  expect(await ageOf('waits/')).toEqual([10, []]);
  await compactAll(kv);
  expect(await ageOf('waits/')).toEqual([0, ['oldestReadyAgeMs']]);
  expect(await ageOf('fresh/')).toEqual([50, []]);
});

test('tasks that wait for a key have a count and an age, and a second age while its holder is ready or running', async () => {
  const jobs = open('jobs/');
  const worker = jobs.work((input, { sleep }) => (input === 'sleep' ? sleep('nap', 86_400_000) : never()), {
    parallel: 2,
  });
  const queueBehind = async (input: string, key: string): Promise<void> => {
    await jobs.start(input, { key });
    await reach(await jobs.start('x', { key }), 'waiting');
  };
  for (const key of 'abc') await queueBehind('sleep', key);
  await http.cluster.advance(20_000);
  const about = (ms: number): unknown => expect.closeTo(ms, -4);
  expect(await summaryOf('jobs/')).toMatchObject({ waiting: 3, oldestWaitingAgeMs: about(20_000), busyKeyAgeMs: 0 });
  await queueBehind('run', 'z');
  await http.cluster.advance(15_000);
  const figures = { waiting: 4, oldestWaitingAgeMs: about(35_000), busyKeyAgeMs: about(15_000) };
  expect(await summaryOf('jobs/')).toMatchObject({ ...figures, oldestReadyAgeMs: 0, truncated: [] });
  expect((await http.get('/kit/metrics?prefix=jobs/', node)).text).toMatch(
    /^kvorum_kit_waiting\{.*\} 4$[^]*^kvorum_kit_oldest_waiting_age_seconds\{.*\} 3\d\b[^]*^kvorum_kit_busy_key_age_seconds\{.*\} 1\d\b/m,
  );
  // The limit covers only the first keys, whose holders sleep.
  const { busy } = await measureKeyWaits(kv, new TaskKeys('jobs/'), noReadyWaiters, kv.clock.wallMs(), 50);
  expect(busy).toEqual({ ageMs: about(15_000), isTruncated: true });
  await worker.close({ graceMs: 0 });
  expect(await summaryOf('jobs/')).toMatchObject({ ...figures, ready: 1 });
});

test('at the running limit, the tasks behind an ordering key count as waiting', async () => {
  const jobs = open('jobs/');
  await jobs.limit({ running: 1 });
  const worker = jobs.work(never, { parallel: 2 });
  await reach(await jobs.start('x', { key: 'held' }), 'running');
  for (const input of 'abc') await jobs.start(input, { key: 'held' });
  await http.cluster.advance(20_000);
  await jobs.start('x', { key: 'free' });
  const ageMs: unknown = expect.closeTo(20_000, -4);
  expect(await summaryOf('jobs/')).toMatchObject({
    ready: 1,
    oldestReadyAgeMs: expect.closeTo(0, -4),
    waiting: 3,
    oldestWaitingAgeMs: ageMs,
    busyKeyAgeMs: ageMs,
    truncated: [],
  });
  expect(await findReadyWaiters(kv, new TaskKeys('jobs/'), 2)).toMatchObject({ isTruncated: true });
  await worker.close({ graceMs: 0 });
});

test('tasks that are due, or whose worker has died, age while no worker runs', async () => {
  for (const delayMs of [10_000, 10_000, 86_400_000])
    await open('late/').start('x', { at: kv.clock.wallMs() + delayMs });
  await kv.put('orphaned/run/a', JSON.stringify({ id: 'a', worker: 'gone' }));
  expect(await summaryOf('late/')).toMatchObject({ delayed: 3, overdueTasks: 0, oldestReadyAgeMs: 0 });
  await http.cluster.advance(80_000);
  const about = (ms: number): unknown => expect.closeTo(ms, -4);
  expect(await summaryOf('late/')).toMatchObject({ delayed: 3, overdueTasks: 2, oldestReadyAgeMs: about(70_000) });
  expect(await summaryOf('orphaned/')).toMatchObject({ running: 1, oldestReadyAgeMs: about(80_000) });
});

test('the search finds queues of every name, also inside others and after many keys', async () => {
  const prefixes = ['/', 'a//', 'app/mail.', 'jobs/', 'jobs/urgent/', 'jobs:', 'kvorum/own/', 'many/z-', 'é→'];
  for (const prefix of prefixes) await open(prefix).start('x');
  await kv.batch(Array.from({ length: 399 }, (_, n) => ({ put: `many/${n}`, value: '' })));
  const direct = await discoverKit(createKeyTree(kv));
  for (const { items, more } of [direct, await read<typeof direct>('/kit')])
    expect([items.map(({ prefix }) => prefix).sort(), more]).toEqual([prefixes, false]);
});

test('the search tells the records of `once` from a queue whose tasks have all ended', async () => {
  await once(kv, 'requests/')('7', null, ignore);
  await once(kv, 'é:')('acme/orders/7', null, ignore);
  await (await open('jobs/').start('x', { id: 'acme/7' })).cancel();
  await (await open('hooks/').start('x', { group: 'acme' })).cancel();
  const direct = await discoverKit(createKeyTree(kv));
  for (const { items } of [direct, await read<typeof direct>('/kit')])
    expect(items.map(({ prefix }) => prefix).sort()).toEqual(['hooks/', 'jobs/']);
});

test('the search says that it stopped early in an endless directory', async () => {
  const list = (_prefix: string, length: number) =>
    Promise.resolve(Array.from({ length }, (_, n) => ({ key: `${n}`, record: { leaseId: 0 } })));
  expect(await discoverKit({ ...createKeyTree(kv), list })).toEqual({ items: [], more: true });
});

test('the blocked tasks are listed in pages', async () => {
  await (await makeTrouble()).start('plain', { id: 'other', key: 'k' });
  const target = '/kit/tasks?prefix=jobs/&state=blocked&limit=1';
  const first = await read<{ next: string }>(target);
  expect(first).toMatchObject({ tasks: [{ id: 'next', blockedBy: { id: 'dead' } }], more: true });
  expect(await read(`${target}&after=${first.next}`)).toMatchObject({ tasks: [{ id: 'other' }], more: false });
});

test('a log shows its blocked followers and adds the queues of its handlers', async () => {
  const orders = log(kv, 'orders/', { Placed: z.string() });
  const follower = orders.follow('billing', { Placed: () => boom() }).on('error', ignore);
  orders.on('mail', { Placed: () => Promise.reject(new Fatal('no address')) }).on('error', ignore);
  for (const data of 'ab') await orders.publish({ type: 'Placed', data });
  await http.cluster.waitFor(async () => (await follower.status()).blocked !== undefined);
  await http.cluster.advance(5_000);
  const { summaries } = await read<KitOverview>('/kit/overview?prefix=orders/&prefix=orders/c/mail/');
  expect(summaries).toMatchObject([
    { kind: 'log', prefix: 'orders/', ready: 2, blocked: 1, workers: 2, truncated: [] },
    { kind: 'queue', prefix: 'orders/c/mail/', dead: 2 },
  ]);
  expect(summaries[0]?.oldestReadyAgeMs).toBeGreaterThanOrEqual(5_000);
});

test('the queues of one call share a budget, and a figure that it cuts short is marked', async () => {
  const jobs = await makeTrouble();
  const at = kv.clock.wallMs() + 3_600_000;
  await kv.transact((tx) => Promise.all(Array.from({ length: 500 }, () => jobs.in(tx).start('plain', { at }))));
  await Promise.all(Array.from({ length: 45 }, (_, n) => jobs.schedule(`s${n}`, { everyMs: 1_000, input: 'plain' })));
  await http.cluster.advance(62_000);
  expect(await summaryOf('jobs/')).toMatchObject({ stuck: 1, overdueSchedules: 45, truncated: [] });
  const prefixes = ['jobs/', ...Array.from({ length: 49 }, (_, n) => `other${n}/`)];
  const [summary] = (await readOverview(kv, prefixes)).summaries;
  expect(summary).toMatchObject({
    stuck: 1,
    overdueSchedules: 45,
    truncated: ['stuck', 'blocked', 'overdueSchedules'],
  });
});

test('bad prefixes are refused, and one with foreign values hides no other', async () => {
  const tooMany = Array.from({ length: 51 }, (_, n) => `prefix=p${n}/`).join('&');
  const statusOf = async (query: string): Promise<number> => (await http.get(`/kit/metrics?${query}`, node)).status;
  expect([await statusOf(''), await statusOf('prefix=jobs'), await statusOf(tooMany)]).toEqual([400, 400, 413]);
  await kv.put('foreign/cron/a', 'text');
  expect(await read('/kit/overview?prefix=foreign/&prefix=jobs/')).toMatchObject({
    summaries: [{ prefix: 'jobs/', ready: 0 }],
    unreadable: [{ prefix: 'foreign/', code: 'INVALID_VALUE' }],
  });
  expect((await http.get('/kit/metrics?prefix=foreign/', node)).text).toContain(
    'kvorum_kit_readable{prefix="foreign/"} 0',
  );
});

test('contention is retryable with an Idempotency-Key, and the retry is applied once', async () => {
  const handle = await open('jobs/').start('x', { id: 'a' });
  const { key, value } = (await kv.get('jobs/t/a')) ?? expect.fail();
  // Another client rewrites the task's record before each of the node's transactions.
  const backend = backendOf(http.cluster, 'n1');
  const withClient = backend.withClient.bind(backend);
  const contention = vi.spyOn(backend, 'withClient').mockImplementation((principal, use) =>
    withClient(principal, (client) => {
      const txn: Kvorum['txn'] = (transaction) => kv.put(key, value).then(() => client.txn(transaction));
      return use(overriding(client, { txn }) as typeof client);
    }),
  );
  const options = { ...node, headers: { 'idempotency-key': 'k' } };
  const send = () => http.post('/kit/tasks/a/send?prefix=jobs/', { name: 'note' }, options);
  const refused = await send();
  contention.mockRestore();
  expect(refused).toMatchObject({
    status: 429,
    headers: { 'retry-after': '1' },
    json: { code: 'CONFLICT', retryable: true },
  });
  expect([(await send()).status, (await send()).status]).toEqual([200, 200]);
  expect((await handle.inspect())?.messages?.unreceived).toBe(1);
});

test('a repeated cancel reaches the children that the first request has missed', async () => {
  const [jobs, parts] = [open('jobs/'), open('parts/')];
  const worker = jobs.work((_, { children }) => children('parts', parts, ['x']));
  await reach(await jobs.start('x', { id: 'a' }), 'delayed');
  await worker.close();
  const childKeys = await kv.range({ prefix: 'parts/' }).all();
  const cancel = () =>
    http.post('/kit/tasks/a/cancel?prefix=jobs/', {}, { ...node, headers: { 'idempotency-key': 'k' } });
  await cancel();
  // Putting the child back leaves the state of a request that failed after its first commit.
  await kv.batch(childKeys.map(({ key, value }) => ({ put: key, value })));
  expect((await cancel()).headers['idempotent-replayed']).toBe('true');
  expect(await parts.counts()).toMatchObject({ ready: 0 });
});

test('HTTP shows blockers, stuck tasks and unreceived messages, and discards by force', async () => {
  const jobs = await makeTrouble();
  await jobs.handle('next').send('note', 'hello');
  expect(await read('/kit/tasks?prefix=jobs/&state=waiting')).toMatchObject({
    counts: { delayed: 1, stuck: 1 },
    stuck: { ready: 0, delayed: 1, running: 0, isTruncated: false },
    tasks: [{ id: 'next', blockedBy: { cause: 'dead', via: 'key', prefix: 'jobs/', id: 'dead' } }],
  });
  const change = async (id: string, action: string, force?: boolean): Promise<number> =>
    (await http.post('/kit/task', { prefix: 'jobs/', id, action, force }, node)).status;
  expect([await change('next', 'discard'), await change('next', 'cancel', true)]).toEqual([409, 400]);
  expect([await change('next', 'discard', true), await change('next', 'discard', true)]).toEqual([200, 409]);
  expect(await read('/kit/task?prefix=jobs/&id=next')).toMatchObject({
    task: { state: 'discarded' },
    messages: { unreceived: 1, excerpts: [{ name: 'note', data: { text: '"hello"' } }] },
  });
  expect(await change('stuck', 'discard', true)).toBe(200);
  expect(await read('/kit/task?prefix=jobs/&id=stuck')).toMatchObject({
    task: { undoCause: { message: 'declined' }, skipped: { kind: 'undo', steps: [{ name: 'reserve' }] } },
  });
});

test('the overview counts the tasks of groups, and dates the oldest that is not paused', async () => {
  const jobs = open('jobs/');
  await jobs.pause({ group: 'paused' });
  for (const options of [{ group: 'paused' }, { group: 'z' }, { group: 'z', priority: 1 }, { group: 'a' }]) {
    await Promise.all(Array.from({ length: 70 }, () => jobs.start('x', options)));
    await http.cluster.advance(10_000);
  }
  const { ready, oldestReadyAgeMs = 0, truncated } = (await summaryOf('jobs/')) ?? {};
  expect([ready, Math.round(oldestReadyAgeMs / 10_000), truncated]).toEqual([280, 3, []]);
});
