// Runs the shop's order service, with its checkout saga, against fake partners.

import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import type { Kvorum } from '../../../src/client/index.js';
import { Fatal } from '../../../src/kit/index.js';
import type { ExploreWorld } from '../../../src/testing/index.js';
import { isFullRun } from '../../iterations.js';
import { only, search } from './searches.js';

type Partner = (method: string, input: { readonly id: string }) => Promise<unknown>;

interface OrderService {
  place(order: object): Promise<unknown>;
  status(order: string): Promise<{ readonly state: string }>;
}

interface Running {
  on(name: 'error', listener: () => void): Running;
  close(options: { readonly graceMs: number }): Promise<void>;
}

const partners = vi.hoisted(() => new Map<string, Partner>());
vi.mock('kvorum/kit', () => import('../../../src/kit/index.js'));
vi.mock('../../../examples/shop/services/rpc.js', () => ({
  createRpcClient: (_kv: Kvorum, name: string) => partners.get(name),
}));
vi.mock('../../../examples/shop/services/outside.js', () => ({
  callOutside: (name: string, id: string) => partners.get(name)?.('ship', { id }),
}));

/** Keeps one row for each step, like the real participants. */
function addParticipant(world: ExploreWorld, name: string): Map<string, string> {
  const stateByStep = new Map<string, string>();
  const participant: Partner = async (method, { id }) => {
    if (method === 'forget') return undefined;
    const state = stateByStep.get(id);
    if (method === 'hold' && state === 'release') throw new Fatal('the hold was already released');
    if (method === 'confirm') expect(state).toMatch(/hold|confirm/);
    if (method === 'release') expect(state).not.toBe('confirm');
    if (method !== 'hold' || state === undefined) stateByStep.set(id, method);
    await sleep(20);
    return 100;
  };
  partners.set(name, world.partner(name, participant));
  return stateByStep;
}

/** The full form of this test makes it a whole search. */
const firstRuns = { ...only('crashBefore'), runs: 4 };

test.each([
  ['a crash', firstRuns, 'saga * begins step "address"'],
  ['a deployment', { ...only('deploy'), runs: 4 }, 'order: call inventory'],
  ['a lost response of a partner', { ...only('partnerNoResponse'), runs: 4 }, 'order: call inventory'],
])('after %s, the checkout either completes, or undoes all of its steps', async (_name, options, request) => {
  const modulePath = '../../../examples/shop/services/order.js';
  const { start } = (await import(modulePath)) as { start(kv: Kvorum, supervise: unknown): Promise<OrderService> };
  /** Shuts down in the order of the shop's main.js. */
  const startWithShutdown = (kv: Kvorum) => {
    const background: Running[] = [];
    const shutDown = () =>
      Promise.all(background.map((running) => running.close({ graceMs: 25_000 }))).then(() => kv.close());
    process.once('SIGTERM', () => void shutDown());
    return start(kv, (running: Running) => background.push(running.on('error', () => undefined)));
  };
  const { tried } = await search(
    async (world) => {
      const participants = [addParticipant(world, 'inventory'), addParticipant(world, 'payment')];
      const findUser: Partner = async (_method, user) => ({ country: String(user) === 'penguin' ? 'AQ' : 'NO' });
      partners.set('user', world.partner('user', findUser));
      const shipments = new Set<string>();
      const ship: Partner = async (_method, { id }) => void shipments.add(id);
      partners.set('carrier', world.partner('carrier', ship));
      const call = world.service('order', startWithShutdown);
      const orders = ['ada', 'penguin'].map((user) => ({ order: `${Date.now()}-${user}`, user, sku: 'tea', count: 1 }));
      for (const order of orders) await call((service) => service.place(order));
      await world.settle();
      const statuses = await Promise.all(orders.map(({ order }) => call((service) => service.status(order))));
      expect(statuses.map(({ state }) => state)).toEqual(['completed', 'rejected']);
      for (const rows of participants) expect([...rows.values()].sort()).toEqual(['confirm', 'release']);
      expect(shipments.size).toBe(2);
    },
    isFullRun && options === firstRuns ? {} : options,
  );

  expect(tried.map((kind) => kind.request).join()).toContain(request);
});
