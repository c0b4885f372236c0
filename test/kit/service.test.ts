// Registration, health checks and discovery.

import { expect, test } from 'vitest';
import { service, type Discovery } from '../../src/kit/index.js';
import { listInstances } from '../../src/kit/service/layout.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';
import { backupOf } from './faults.js';
import { withNode } from './log-fixture.js';

watchUnhandled();

const addresses = (view: Discovery): string =>
  [...view]
    .map(({ address }) => address)
    .sort()
    .join();

test('discovery follows registrations, closes and deaths, and picks round-robin', () =>
  withNode(async (kv, cluster) => {
    const api = service<{ zone: string }>(kv, 'services/api/');
    const view = await api.discover();
    expect(view.pick()).toBeUndefined();
    const sizes: number[] = [];
    const reading = (async () => {
      for await (const instances of view.changes()) sizes.push(instances.length);
    })();
    const a = await api.register({ address: 'a', meta: { zone: 'north' } });
    await service(cluster.client({ name: 'b' }), 'services/api/').register({ address: 'b' }, { ttlMs: 1_000 });
    await service(kv, 'services/api/v2/').register({ address: 'nested' });
    await kv.put(`services/api/${'0'.repeat(32)}`, '{"address":"imported","ttlMs":1000}');
    await cluster.advance(100);
    expect([1, 2, 3, 4].map(() => view.pick()?.address).join('')).toMatch(/^(abab|baba)$/);
    expect(view.instances).toContainEqual({ id: a.id, address: 'a', meta: { zone: 'north' }, ttlMs: 10_000 });
    expect(await listInstances(kv, 'services/')).toHaveLength(3);

    cluster.pause('b');
    await cluster.waitFor(() => addresses(view) === 'a');
    await a.close();
    await cluster.waitFor(() => view.size === 0);
    cluster.resume('b');
    await cluster.waitFor(() => addresses(view) === 'b');
    await cluster.advance(1);
    view.close();
    await reading;
    expect(sizes).toEqual([0, 1, 2, 1, 0, 1]);
  }));

test('an instance is withdrawn while its check returns false, throws or hangs', () =>
  withNode(async (kv, cluster) => {
    const api = service(kv, 'api/');
    let check = (): boolean | Promise<boolean> => false;
    const registration = await api.register({ address: 'a' }, { healthy: () => check(), ttlMs: 1_500 });
    const view = await api.discover();
    expect([view.size, registration.isHealthy]).toEqual([0, false]);
    for (const failing of [() => false, () => Promise.reject(new Error('down')), () => new Promise<boolean>(() => 0)]) {
      check = () => true;
      await cluster.waitFor(() => view.size === 1, { timeoutMs: 1_500 });
      check = failing;
      await cluster.waitFor(() => view.size === 0, { timeoutMs: 1_500 });
    }
    await kv.revokeLease((await kv.leases())[0]?.id ?? 0);
    await expect(cluster.waitFor(() => view.size > 0, { timeoutMs: 2_000 })).rejects.toThrow('did not hold');
  }));

test('after a restore, live instances stay listed and dead ones go after their TTL', () =>
  withNode(async (kv, cluster) => {
    for (const name of ['live', 'dead']) {
      await service(cluster.client({ name }), 'api/').register({ address: name }, { ttlMs: 6_000 });
    }
    const view = await service(kv, 'api/').discover();
    const lists: string[] = [];
    void (async () => {
      for await (const instances of view.changes())
        lists.push(
          instances
            .map(({ address }) => address)
            .sort()
            .join(),
        );
    })();
    cluster.pause('live');
    cluster.pause('dead');
    await cluster.restore(await backupOf(kv));
    await cluster.advance(2_500);
    cluster.resume('live');
    await cluster.advance(8_000);
    expect(lists).toEqual(['dead,live', 'live']);
  }));

test('bad input is refused with its cause', () =>
  withNode(async (kv) => {
    const api = service(kv, 'api/');
    await expect(api.register({ address: '' })).rejects.toThrow('address must be');
    await expect(api.register({ address: 'a', port: 1 } as never)).rejects.toThrow('port is not an option');
    await expect(api.register({ address: 'a', meta: 1n })).rejects.toThrow('meta must be a JSON value');
    await expect(api.register({ address: 'a', meta: 'x'.repeat(65_536) })).rejects.toThrow('the limit is 65536');
    await expect(api.register({ address: 'a' }, { ttlMs: 5 })).rejects.toThrow('ttlMs must be');
    expect(await kv.leases()).toEqual([]);
  }));
