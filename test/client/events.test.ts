// The client's connection events, in virtual time.

import { expect, test } from 'vitest';
import type { ClientEvents, Kvorum } from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';

function record(kv: Kvorum): string[] {
  const seen: string[] = [];
  kv.on('connected', ({ id }) => seen.push(`connected ${id}`))
    .on('disconnected', ({ id, reason }) => seen.push(`disconnected ${id}${reason === '' ? '' : ', why'}`))
    .on('leader', (node) => seen.push(`leader ${node?.id ?? 'none'}`));
  return seen;
}

test('connects, disconnects and leader changes are reported in order', async () => {
  await using cluster = await testCluster({ nodes: 3 });
  const kv = cluster.client();
  const seen = record(kv);
  await kv.put('k', '1');
  const first = cluster.leader as string;
  await cluster.waitFor(() => seen.length === 4);
  expect(seen.slice().sort()).toEqual(['connected n1', 'connected n2', 'connected n3', `leader ${first}`]);
  expect(seen.indexOf(`leader ${first}`)).toBeGreaterThan(seen.indexOf(`connected ${first}`));

  seen.length = 0;
  cluster.kill(first);
  await kv.put('k', '2');
  const second = cluster.leader as string;
  expect(seen).toEqual([`disconnected ${first}, why`, 'leader none', `leader ${second}`]);

  seen.length = 0;
  cluster.restart(first);
  await cluster.waitFor(() => seen.length > 0);
  expect(seen).toEqual([`connected ${first}`]);

  seen.length = 0;
  await kv.close();
  await cluster.advance(1_000);
  expect(seen).toEqual([]);
});

test('listeners are called once each, until they are taken away', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const seen: string[] = [];
  const listener = ({ id, address }: ClientEvents['connected']): void => void seen.push(`${id} ${address}`);
  kv.on('connected', listener)
    .on('connected', listener)
    .off('leader', () => undefined);
  await kv.put('k', '1');
  expect(seen).toEqual([expect.stringMatching(/^n1 .+:\d+$/)]);
  kv.off('connected', listener);
  cluster.kill('n1');
  cluster.restart('n1');
  await kv.put('k', '2');
  expect(seen).toHaveLength(1);
  for (let i = 0; i < 100; i++) kv.on('leader', () => undefined);
  expect(() => kv.on('leader', () => undefined)).toThrow(/100 listeners already/);
});

test("a listener's exception becomes a warning, and a listener may close the client", async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const warnings: string[] = [];
  const onWarning = ({ name, message }: Error): void => void warnings.push(`${name}: ${message}`);
  process.on('warning', onWarning);
  try {
    const calls: Promise<unknown>[] = [];
    kv.on('connected', () => {
      throw new Error('thrown');
    });
    kv.on('connected', (() => Promise.reject(new Error('rejected'))) as () => void);
    kv.on('connected', () => {
      throw Object.create(null);
    });
    kv.on('connected', () => void calls.push(kv.put('from a listener', 'x'), kv.close()));
    await expect(kv.put('k', '1')).rejects.toMatchObject({ code: 'CLOSED' });
    await Promise.allSettled(calls);
    await new Promise((resolve) => setImmediate(resolve));
    expect(warnings.map((text) => text.split('\n')[0]).sort()).toEqual([
      'KvorumWarning: a listener for connected failed: Error: rejected',
      'KvorumWarning: a listener for connected failed: Error: thrown',
      'KvorumWarning: a listener for connected failed: something that cannot be printed',
    ]);
  } finally {
    process.off('warning', onWarning);
  }
});
