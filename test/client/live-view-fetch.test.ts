// `fetch` of a live view finds every key that was created before the call, with few requests and bounded memory.

import { expect, test, vi } from 'vitest';
import { z } from 'zod';
import { testCluster } from '../../src/testing/index.js';

test('a key works at its first use although the view lags', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const apiKeys = kv.collection('keys/', z.string());
  await apiKeys.put('old', 'ada');
  await kv.put('other', '1');
  await using view = await apiKeys.live();
  const reads = vi.spyOn(kv, 'getMany');
  expect((await view.fetch('old'))?.value).toBe('ada');
  expect(reads).not.toHaveBeenCalled();
  expect(await view.fetch('new')).toBeUndefined();
  // A closed view is one that lags for ever.
  view.close();
  await apiKeys.put('new', 'grace');
  await kv.lock('keys/job');
  const lockId = (await kv.range({ prefix: 'keys/job/' }).all())[0].keyText.slice('keys/'.length);
  expect([view.get('new'), (await view.fetch('new'))?.value, await view.fetch(lockId)]).toEqual([
    undefined,
    'grace',
    undefined,
  ]);
  await using plain = await kv.live({ prefix: 'keys/' });
  expect(await plain.fetch('other')).toBeUndefined();
});

test('a miss does not use the response to a request that was sent before it', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const view = await kv.live({ prefix: 'keys/' });
  view.close();
  const slowResponse = Promise.withResolvers<undefined[]>();
  vi.spyOn(kv, 'getMany').mockReturnValueOnce(slowResponse.promise);
  const early = view.fetch('keys/a');
  await kv.put('keys/a', '1');
  const late = view.fetch('keys/a');
  slowResponse.resolve([undefined]);
  expect([await early, (await late)?.text()]).toEqual([undefined, '1']);
});

test('misses share requests, and those beyond the limit are refused', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await using view = await kv.live({ prefix: 'keys/' });
  const reads = vi.spyOn(kv, 'getMany');
  const misses = Array.from({ length: 10_000 }, (_, at) => view.fetch(`keys/${at < 9_400 ? 'same' : at}`));
  await expect(view.fetch('keys/more')).rejects.toMatchObject({ code: 'OVERLOADED' });
  await Promise.all(misses);
  expect(reads.mock.calls.map(([keys]) => keys.length)).toEqual([1, 500, 101]);
  expect(await view.fetch('keys/more')).toBeUndefined();
});

test('during an outage, a cached key is returned and each miss fails at its own timeout or abort', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await kv.put('keys/a', '1');
  await using view = await kv.live({ prefix: 'keys/' });
  cluster.crash('n1');
  const [startMs, controller] = [kv.clock.nowMs(), new AbortController()];
  const patient = view.fetch('keys/b', { signal: controller.signal });
  await expect(view.fetch('keys/c', { timeoutMs: 300 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  expect(kv.clock.nowMs() - startMs).toBeLessThan(400);
  controller.abort();
  await expect(patient).rejects.toMatchObject({ code: 'ABORTED' });
  expect((await view.fetch('keys/a'))?.text()).toBe('1');
});
