// A backup waits until the garbage collector has made up for the last one.

import { expect, test } from 'vitest';
import { readLocalBackup } from '../../../src/server/backup/local-stream.js';
import { testCluster } from '../../../src/testing/index.js';
import { nodeOf } from '../../access/world.js';

test("a client's backup outwaits its timeout, and a scheduled one waits too", async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  const { replica, services } = nodeOf(cluster, 'n1');
  for (let at = 0; at < 30; at++) await kv.put('k', new Uint8Array(1_000_000));
  await cluster.advance(11_000);
  const blocking = await kv.backup();
  await kv.compact((await kv.put('k', '')).revision);
  await cluster.waitFor(() => replica.space.plan.delaysBackups, { timeoutMs: 30_000 });
  const started: string[] = [];
  const remote = kv.backup({ timeoutMs: 1_000 }).then((backup) => (started.push('client'), backup.close()));
  const local = readLocalBackup(services.backups, new AbortController().signal);
  void local.next().then(() => started.push('scheduled'));
  await cluster.advance(5_000);
  expect(started).toEqual([]);
  blocking.close();
  await remote;
  await cluster.waitFor(async () => started.length === 2);
  expect(replica.space.stats.debtBytes).toBeLessThanOrEqual(16 * 1_048_576);
  await local.return();
});
