// Every public object shows its fields in `JSON.stringify` and `console.log`.

import { inspect } from 'node:util';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { testCluster } from '../../src/testing/index.js';

function expectShown(object: unknown, fields: Record<string, unknown>): void {
  expect(JSON.parse(JSON.stringify(object))).toMatchObject(fields);
  const printed = inspect(object, { breakLength: Infinity });
  for (const name of Object.keys(fields)) expect(printed).toContain(`${name}: `);
}

test('leases, locks, jobs and registrations', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  const lease = await kv.lease({ ttlMs: 60_000 });
  const leaseFields = {
    id: lease.id,
    ttlMs: 60_000,
    isAlive: true,
    remainingMs: expect.any(Number) as number,
  };
  expectShown(lease, leaseFields);
  const lock = await kv.lock('locks/a', { lease });
  expectShown(lock, { name: 'locks/a', key: lock.key, token: lock.token, isHeld: true, lease: leaseFields });
  await kv.lead('locks/b', (term) => expectShown(term, { name: 'locks/b', key: term.key, isHeld: true }));
  const queue = kv.queue('jobs');
  await queue.push('pack');
  const job = await queue.take();
  expectShown(queue, { name: 'jobs' });
  expectShown(job, { key: job.key, token: job.token, entry: { value: 'pack' }, lease: { isAlive: true } });
  const registration = await kv.keepAlive(() => undefined, { ttlMs: 5_000 });
  expectShown(registration, { lease: { ttlMs: 5_000 } });
  expectShown(cluster, { seed: 1, nodes: ['n1'], leader: 'n1' });
});

test('watches, their events, views, ranges and backups', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  const counts = kv.collection('counts/', z.number());
  await counts.put('a', 1);
  const [watch, typedWatch] = [kv.watch({ prefix: 'counts/' }), counts.watch()];
  await Promise.all([watch.started, typedWatch.started]);
  await counts.delete('a');
  const { revision } = await counts.put('b', 2);
  const { value: batch } = await watch.next();
  expectShown(batch.events[0], { kind: 'delete', key: 'counts/a', keyText: 'counts/a', revision: 2 });
  for (const each of [watch, typedWatch]) expectShown(each, { status: each.status, position: each.position });
  for (const view of [await kv.live({ prefix: 'counts/' }), await counts.live()]) {
    expectShown(view, { size: 1, revision, status: view.status });
  }
  for (const range of [kv.range({ prefix: 'counts/' }), counts.range()]) {
    await range.all();
    expectShown(range, { revision });
  }
  await using backup = await kv.backup();
  expectShown(backup, { header: { revision } });
});
