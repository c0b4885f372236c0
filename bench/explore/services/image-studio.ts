// A service on Fastify that renders images for credits. Users buy credits or redeem a coupon, the payment provider
// reports payments and subscriptions by webhook, and a task has another provider render each image.

import assert from 'node:assert/strict';
import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import type { Kvorum, TransactionScope } from '../../../src/client/index.js';
import { Fatal, once, task } from '../../../src/kit/index.js';
import type { ExploreWorld } from '../../../src/testing/index.js';
import { selectBug } from './support.js';
import { closeOnSigterm, createApp, HttpError, send } from './web.js';
import type { Service } from './world.js';

const bugs = [
  {
    id: 'top-up-charged-twice',
    description: 'A purchase is charged without an idempotency key, so a retry of the request charges again.',
    source: 'https://github.com/akash-network/console/pull/3449',
  },
  {
    id: 'webhook-not-deduplicated',
    description: 'Each delivery of a payment event adds the credits again.',
    source: 'https://github.com/wasp-lang/open-saas/issues/688',
  },
  {
    id: 'webhook-error-swallowed',
    description: 'A webhook responds with 200 after an error, so the provider does not deliver the event again.',
    source: 'https://github.com/managoat/fountain/issues/158',
  },
  {
    id: 'webhook-out-of-order',
    description: 'An older subscription event that arrives late overwrites the status from a newer one.',
    source: 'https://github.com/laravel/cashier-stripe/issues/1201',
  },
  {
    id: 'balance-lost-update',
    description: 'A top-up reads the balance and then writes the sum, which loses a concurrent change.',
    source: 'https://github.com/buggyblues/shadow/pull/157',
  },
  {
    id: 'coupon-over-limit',
    description: 'Two customers both pass the check of a coupon that has one use left.',
    source: 'https://github.com/saleor/saleor/issues/544',
  },
  {
    id: 'credits-overspent',
    description: 'Concurrent requests pass the check of the balance before either of them is deducted.',
    source: 'https://github.com/wasp-lang/open-saas/issues/727',
  },
  {
    id: 'job-lost-after-payment',
    description: 'A job is queued after its payment, so a failure in between keeps the money and delivers nothing.',
    source: 'https://github.com/aprin-labs/archimedes/pull/1498',
  },
  {
    id: 'job-before-commit',
    description: 'A job is queued before its record is committed, so the worker may not find the record.',
    source: 'https://github.com/nebari-dev/nebi/issues/312',
  },
  {
    id: 'job-stuck-processing',
    description: 'A job that was marked as processing is never taken up again after its worker has stopped.',
    source: 'https://github.com/jobrunr/jobrunr/issues/15',
  },
] as const;

type BugId = (typeof bugs)[number]['id'];

interface Charge {
  readonly user: string;
  readonly credits: number;
}

interface Partners {
  readonly payments: { charge(charge: Charge, idempotencyKey?: string): Promise<void> };
  readonly renderer: { render(prompt: string, signal: AbortSignal): Promise<string> };
}

const TopUp = z.object({ id: z.string(), user: z.string(), credits: z.int().positive() });
const Redemption = z.object({ user: z.string(), code: z.string() });
const Coupon = z.object({ credits: z.int(), usesMax: z.int(), uses: z.int() });
const Subscription = z.object({ status: z.enum(['incomplete', 'active', 'canceled']), created: z.int() });
const PaymentEvent = TopUp.extend({ type: z.literal('payment') });
const SubscriptionEvent = Subscription.extend({ type: z.literal('subscription'), user: z.string() });
const WebhookEvent = z.discriminatedUnion('type', [PaymentEvent, SubscriptionEvent]);
const Order = z.object({ id: z.string(), user: z.string(), prompt: z.string().min(1) });
const Image = Order.omit({ id: true }).extend({
  state: z.enum(['queued', 'processing', 'done']),
  url: z.string().optional(),
});

async function readBalance(reader: Kvorum | TransactionScope, user: string): Promise<number> {
  return Number((await reader.get(`balances/${user}`))?.text() ?? 0);
}

function addBilling(app: FastifyInstance, kv: Kvorum, { payments }: Partners, bug: BugId | undefined): void {
  const subscriptions = kv.collection('subscriptions/', Subscription);
  const handleOnce = once(kv, 'webhooks/');

  async function creditPayment({ id, user, credits }: z.infer<typeof PaymentEvent>): Promise<void> {
    if (bug === 'webhook-not-deduplicated') {
      await kv.increment(`balances/${user}`, credits);
      return;
    }
    await handleOnce(id, { user, credits }, async (tx) => {
      if (bug === 'balance-lost-update') tx.put(`balances/${user}`, String((await readBalance(kv, user)) + credits));
      else tx.increment(`balances/${user}`, credits);
    });
  }

  async function syncSubscription({ user, status, created }: z.infer<typeof SubscriptionEvent>): Promise<void> {
    if (bug === 'webhook-out-of-order') {
      await subscriptions.put(user, { status, created });
      return;
    }
    await subscriptions.update(user, (entry) =>
      entry !== undefined && entry.value.created >= created ? undefined : { status, created },
    );
  }

  app.post('/top-ups', async (request, reply) => {
    const { id, user, credits } = TopUp.parse(request.body);
    await payments.charge({ user, credits }, bug === 'top-up-charged-twice' ? undefined : `${user}/${id}`);
    await kv.put(`top-ups/${user}/${id}`, String(credits));
    return reply.code(202).send({ id });
  });

  app.post('/webhooks', async (request) => {
    const event = WebhookEvent.parse(request.body);
    try {
      await (event.type === 'payment' ? creditPayment(event) : syncSubscription(event));
    } catch (error) {
      if (bug !== 'webhook-error-swallowed') throw error;
      request.log.error(error);
    }
    return { received: true };
  });
}

function addCoupons(app: FastifyInstance, kv: Kvorum, bug: BugId | undefined): void {
  const coupons = kv.collection('coupons/', Coupon);

  app.post('/redemptions', async (request) => {
    const { user, code } = Redemption.parse(request.body);
    await kv.transact(async (tx) => {
      if ((await tx.get(`redemptions/${code}/${user}`)) !== undefined) return;
      const coupon = (await (bug === 'coupon-over-limit' ? coupons.get(code) : coupons.in(tx).get(code)))?.value;
      if (coupon === undefined) throw new HttpError(404, 'unknown coupon');
      if (coupon.uses >= coupon.usesMax) throw new HttpError(409, 'the coupon is used up');
      coupons.in(tx).put(code, { ...coupon, uses: coupon.uses + 1 });
      tx.put(`redemptions/${code}/${user}`, '');
      tx.increment(`balances/${user}`, coupon.credits);
    });
    return { code };
  });
}

function addImages(app: FastifyInstance, kv: Kvorum, { renderer }: Partners, bug: BugId | undefined): void {
  const images = kv.collection('images/', Image);
  const jobs = task(kv, 'jobs/', { input: z.string() });

  const worker = jobs.work(
    async (id, { tx, signal }) => {
      const image = (await images.get(id))?.value;
      if (image === undefined) throw new Fatal(`image ${id} does not exist`);
      if (bug === 'job-stuck-processing' && image.state !== 'queued') return;
      await images.update(id, (entry) =>
        entry?.value.state === 'queued' ? { ...entry.value, state: 'processing' } : undefined,
      );
      const url = await renderer.render(image.prompt, signal);
      images.in(tx).put(id, { ...image, state: 'done', url });
    },
    { parallel: 4 },
  );
  worker.on('error', (error) => app.log.warn(error));
  closeOnSigterm(app, worker, kv);

  app.post('/images', async (request, reply) => {
    const { id, user, prompt } = Order.parse(request.body);
    const isNew = await kv.transact(async (tx) => {
      if ((await images.in(tx).get(id)) !== undefined) return false;
      if ((await readBalance(bug === 'credits-overspent' ? kv : tx, user)) < 1) throw new HttpError(402, 'no credits');
      tx.increment(`balances/${user}`, -1);
      images.in(tx).put(id, { user, prompt, state: 'queued' });
      if (bug === 'job-before-commit') await jobs.start(id, { id });
      else if (bug !== 'job-lost-after-payment') await jobs.in(tx).start(id, { id });
      return true;
    });
    if (isNew && bug === 'job-lost-after-payment') await jobs.start(id, { id });
    return reply.code(202).send({ id });
  });
}

async function buyAndRender(world: ExploreWorld, bug: BugId | undefined): Promise<void> {
  const chargesByKey = new Map<string, Charge>();
  const partners: Partners = {
    payments: world.partner('payments', {
      charge: (charge: Charge, key: string = crypto.randomUUID()) => void chargesByKey.set(key, charge),
    }),
    renderer: world.partner('renderer', { render: (prompt: string) => `https://images.example/${prompt}` }),
  };
  await world.kv.collection('coupons/', Coupon).put('launch', { credits: 1, usesMax: 1, uses: 0 });
  const call = world.service('studio', (kv) => {
    const app = createApp();
    addBilling(app, kv, partners, bug);
    addCoupons(app, kv, bug);
    addImages(app, kv, partners, bug);
    return app;
  });
  const post = async (url: string, body: object) => (await send(call, { method: 'POST', url, body })).status;

  await post('/top-ups', { id: 't1', user: 'ada', credits: 1 });
  const [adaStatus, bobStatus] = await Promise.all([
    post('/redemptions', { user: 'ada', code: 'launch' }),
    post('/redemptions', { user: 'bob', code: 'launch' }),
    post('/webhooks', { type: 'payment', id: 'e1', user: 'ada', credits: 1 }),
  ]);
  assert.deepEqual([adaStatus, bobStatus].sort(), [200, 409]);
  await Promise.all([
    post('/webhooks', { type: 'subscription', user: 'bob', status: 'incomplete', created: 1 }),
    post('/webhooks', { type: 'subscription', user: 'bob', status: 'active', created: 2 }),
  ]);
  const orders = await Promise.all(
    ['cat', 'dog', 'owl'].map((prompt, index) => post('/images', { id: `i${index + 1}`, user: 'ada', prompt })),
  );

  await world.settle();
  const credits = adaStatus === 200 ? 2 : 1;
  const images = await world.kv.collection('images/', Image).range().all();
  assert.equal(chargesByKey.size, 1, 'the card is not charged exactly once');
  assert.equal(
    orders.filter((status) => status === 202).length,
    credits,
    'the accepted orders do not match the credits',
  );
  assert.equal(await readBalance(world.kv, 'ada'), 0);
  assert.deepEqual(
    images.map(({ value }) => value.state),
    Array.from({ length: credits }, () => 'done'),
  );
  assert.equal((await world.kv.collection('subscriptions/', Subscription).get('bob'))?.value.status, 'active');
}

export const imageStudio: Service = {
  name: 'image-studio',
  bugs,
  scenario: (bugId) => (world) => buyAndRender(world, selectBug(bugs, bugId)),
};
