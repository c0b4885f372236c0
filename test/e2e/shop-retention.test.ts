// Runs the services of examples/shop for 60 days of virtual time. They call each other directly instead of over HTTP.

import { expect, test, vi } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import type { Running } from '../../src/kit/index.js';
import { dayMs, textOf, withNode } from '../kit/log-fixture.js';

type Methods = Record<string, (input: unknown) => Promise<unknown>>;
type Start = (kv: Kvorum, supervise: (running: Running<unknown>) => void) => Promise<Methods>;

const services: Record<string, Methods> = {};
const call = async (service: string, method: string, input: unknown): Promise<unknown> =>
  (services[service]?.[method] ?? expect.unreachable())(input);

vi.mock('kvorum/kit', () => import('../../src/kit/index.js'));
vi.mock('../../examples/shop/services/outside.js', () => ({
  countCall: () => undefined,
  callOutside: () => undefined,
}));
vi.mock('../../examples/shop/services/rpc.js', () => ({
  createRpcClient: (_: Kvorum, service: string) => (method: string, input: unknown) => call(service, method, input),
}));

/** Each is placed every third day. Two complete. The others lack stock, money, an approval or a carrier. */
const orderKinds = [
  { user: 'ada', count: 1 },
  { user: 'ada', count: 2 },
  { user: 'ada', count: 100_000 },
  { user: 'broke', count: 9 },
  { user: 'ada', count: 60 },
  { user: 'remote', count: 1 },
];

test('the shop is no larger after 60 days than after 30, and refuses an order that it has forgotten', () =>
  withNode(async (kv, cluster) => {
    for (const name of ['user', 'inventory', 'payment', 'order']) {
      const { start } = (await import(`../../examples/shop/services/${name}.js`)) as { start: Start };
      services[name] = await start(cluster.client(), (running) => running.on('error', () => undefined));
    }
    for (const [user, country] of Object.entries({ ada: 'NO', broke: 'NO', remote: 'AQ' }))
      await call('user', 'register', { user, country });
    await cluster.waitFor(() => kv.get('payment/balances/remote'));
    const placed: object[] = [];
    const sizes: { keys: number; bytes: number }[] = [];
    for (let day = 1; day <= 60; day++) {
      await call('inventory', 'deliver', { id: `d${day}`, sku: 'tea', count: 100, priceCents: 100 });
      await call('payment', 'deposit', { id: `d${day}`, user: 'ada', cents: 10_000 });
      const orders = orderKinds
        .filter((_, at) => at % 3 === day % 3)
        .map((order, at) => ({
          ...order,
          sku: 'tea',
          order: `${Math.floor(kv.clock.wallMs())}-${at}`.padStart(15, '0'),
        }));
      placed.push(...orders);
      await Promise.all(orders.map((order) => call('order', 'place', order)));
      await cluster.skip(dayMs);
      if (day % 30 !== 0) continue;
      const entries = await kv.range({ prefix: '' }).all();
      sizes.push({
        keys: entries.length,
        bytes: entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0),
      });
    }
    for (const figure of ['keys', 'bytes'] as const)
      expect(sizes[1]?.[figure]).toBeLessThanOrEqual(1.05 * (sizes[0]?.[figure] ?? 0));
    const latest = (await call('order', 'latest', 'broke')) as object[];
    expect(latest.slice(0, 2)).toEqual([placed.at(-1), placed.at(-7)]);
    await expect(call('order', 'place', placed[0])).rejects.toThrow('has expired');
    await expect(call('order', 'place', { ...placed[0], order: 'o1' })).rejects.toThrow('must begin with');
    await expect(call('order', 'place', { ...placed[0], order: '9999999999999-1' })).rejects.toThrow('ahead');
    expect([await textOf(kv, 'payment/revenue'), await textOf(kv, 'user/spent/ada')]).toEqual(['6000', '6000']);
  }));
