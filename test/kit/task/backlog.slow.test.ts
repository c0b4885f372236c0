// No call on one task reads more of a long backlog than of a short one, whatever states the task has been through.

import { expect, test } from 'vitest';
import type { Kvorum } from '../../../src/client/index.js';
import { Fatal, Retry, task, type Handle } from '../../../src/kit/index.js';
import { z } from 'zod';
import { TaskKeys } from '../../../src/kit/task/stored/layout.js';
import { iterations } from '../../iterations.js';
import { backupOf } from '../faults.js';
import { never, overriding, setUp, skewed, type Fixture } from './fixture.js';

const layout = new TaskKeys('jobs/');
const holders = ['requeued', 'orphan', 'retried', 'slept', 'signalled', 'parent', 'revived', 'dead', 'asleep'];
const ids = ['plain', 'due', 'parked', ...holders.flatMap((id) => [`behind ${id}`, id])];

/** Only queue entries are needed, because no worker claims them. */
async function addBacklog(f: Fixture, count: number, prefixOf: (at: number) => string): Promise<void> {
  for (let from = 0; from < count; from += 20) {
    const value = JSON.stringify({ id: 'other', queuedMs: Math.floor(f.kv.clock.wallMs()) });
    await f.kv.batch(Array.from({ length: 20 }, (_, at) => ({ putStamped: prefixOf(from + at), value })));
  }
}

/** The ways in which the keys of a queue get new revisions. A mirror copies them like an import. */
const rewrites = {
  restore: async (f: Fixture) => f.c.restore(await backupOf(f.kv)),
  async import({ kv }: Fixture) {
    const entries = await kv.range({ prefix: layout.prefix }).all();
    while (entries.length > 0) await kv.batch(entries.splice(0, 500).map(({ key, value }) => ({ put: key, value })));
  },
  async undo({ kv }: Fixture) {
    for (const prefix of [layout.locatorPrefix, layout.recordPrefix])
      await kv.undo((await kv.delete({ prefix })).revision);
  },
};

/** Takes tasks through every kind of move, so that each ends up in the middle of the backlog. */
async function prepare(f: Fixture, backlog: number): Promise<void> {
  const waiters = (): string => layout.orderingKeyWaitersPrefix('dead');
  const partition = (at: number): string => layout.partitionPrefix(at % 16);
  const parts = task(f.kv, 'parts/', { input: z.string() });
  const start = (id: string, key = id): Promise<Handle> => f.jobs.start(id, { id, key });
  f.open('dying').work(never);
  await f.reach(await start('orphan'), 'running');
  const worker = f.jobs.work(
    (id, { sleep, receive, children }) => {
      if (id === 'retried') throw new Retry({ afterMs: 5_000 });
      if (id === 'dead' || id === 'revived') throw new Fatal('failed');
      if (id === 'slept' || id === 'asleep') return sleep('nap', id === 'slept' ? 5_000 : 86_400_000);
      if (id === 'parent') return children('parts', parts, ['a']);
      return id === 'signalled' ? receive('go', { timeoutMs: 86_400_000 }) : never();
    },
    { parallel: 4 },
  );
  await f.jobs.start('due', { id: 'due', at: f.kv.clock.wallMs() + 5_000 });
  for (const id of holders) await start(id).then(() => start(`behind ${id}`, id));
  await f.c.advance(300);
  await addBacklog(f, backlog / 2, waiters);
  await f.kv.increment('jobs/k/dead', backlog);
  await f.reach(await start('parked', 'dead'), 'waiting');
  await f.jobs.pause();
  await addBacklog(f, backlog / 2, partition);
  await f.jobs.start('plain', { id: 'plain' });
  await f.jobs.handle('signalled').send('go');
  await f.jobs.handle('revived').retry();
  await f.jobs.handle('dead').discard();
  parts.work(() => 1).on('error', () => undefined);
  f.c.pause('dying');
  await f.c.advance(6_000);
  await worker.close({ graceMs: 0 });
  for (const prefixOf of [waiters, partition]) await addBacklog(f, backlog / 2, prefixOf);
}

/** For each call on each task, how many entries its ranges cover. */
async function measureCalls(
  backlog: number,
  rewrite?: (f: Fixture) => Promise<unknown>,
): Promise<Record<string, number>> {
  await using f = await setUp();
  await prepare(f, backlog);
  expect(await f.jobs.counts()).toMatchObject({ ready: backlog + 10, waiting: backlog + 9, delayed: 1 });
  await rewrite?.(f);
  const reads: Promise<unknown[]>[] = [];
  const spy = (kv: Kvorum): Kvorum =>
    overriding(kv, { range: (options) => (reads.push(kv.range(options).all()), kv.range(options)) });
  const jobs = f.open('operator', spy);
  const calls: Record<string, (handle: Handle) => Promise<unknown>> = {
    status: (handle) => handle.status(),
    inspect: (handle) => handle.inspect(),
    input: (handle) => handle.input(),
    send: async (handle) => handle.id === 'dead' || handle.send('note'),
    retry: (handle) => handle.retry(),
    reschedule: (handle) => handle.reschedule(0),
    'cancel and discard': (handle) => handle.cancel().then(() => handle.discard({ force: true })),
  };
  const costs: Record<string, number> = {};
  for (const [name, call] of Object.entries(calls)) {
    for (const id of ids) {
      await call(jobs.handle(id));
      costs[`${name}: ${id}`] = (await Promise.all(reads.splice(0))).flat().length;
    }
  }
  expect((await f.keys()).filter((key) => key.startsWith('loc/'))).toEqual(['loc/other']);
  return costs;
}

const [shortBacklog, longBacklog] = [iterations(3_000, 320), iterations(30_000, 3_200)];

test('each call on a task reads a few entries of any backlog', async () => {
  for (const backlog of [shortBacklog, longBacklog])
    expect(Object.entries(await measureCalls(backlog)).filter(([, count]) => count > 15)).toEqual([]);
});

test.each(Object.entries(rewrites))(
  'after %s, ten times the backlog adds only a few probes to a call',
  async (_, rewrite) => {
    const [short, long] = [await measureCalls(shortBacklog, rewrite), await measureCalls(longBacklog, rewrite)];
    expect(Object.entries(long).filter(([call, count]) => count > (short[call] ?? 0) + 30)).toEqual([]);
  },
);

test('every copied task is found although the clocks of its producers disagree', async () => {
  await using f = await setUp();
  const producers = [0, 3_600_000, -3_600_000].map((ms, at) => f.open(`p${at}`, skewed(ms)));
  const handles: Handle[] = [];
  for (let round = 0; round < 15; round++)
    for (const jobs of producers) handles.push(await jobs.start('x', { key: 'k' }));
  await rewrites.import(f);
  for (const handle of handles) expect(await handle.status()).toMatchObject({ state: 'ready' });
});

test('the locators that an earlier release leaves are deleted once their records are gone', async () => {
  await using f = await setUp();
  await f.jobs.start('x', { id: 'kept', at: f.kv.clock.wallMs() + 60_000 });
  for (const id of ['kept', 'gone']) await f.kv.put(layout.locatorPrefix + id, '');
  f.jobs.work(never);
  await f.c.advance(500);
  expect((await f.keys()).filter((key) => key.startsWith('loc/'))).toEqual(['loc/kept']);
});
