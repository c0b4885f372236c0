// No call on one task reads more of a long backlog than of a short one, whatever states the task has been through.

import { expect, test } from 'vitest';
import type { Kvorum } from '../../../src/client/index.js';
import { Fatal, Retry, task, type Handle } from '../../../src/kit/index.js';
import { z } from 'zod';
import { TaskKeys } from '../../../src/kit/task/layout.js';
import { iterations } from '../../iterations.js';
import { backupOf } from '../faults.js';
import { never, overriding, setUp, type Fixture } from './fixture.js';

const layout = new TaskKeys('jobs/');
const holders = ['requeued', 'orphan', 'retried', 'slept', 'signalled', 'parent', 'revived', 'dead', 'asleep'];
const ids = ['plain', 'due', 'parked', ...holders.flatMap((id) => [`behind ${id}`, id])];

/** Only queue entries are needed, because no worker claims them. */
async function addBacklog(f: Fixture, count: number, prefixOf: (at: number) => string): Promise<void> {
  for (let from = 0; from < count; from += 1_000) {
    const length = Math.min(1_000, count - from);
    await f.kv.batch(Array.from({ length }, (_, at) => ({ putStamped: prefixOf(at), value: '{"id":"other"}' })));
  }
}

/** Takes tasks through every kind of move, so that each ends up behind the backlog. */
async function prepare(f: Fixture, backlog: number): Promise<void> {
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
  await addBacklog(f, backlog, () => layout.orderingKeyWaitersPrefix('dead'));
  await f.kv.increment('jobs/k/dead', backlog);
  await f.reach(await start('parked', 'dead'), 'waiting');
  await f.jobs.pause();
  await addBacklog(f, backlog, (at) => layout.partitionPrefix(at % 16));
  await f.jobs.start('plain', { id: 'plain' });
  await f.jobs.handle('signalled').send('go');
  await f.jobs.handle('revived').retry();
  await f.jobs.handle('dead').discard();
  parts.work(() => 1).on('error', () => undefined);
  f.c.pause('dying');
  await f.c.advance(6_000);
  await worker.close({ graceMs: 0 });
}

/** For each call on each task, how many entries its ranges cover. */
async function measureCalls(backlog: number, isRestored: boolean): Promise<Record<string, number>> {
  await using f = await setUp();
  await prepare(f, backlog);
  expect(await f.jobs.counts()).toMatchObject({ ready: backlog + 10, waiting: backlog + 9, delayed: 1 });
  if (isRestored) await f.c.restore(await backupOf(f.kv));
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

test.each([false, true])(
  'each call on a task reads a few entries of any backlog (restored: %s)',
  async (isRestored) => {
    for (const backlog of [iterations(3_000, 300), iterations(30_000, 3_000)])
      expect(Object.entries(await measureCalls(backlog, isRestored)).filter(([, count]) => count > 15)).toEqual([]);
  },
);

test('the locators that an earlier release leaves are deleted once their records are gone', async () => {
  await using f = await setUp();
  await f.jobs.start('x', { id: 'kept', at: f.kv.clock.wallMs() + 60_000 });
  for (const id of ['kept', 'gone']) await f.kv.put(layout.locatorPrefix + id, '');
  f.jobs.work(never);
  await f.c.advance(500);
  expect((await f.keys()).filter((key) => key.startsWith('loc/'))).toEqual(['loc/kept']);
});
