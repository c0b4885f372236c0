// A worker of the previous release beside tasks that have a group or a priority.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { releases } from '../../upgrade/builds.js';
import { boom, never, setUp } from './fixture.js';
import { loadKitOf } from './model/previous-kit.js';

test('a worker of 0.9.0 neither runs nor loses such a task, although it moves them', async () => {
  const previous = await loadKitOf(releases['0.9.0']);
  await using f = await setUp({ backoffMs: 1_000 });
  const oldRuns: string[] = [];
  const old = previous.task(f.c.client({ name: 'old' }), 'jobs/', { input: z.string(), code: 1_000_000_000 });
  old.work((input) => oldRuns.push(input), { parallel: 4 }).on('error', (error) => f.errors.push(error));
  await f.c.advance(100);
  // It runs the timers and recovers the claims of a dead worker, because it is the oldest.
  f.open('dying').work((input) => (input === 'retried' ? boom() : never()), { parallel: 2 });
  await f.reach(await f.jobs.start('retried', { id: 'retried', group: 'a' }), 'delayed');
  await f.reach(await f.jobs.start('orphan', { id: 'orphan', group: 'a', key: 'o' }), 'running');
  f.c.pause('dying');
  await f.jobs.start('ready', { group: 'a' });
  await f.jobs.start('urgent', { priority: 1 });
  await f.jobs.start('keyed', { group: 'b', key: 'k' });
  await f.jobs.start('delayed', { group: 'b', at: f.kv.clock.wallMs() + 500 });
  await f.jobs.start('plain');
  await f.c.advance(10_000);
  expect([oldRuns, (await f.jobs.counts()).ready, (await f.jobs.counts({ group: 'a' })).ready]).toEqual([
    ['plain'],
    6,
    3,
  ]);
  await f.reach(await f.jobs.start('x', { id: 'shown', group: 'c' }), 'ready');
  expect((await f.jobs.handle('shown').status())?.blockedBy?.cause).toBe('code');
  await f.jobs.cancel({ group: 'c' });
  const newRuns: string[] = [];
  f.jobs.work((input, { code }) => newRuns.push(`${input} ${code}`));
  await f.c.waitFor(() => newRuns.length === 6);
  expect(newRuns.sort()).toEqual(
    ['delayed', 'keyed', 'orphan', 'ready', 'retried', 'urgent'].map((name) => `${name} 1`),
  );
  expect([oldRuns, f.errors.length]).toEqual([['plain'], 1]);
  // Its sweep deletes the records, but not the index of their group.
  await f.c.advance(100);
  await f.kv.delete({ prefix: 'jobs/t/' });
  expect([await f.jobs.purge({ group: 'a' }), await f.kv.count({ prefix: 'jobs/g/a\0' })]).toEqual([0, 0]);
});
