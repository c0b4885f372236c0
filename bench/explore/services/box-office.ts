// A box office that sells numbered seats. It claims a seat with a compare-and-swap, records the order in a
// transaction, and charges the card and mails the ticket in a task.

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import { task } from '../../../src/kit/index.js';
import { callPartner, selectBug, withRetries } from './support.js';
import type { Service, World } from './world.js';

const bugs = [
  {
    id: 'own-write-conflict',
    description: 'A retried conditional create finds its own first write and reports a conflict with another writer.',
    source: 'https://github.com/earth-mover/icechunk/issues/2099',
  },
  {
    id: 'dual-write',
    description: 'The state and its follow-up job are committed separately, so the job can be lost.',
    source: 'https://github.com/mohamedboukari/bunmail/issues/184',
  },
  {
    id: 'retry-credits-twice',
    description: 'Each delivery of a retried purchase credits the account again.',
    source: 'https://github.com/akash-network/console/pull/3449',
  },
  {
    id: 'fresh-idempotency-key',
    description: 'Each attempt of a payment has a new idempotency key, so the provider charges each of them.',
    source: 'https://github.com/square/square-mcp-server/issues/31',
  },
  {
    id: 'claim-never-expires',
    description: 'A job that is marked as taken stays taken after its worker has died, and is never done.',
    source: 'https://github.com/scttnlsn/monq/issues/33',
  },
  {
    id: 'stale-read',
    description: 'A read that any replica may serve returns a state older than one that the caller has seen.',
    source: 'https://github.com/kubernetes/kubernetes/pull/60478',
  },
  {
    id: 'error-as-not-found',
    description: 'A failure of the store is reported in the same way as a missing record.',
    source: 'https://github.com/TencentCloud/TencentDB-Agent-Memory/issues/1434',
  },
] as const;

type BugId = (typeof bugs)[number]['id'];

interface Order {
  readonly id: string;
  readonly seat: string;
  readonly customer: string;
}

interface BoxOffice {
  buy(order: Order): Promise<'sold' | 'taken'>;
  findSeat(orderId: string): Promise<string | undefined>;
}

const pointsPerOrder = 10;

/** A payment provider and a mailer. Both ignore a request whose idempotency key they have seen. */
class Partners {
  readonly charges = new Map<string, string>();
  readonly tickets = new Set<string>();
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  async charge(idempotencyKey: string, customer: string): Promise<void> {
    await callPartner(this.#world, `charge ${customer}`, () => this.charges.set(idempotencyKey, customer));
  }

  async mailTicket(orderId: string): Promise<void> {
    await callPartner(this.#world, `mail ticket ${orderId}`, () => this.tickets.add(orderId));
  }
}

function startBoxOffice(kv: Kvorum, partners: Partners, bug: BugId | undefined): BoxOffice {
  const input = z.object({ id: z.string(), seat: z.string(), customer: z.string() });
  const fulfilments = task(kv, 'fulfilments/', { input, attempts: 50, backoffMs: 100 });
  const worker = fulfilments.work(async (order) => {
    await partners.charge(bug === 'fresh-idempotency-key' ? crypto.randomUUID() : order.id, order.customer);
    if (bug === 'claim-never-expires' && !(await claimMailing(order))) return;
    await partners.mailTicket(order.id);
  });
  worker.on('error', () => {
    // The queue retries a failed attempt.
  });

  async function claimMailing(order: Order): Promise<boolean> {
    const key = `mailings/${order.id}`;
    const claim = await kv.txn({ compare: [{ key, exists: false }], success: [{ put: key, value: 'taken' }] });
    return claim.succeeded;
  }

  async function claimSeat(order: Order): Promise<boolean> {
    const key = `seats/${order.seat}`;
    const claim = await kv.txn({
      compare: [{ key, exists: false }],
      success: [{ put: key, value: order.id }],
      failure: [{ get: key }],
    });
    if (bug === 'own-write-conflict') return claim.succeeded;
    return claim.succeeded || claim.results[0]?.entry?.text() === order.id;
  }

  async function recordOrder(order: Order): Promise<void> {
    const isNew = await kv.transact(async (tx) => {
      if ((await tx.get(`orders/${order.id}`)) !== undefined) return false;
      tx.put(`orders/${order.id}`, JSON.stringify({ ...order, placedAt: Date.now() }));
      if (bug !== 'retry-credits-twice') tx.increment(`points/${order.customer}`, pointsPerOrder);
      if (bug !== 'dual-write') await fulfilments.in(tx).start(order, { id: order.id });
      return true;
    });
    if (bug === 'retry-credits-twice') await kv.increment(`points/${order.customer}`, pointsPerOrder);
    if (bug === 'dual-write' && isNew) await fulfilments.start(order, { id: order.id });
  }

  async function buy(order: Order): Promise<'sold' | 'taken'> {
    if (!(await claimSeat(order))) return 'taken';
    await recordOrder(order);
    return 'sold';
  }

  async function findSeat(orderId: string): Promise<string | undefined> {
    const options = bug === 'stale-read' ? ({ consistency: 'serializable', readFrom: 'nearest' } as const) : {};
    try {
      const entry = await kv.get(`orders/${orderId}`, { ...options, timeoutMs: 2_000 });
      return entry?.json<Order>().seat;
    } catch (error) {
      if (bug === 'error-as-not-found') return undefined;
      throw error;
    }
  }

  return {
    buy: (order) => withRetries(() => buy(order)),
    findSeat: (orderId) => withRetries(() => findSeat(orderId)),
  };
}

async function sellSeats(world: World, bug: BugId | undefined): Promise<void> {
  const partners = new Partners(world);
  const call = world.service('box-office', (kv) => startBoxOffice(kv, partners, bug));
  assert.equal(await call((app) => app.buy({ id: 'o1', seat: '7a', customer: 'ada' })), 'sold');
  assert.equal(await call((app) => app.buy({ id: 'o2', seat: '7a', customer: 'alan' })), 'taken');
  assert.equal(await call((app) => app.buy({ id: 'o3', seat: '7b', customer: 'grace' })), 'sold');
  await sleep(500);
  assert.equal(await call((app) => app.findSeat('o3')), '7b');
  assert.equal(await call((app) => app.findSeat('o1')), '7a');
  await world.settle();
  assert.deepEqual([...partners.charges.values()].sort(), ['ada', 'grace']);
  assert.deepEqual([...partners.tickets].sort(), ['o1', 'o3']);
  const points = await world.kv.range({ prefix: 'points/' }).all();
  assert.deepEqual(
    points.map((entry) => Number(entry.text())),
    [pointsPerOrder, pointsPerOrder],
  );
}

export const boxOffice: Service = {
  name: 'box-office',
  bugs,
  scenario: (bugId) => (world) => sellSeats(world, selectBug(bugs, bugId)),
};
