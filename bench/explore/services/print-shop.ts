// A shop that prints posters. It charges for an order, learns of the payment by webhook, and has a task print and post the
// order. It has no bugs: with three partners and about 200 requests, it shows what the search of a larger scenario costs.

import assert from 'node:assert/strict';
import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import { task } from '../../../src/kit/index.js';
import type { ExploreWorld } from '../../../src/testing/index.js';
import { closeOnSigterm, createApp, HttpError, send } from './web.js';
import type { Service } from './world.js';

const Customer = z.object({ name: z.string(), address: z.string() });
const NewOrder = z.object({ id: z.string(), customer: z.string(), poster: z.string() });
const Order = NewOrder.extend({ state: z.enum(['placed', 'paid', 'posted']), parcel: z.string().optional() });
const Payment = z.object({ order: z.string() });

interface Partners {
  readonly payments: { charge(order: string): Promise<void> };
  readonly printer: { print(order: string, poster: string): Promise<void> };
  readonly carrier: { post(order: string, address: string): Promise<string> };
}

function startShop(kv: Kvorum, { payments, printer, carrier }: Partners): FastifyInstance {
  const app = createApp();
  const customers = kv.collection('customers/', Customer);
  const orders = kv.collection('orders/', Order);
  const fulfilments = task(kv, 'fulfilments/', { input: z.string() });

  const worker = fulfilments.work(async (id, { tx }) => {
    const order = Order.parse((await orders.in(tx).get(id))?.value);
    const { address } = Customer.parse((await customers.get(order.customer))?.value);
    await printer.print(id, order.poster);
    orders.in(tx).put(id, { ...order, state: 'posted', parcel: await carrier.post(id, address) });
  });
  worker.on('error', (error) => app.log.warn(error));
  closeOnSigterm(app, worker, kv);

  app.post('/customers', async (request) => {
    const customer = Customer.parse(request.body);
    await customers.put(customer.name, customer);
    return {};
  });

  app.post('/orders', async (request) => {
    const order = NewOrder.parse(request.body);
    await kv.transact(async (tx) => {
      if ((await orders.in(tx).get(order.id)) !== undefined) return;
      if (Number((await tx.get(`stock/${order.poster}`))?.text()) < 1) throw new HttpError(409, 'sold out');
      tx.increment(`stock/${order.poster}`, -1);
      orders.in(tx).put(order.id, { ...order, state: 'placed' });
    });
    await payments.charge(order.id);
    return {};
  });

  app.post('/webhooks', async (request) => {
    const { order: id } = Payment.parse(request.body);
    await kv.transact(async (tx) => {
      const order = (await orders.in(tx).get(id))?.value;
      if (order?.state !== 'placed') return;
      orders.in(tx).put(id, { ...order, state: 'paid' });
      tx.increment('revenue', 20);
      await fulfilments.in(tx).start(id, { id });
    });
    return {};
  });
  return app;
}

async function sellPosters(world: ExploreWorld): Promise<void> {
  const [charged, printed, posted] = [new Set<string>(), new Set<string>(), new Set<string>()];
  const post = async (url: string, body: object) => (await send(call, { method: 'POST', url, body })).status;
  const charge = (order: string): void => {
    if (!charged.has(order)) void post('/webhooks', { order });
    charged.add(order);
  };
  const partners: Partners = {
    payments: world.partner('payments', { charge }),
    printer: world.partner('printer', { print: (order: string) => void printed.add(order) }),
    carrier: world.partner('carrier', { post: (order: string) => (posted.add(order), `parcel of ${order}`) }),
  };
  const names = ['ada', 'bob', 'cyd', 'dan', 'eve', 'fay', 'gus', 'hal', 'ida', 'jon'];
  await world.kv.put('stock/owl', String(names.length));
  const call = world.service('print-shop', (kv) => startShop(kv, partners));

  for (const name of names) {
    await post('/customers', { name, address: `the house of ${name}` });
    assert.equal(await post('/orders', { id: `${name}-1`, customer: name, poster: 'owl' }), 200);
  }
  assert.equal(await post('/orders', { id: 'ada-2', customer: 'ada', poster: 'owl' }), 409);

  await world.settle();
  const orders = await world.kv.collection('orders/', Order).range().all();
  assert.deepEqual(
    orders.map(({ value }) => value.state),
    names.map(() => 'posted'),
  );
  assert.deepEqual([charged.size, printed.size, posted.size], [names.length, names.length, names.length]);
  assert.equal((await world.kv.get('revenue'))?.text(), String(20 * names.length));
}

export const printShop: Service = { name: 'print-shop', bugs: [], scenario: () => sellPosters };
