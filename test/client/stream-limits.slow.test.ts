// One client with thousands of watches.

import { expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { platform } from '../../src/client/links/platform.js';
import { task } from '../../src/kit/index.js';
import { Streams } from '../../src/server/api/streams.js';
import { testCluster } from '../../src/testing/cluster/test-cluster.js';

async function startCluster() {
  const cluster = await testCluster({ nodes: 1 });
  const warn = vi.spyOn(platform, 'warn').mockReturnValue();
  onTestFinished(async () => {
    await cluster.close();
    vi.restoreAllMocks();
  });
  return { cluster, warn };
}

test('one client runs a task in each of 300 queues', async () => {
  const { cluster, warn } = await startCluster();
  const kv = cluster.client();
  const queues = Array.from({ length: 300 }, (_, at) => task(kv, `tenants/${at}/`, { input: z.number() }));
  let ranCount = 0;
  for (const queue of queues) queue.work(() => void ranCount++);
  await cluster.advance(1_000);
  await Promise.all(queues.map((queue) => queue.start(1)));
  await cluster.waitFor(() => ranCount === queues.length, { timeoutMs: 5_000 });
  expect(warn).not.toHaveBeenCalled();
});

test("watches beyond a node's limit cause one warning, and those within it keep working", async () => {
  const { cluster, warn } = await startCluster();
  const open = vi.spyOn(Streams.prototype, 'open');
  const kv = cluster.client();
  const first = kv.watch({ key: 'key' });
  await first.started;
  first.close();
  Object.assign(open.mock.calls[0]?.[0].limits ?? expect.fail(), { streamsMax: 100 });

  let receivedCount = 0;
  for (let count = 0; count < 400; count++) {
    const next = kv.watch({ key: 'key' })[Symbol.asyncIterator]().next();
    next.then(() => receivedCount++).catch(() => undefined);
  }
  await cluster.advance(5_000);
  const onDisconnected = vi.fn();
  kv.on('disconnected', onDisconnected);
  await cluster.advance(5_000);
  expect(onDisconnected).not.toHaveBeenCalled();
  expect(warn.mock.calls).toEqual([[expect.stringMatching(/waits for a free stream: .*100 .*connectionStreamsMax/)]]);
  await kv.put('key', '');
  await cluster.advance(100);
  expect(receivedCount).toBe(100);
});
