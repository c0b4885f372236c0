// A seeded workload of orders under deployments, rollbacks, crashes, retries by an operator, wrong clocks and
// outages. A payment service counts charges by idempotency key, and no order may have two. For a long run, set
// KVORUM_KIT_SEEDS, and KVORUM_KIT_FIRST_SEED to repeat a seed.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { Prng } from '../../../src/base/prng.js';
import { KvorumError, type Kvorum } from '../../../src/client/index.js';
import { task, type Running, type Task, type TaskHandler } from '../../../src/kit/index.js';
import { testCluster, type TestCluster } from '../../../src/testing/index.js';
import { iterations } from '../../iterations.js';
import { kitSeeds } from '../faults.js';
import { skewed } from './fixture.js';

const Order = z.object({ id: z.string(), dueMs: z.number() });
type Order = z.infer<typeof Order>;

interface Release {
  readonly code: number;
  readonly version: number;
  /** The steps between `reserve` and `charge`, for a task with this code. */
  readonly checks: (code: number) => string[];
}

/** The second release inserts a step as the guide says, and the third without a new `code`. */
const releases: readonly Release[] = [
  { code: 1, version: 1, checks: () => [] },
  { code: 2, version: 2, checks: (code) => (code >= 2 ? ['fraud'] : []) },
  { code: 2, version: 2, checks: (code) => (code >= 2 ? ['audit', 'fraud'] : ['audit']) },
];

class Shop {
  /** For each order, the idempotency keys with which the payment service has charged it. */
  readonly charges = new Map<string, Set<string>>();
  readonly surprises: string[] = [];
  readonly #c: TestCluster;
  readonly #random: Prng;
  #processes = 0;
  isOver = false;

  constructor(c: TestCluster) {
    this.#c = c;
    this.#random = new Prng(c.seed);
  }

  open(kv: Kvorum, { code, version }: Pick<Release, 'code' | 'version'>): Task<Order> {
    const upgrade = version === 1 ? undefined : (old: unknown): unknown => old;
    return task(kv, 'orders/', { input: Order, code, version, upgrade, attempts: 2, backoffMs: 40 });
  }

  deploy(release: Release): { name: string; kv: Kvorum; worker: Running } {
    const name = `worker${this.#processes++}`;
    const kv = this.#c.client({ name, timeoutMs: 1_000 });
    const worker = this.open(skewed(this.#random.pick([0, 0, -2, 2]) * 86_400_000)(kv), release)
      .work(this.#handler(kv, release), { parallel: 4, ttlMs: 1_500 })
      .on('error', (error) => this.note(error.cause ?? error));
    return { name, kv, worker };
  }

  /** Replaces the worker again and again with one of any release. The new one starts first. */
  async keepDeploying(): Promise<void> {
    const clock = this.#c.client().clock;
    for (let old = this.deploy(this.#random.pick(releases)); !this.isOver;) {
      await clock.sleep(this.#random.integer(300, 2_000));
      const next = this.deploy(this.#random.pick(releases));
      const how = this.#random.pick(['graceful', 'hasty', 'client', 'crash']);
      if (how === 'crash') this.#c.pause(old.name);
      if (how === 'graceful' || how === 'hasty') await old.worker.close({ graceMs: how === 'hasty' ? 20 : 2_000 });
      if (how !== 'crash') await old.kv.close();
      old = next;
    }
  }

  async keepOrdering(): Promise<void> {
    const kv = this.#c.client({ timeoutMs: 1_000 });
    const queues = releases.map((release) => this.open(kv, release));
    for (let n = 0; !this.isOver; n++) {
      const order = { id: `o${n}`, dueMs: Math.floor(kv.clock.wallMs()) + this.#random.pick([0, 0, 2_500]) };
      const options = { id: order.id, at: order.dueMs, key: this.#random.pick([undefined, undefined, 'k']) };
      await this.#random.pick(queues).start(order, options).catch(this.note);
      await kv.clock.sleep(this.#random.integer(50, 500));
    }
  }

  async injectOutages(): Promise<void> {
    for (const count of [1, 2, 3]) {
      await this.#c.advance(this.#random.integer(1_500, 3_000));
      const first = this.#random.integer(0, 2);
      const victims = this.#c.nodes.filter((_, at) => (at + first) % 3 < count);
      for (const node of victims) this.#c.crash(node);
      await this.#c.advance(this.#random.integer(500, 4_000));
      for (const node of victims) this.#c.restart(node);
    }
    await this.#c.advance(2_000);
  }

  readonly note = (error: unknown): void => {
    const { message, name, stack } = error as Error;
    const isExpected = KvorumError.is(error)
      ? error.retryable || error.outcome !== 'none' || /lease|closed|newer worker/.test(message)
      : name === 'JournalMismatch' || /^(planned|no attempts are left)/.test(message);
    if (!isExpected) this.surprises.push(String(stack));
  };

  #handler(kv: Kvorum, { checks }: Release): TaskHandler<Order, unknown> {
    const call = async (): Promise<void> => {
      await kv.clock.sleep(this.#random.integer(0, 100));
      if (!this.isOver && this.#random.chance(0.3)) throw new Error('planned');
    };
    return async (order, { step, code }) => {
      if (kv.clock.wallMs() < order.dueMs - 500) this.surprises.push(`${order.id} ran early`);
      await step('reserve', {
        run: ({ tx }) => (tx.increment(`reserved/${order.id}`), call()),
        undo: ({ tx }) => tx.increment(`reserved/${order.id}`, -1),
      });
      for (const name of checks(code)) await step(name, { run: call });
      await step('charge', {
        run: ({ id, tx }) => {
          this.charges.set(order.id, (this.charges.get(order.id) ?? new Set<string>()).add(id));
          tx.increment(`charged/${order.id}`);
          return call();
        },
      });
      await step('receipt', { run: call });
    };
  }
}

test.each(kitSeeds(iterations(2, 1)))('every order is charged exactly once (seed %i)', async (seed) => {
  await using c = await testCluster({ nodes: 3, seed });
  const shop = new Shop(c);
  const kv = c.client({ name: 'operator', timeoutMs: 60_000 });
  const orders = shop.open(kv, { code: 1, version: 1 });
  let retries = 0;
  const retryAll = async (): Promise<void> => {
    retries += (await orders.retryDead({ steps: 'keep' })).changed;
    await kv.clock.sleep(400);
  };
  const operate = async (): Promise<void> => {
    while (!shop.isOver) await retryAll().catch(shop.note);
  };
  const loops = [shop.keepDeploying(), shop.keepDeploying(), shop.keepOrdering(), operate()];
  await shop.injectOutages();
  shop.isOver = true;
  await Promise.all(loops);

  for (const release of releases) shop.deploy(release);
  const left = async (): Promise<string[]> =>
    (await kv.range({ prefix: 'orders/', keysOnly: true }).all())
      .map(({ keyText }) => keyText)
      .filter((key) => !/^orders\/[txw]\//.test(key));
  for (let round = 0; round < 200 && (await left()).length > 0; round++) await retryAll();
  expect([await left(), shop.surprises]).toEqual([[], []]);

  const ids = (await orders.list('succeeded').all()).map(({ id }) => id);
  expect([ids.length, ids.length > 10, retries > 0]).toEqual([await kv.count({ prefix: 'orders/t/' }), true, true]);
  for (const id of ids) {
    const counters = (await kv.getMany([`reserved/${id}`, `charged/${id}`])).map((entry) => entry?.text());
    expect([id, counters, [...(shop.charges.get(id) ?? [])]]).toEqual([id, ['1', '1'], [expect.any(String)]]);
  }
  c.check();
});
