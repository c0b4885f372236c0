// Finding and removing the tasks of one group, and the records of `once` by a prefix of their ids.

import { expect, test } from 'vitest';
import { Fatal, once, Postpone, type StartOptions, type TaskHandler } from '../../../src/kit/index.js';
import { TaskAdmin } from '../../../src/kit/task/admin/admin.js';
import {
  countRequests,
  deaf,
  Gate,
  intercepting,
  never,
  overriding,
  setUp,
  startAll,
  upTo,
  type Fixture,
} from './fixture.js';

const group = 'acme corp';

const handler: TaskHandler<string, unknown> = async (input, { step, receive, signal }) => {
  if (input === 'dead') throw new Fatal('no');
  if (input === 'postponed') throw new Postpone({ afterMs: 3_600_000 });
  if (input === 'running') await new Promise((resolve) => signal.addEventListener('abort', resolve));
  if (!input.includes('saga')) return;
  await step('book', { run: () => 1, undo: ({ tx }) => tx.increment('undone') });
  if (input === 'dead saga') throw new Fatal('no');
  await receive('never', { timeoutMs: 3_600_000 });
};

/** Gives two groups a task in every state. */
async function populate(f: Fixture): Promise<void> {
  await f.jobs.limit({ perGroup: { starts: 100, perMs: 60_000 } });
  f.jobs.work(handler, { parallel: 4 });
  for (const name of [group, 'acme']) {
    const start = (input: string, options?: StartOptions): ReturnType<typeof f.jobs.start> =>
      f.jobs.start(input, { id: `${name}/${input}`, group: name, ...options });
    await f.reach(await start('fine'), 'succeeded');
    await f.reach(await start('dead', { key: `${name}/k` }), 'dead');
    await f.reach(await start('dead saga'), 'dead');
    await f.reach(await start('waiter', { key: `${name}/k` }), 'waiting');
    await f.reach(await start('postponed'), 'delayed');
    await f.reach(await start('saga'), 'delayed');
    await f.jobs.handle(`${name}/saga`).send('unread');
    await f.reach(await start('running'), 'running');
    await f.jobs.limit({ running: 1 }, { group: name });
    await start('later', { at: f.kv.clock.wallMs() + 3_600_000 });
    await start('ready', { priority: 4 });
    await f.jobs.schedule(`${name}/nightly`, { cron: '0 0 1 1 *', input: 'fine', group: name });
  }
}

async function findMentions(f: Fixture, text: string): Promise<string[]> {
  const entries = await f.kv.range({ prefix: 'jobs/' }).all();
  return entries.filter((entry) => `${entry.keyText} ${entry.text()}`.includes(text)).map(({ keyText }) => keyText);
}

const populated = { ready: 1, delayed: 3, waiting: 1, running: 1, stuck: 0, dead: 2, ended: 1, workers: 1 };

test('list and counts show one group', async () => {
  await using f = await setUp();
  await populate(f);
  expect(await f.jobs.counts({ group })).toEqual(populated);
  for (const state of ['ready', 'delayed', 'waiting', 'running', 'dead', 'succeeded'] as const) {
    const all = (await f.jobs.list(state).all()).filter((status) => status.group === group);
    expect(await f.jobs.list(state, { group }).all()).toEqual(all.sort((a, b) => (a.id < b.id ? -1 : 1)));
  }
});

test('cancel ends the unfinished tasks of one group, and undoes its sagas', async () => {
  await using f = await setUp();
  await populate(f);
  expect(await f.jobs.cancel({ group })).toBe(6);
  await f.reach(f.jobs.handle(`${group}/saga`), 'cancelled');
  expect(await f.jobs.counts({ group })).toMatchObject({ ready: 0, delayed: 0, waiting: 0, running: 0, dead: 2 });
  expect([await f.jobs.counts({ group: 'acme' }), await f.text('undone')]).toEqual([populated, '3']);
});

test.each([false, true])('after a purge with force %s, no key names the group', async (force) => {
  await using f = await setUp();
  await populate(f);
  expect(await f.jobs.purge({ group, force })).toBe(9);
  expect(await findMentions(f, group)).toEqual([]);
  await f.c.advance(120_000 * Number(force) + 1_000);
  expect([await findMentions(f, group), await f.text('undone')]).toEqual([[], force ? '2' : '3']);
  expect((await f.jobs.counts({ group: 'acme' })).dead).toBe(2);
  expect((await f.jobs.schedules()).schedules).toMatchObject([{ group: 'acme' }]);
  await (await f.jobs.start('fine', { id: `${group}/dead`, key: `${group}/k`, group })).result();
});

test('a purge refuses to drop the undo of a saga that no worker runs', async () => {
  await using f = await setUp();
  const worker = f.jobs.work(handler);
  await f.reach(await f.jobs.start('saga', { id: 's', group }), 'delayed');
  await worker.close();
  await expect(f.jobs.purge({ group })).rejects.toThrow(/unfinished tasks \(1, such as "s"\).*force/);
  f.jobs.work(handler);
  expect([await f.jobs.purge({ group }), await f.text('undone')]).toEqual([1, '1']);
});

test('a purge removes a task that a handler of the group starts meanwhile', async () => {
  await using f = await setUp();
  const [handlerGate, purgeGate] = [new Gate(), new Gate()];
  f.jobs.work(async (_, { tx }) => {
    await handlerGate.pass();
    await f.jobs.in(tx).start('poll', { group, at: f.kv.clock.wallMs() + 3_600_000 });
  });
  const first = await f.jobs.start('poll', { group });
  await f.reach(first, 'running');
  const purged = f.open('operator', intercepting(/jobs\/cancel\//, purgeGate.hold)).purge({ group });
  await f.c.waitFor(() => purgeGate.isReached);
  handlerGate.open();
  await f.reach(first, 'succeeded');
  purgeGate.open();
  expect([await purged, await findMentions(f, group)]).toEqual([2, []]);
});

test('the last slice of a purge removes the tasks that were started behind its cursor', async () => {
  await using f = await setUp();
  const admin = new TaskAdmin(f.kv, 'jobs/');
  await startAll(
    f,
    upTo(60).map((at) => ['x', { id: `${100 + at}`, group }]),
  );
  const { next } = await admin.purge({ group }, { limit: 50 });
  await f.jobs.start('x', { id: '200', group });
  expect(await admin.purge({ group }, { limit: 50, after: next })).toEqual({ changed: 11, next: undefined });
  expect(await findMentions(f, group)).toEqual([]);
});

test('a purge fails, and keeps the pause, while the group keeps getting tasks', async () => {
  await using f = await setUp();
  await f.jobs.pause({ group });
  const operator = f.open('operator', (kv) =>
    overriding(kv, { txn: (transaction) => f.jobs.start('x', { group }).then(() => kv.txn(transaction)) }),
  );
  await expect(operator.purge({ group })).rejects.toThrow(/still gets new tasks/);
  expect((await f.jobs.limits({ group })).isPaused).toBe(true);
});

test('a forced purge aborts a handler whose worker learns of it only after the record is gone', async () => {
  await using f = await setUp();
  let isDeaf = false;
  const signals: AbortSignal[] = [];
  f.open(
    'worker',
    deaf(() => isDeaf),
  ).work((_, { signal }) => signals.push(signal) && never());
  await f.jobs.start('x', { group });
  await f.c.waitFor(() => signals.length === 1);
  isDeaf = true;
  await f.jobs.purge({ group, force: true });
  isDeaf = false;
  await f.c.advance(1_000);
  expect(signals[0].aborted).toBe(true);
});

test('a purge keeps the order of an ordering key that other groups share', async () => {
  await using f = await setUp();
  const order: string[] = [];
  await f.jobs.pause({ group });
  await startAll(
    f,
    [...'-a-b'].map((input) => [input, { key: 'k', group: input === '-' ? group : 'other' }]),
  );
  f.jobs.work((input) => order.push(input));
  await f.c.advance(1_000);
  expect([order.length, await f.jobs.purge({ group })]).toEqual([0, 2]);
  await f.c.waitFor(() => order.length === 2);
  expect(order).toEqual(['a', 'b']);
});

test.each<[string, (at: number) => StartOptions]>([
  ['plain tasks', () => ({})],
  ['a few ordering keys', (at) => ({ key: `${at % 4}` })],
  ['an ordering key each', (at) => ({ key: `${at}` })],
])('the requests for %s follow the pages of the group, and not the other groups', async (_, options) => {
  const measure = async (count: number, otherCount: number): Promise<number[]> => {
    await using f = await setUp();
    await f.jobs.pause();
    await startAll(
      f,
      upTo(otherCount).map((at) => ['x', { group: `${at}` }]),
    );
    await startAll(
      f,
      upTo(count).map((at) => ['x', { id: `${1e6 + at}`, group, ...options(at) }]),
    );
    const worker = f.jobs.work(never);
    await f.c.advance(1_000).then(() => worker.close());
    return [
      await countRequests(() => f.jobs.list('ready', { group }).all()),
      await countRequests(() => f.jobs.counts({ group })),
      await countRequests(async () => expect(await f.jobs.cancel({ group })).toBe(count)),
      await countRequests(async () => expect(await f.jobs.purge({ group })).toBe(count)),
    ];
  };
  const [small, amongMore, large] = [await measure(50, 50), await measure(50, 500), await measure(500, 50)];
  expect(amongMore).toEqual(small);
  expect(Math.max(...large)).toBeLessThanOrEqual(10 * 7);
});

test('the index of a group ends with its records, also when an id moves to another group', async () => {
  await using f = await setUp({ keepMs: 600_000 });
  const worker = f.jobs.work(handler);
  for (const id of 'ab') await (await f.jobs.start('fine', { id, group })).result();
  await (await f.jobs.start('fine', { priority: 1 })).result();
  await worker.close();
  await f.c.advance(610_000);
  await f.jobs.start('fine', { id: 'a', group: 'other' });
  f.jobs.work(handler);
  await f.c.advance(2_000);
  expect((await f.keys()).filter((key) => key.startsWith('g/'))).toEqual(['g/other\0a']);
});

test('a group that is missing or undefined never selects the whole queue', async () => {
  await using f = await setUp();
  const { jobs } = f;
  const unset = { group: undefined } as never;
  for (const call of [() => jobs.pause(unset), () => jobs.counts(unset), () => jobs.limit({}, unset)])
    await expect(call()).rejects.toThrow(/group is undefined .* whole queue/);
  for (const call of [() => jobs.cancel({} as never), () => jobs.purge(unset), () => jobs.purge(group as never)])
    await expect(call()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
});

test('once purges the records of a prefix of ids, in pages', async () => {
  await using f = await setUp();
  const request = once(f.kv, 'jobs/');
  await Promise.all([...upTo(300).map((at) => `acme/${at}`), 'acme2/1'].map((id) => request(id, 1, () => 'first')));
  await expect(request.purge('acme')).rejects.toThrow(/must end in a separator/);
  expect(await countRequests(async () => expect(await request.purge('acme/')).toBe(300))).toBeLessThanOrEqual(5);
  expect(await findMentions(f, 'acme/')).toEqual([]);
  expect([await request('acme/1', 2, () => 'new'), await request('acme2/1', 1, () => 'new')]).toEqual(['new', 'first']);
});

test('a purge that is repeated after an error removes the timers of its schedules, and no others', async () => {
  await using f = await setUp();
  for (const group of ['acme', 'globex']) await f.jobs.schedule(group, { cron: '0 1 * * *', input: '', group });
  const interrupted = f.open('interrupted', (kv) =>
    overriding(kv, { txn: (...args) => kv.txn(...args).then(() => Promise.reject(new Error('interrupted'))) }),
  );
  await expect(interrupted.purge({ group: 'acme' })).rejects.toThrow('interrupted');
  await f.jobs.purge({ group: 'acme' });
  expect(await f.keys()).toEqual(['cron/globex', expect.stringMatching(/^ct\/\w+globex$/)]);
});
