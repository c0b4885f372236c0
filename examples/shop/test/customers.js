// The load: customers and a supplier, who use only the services' HTTP methods. They record what they sent and
// what they were told in a ledger outside the store, for the audit.

import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Fatal } from 'kvorum/kit';
import { createRpcClient } from '../services/rpc.js';

const priceCents = { tea: 450, mug: 1_200, pot: 3_100 };
const countries = { u1: 'NO', u2: 'JP', u3: 'BR', remote: 'AQ', broke: 'DE' };
const regulars = ['u1', 'u2', 'u3'];
const openOrdersMax = 24;
const ordersMin = 10;

/** Four orders in ten are rejected, each at a different step of the saga. At least one more is approved. */
function orderNumber(number) {
  const sku = Object.keys(priceCents)[randomInt(3)];
  const order = { order: `${Date.now()}-${number}`, user: regulars[randomInt(3)], sku, count: randomInt(1, 3) };
  if (number % 10 === 1) return { ...order, sku: 'pot', count: 2 };
  if (number % 10 === 2) return { ...order, sku: 'pot', count: 3 };
  if (number % 10 === 3) return { ...order, count: 100_000 };
  if (number % 10 === 6) return { ...order, user: 'broke', sku: 'pot' };
  if (number % 10 === 9) return { ...order, user: 'remote' };
  return order;
}

export class Customers {
  ledger = { priceCents, delivered: {}, deposited: {}, orders: new Map() };
  #services = {};
  #requests = 0;

  /** Registers the users, and fills their accounts and the shelves. */
  async prepare(kv) {
    for (const name of ['user', 'order', 'inventory', 'payment']) {
      this.#services[name] = await createRpcClient(kv, name);
    }
    await Promise.all([
      ...Object.keys(priceCents).map((sku) => this.#deliver(sku, 20)),
      ...Object.entries(countries).map(async ([user, country]) => {
        await this.#call('user', 'register', { user, country });
        await this.#deposit(user, user === 'broke' ? 100 : 30_000);
      }),
    ]);
  }

  /** Places orders until `signal` aborts, and resolves when all of them have ended. */
  async shop(signal, orderIntervalMs = 200) {
    const open = new Set();
    for (let number = 1; !signal.aborted || number <= ordersMin; number++) {
      if (open.size >= openOrdersMax) await Promise.race(open);
      const visit = this.#visit(orderNumber(number), number % 4 === 0).then(() => open.delete(visit));
      open.add(visit);
      await sleep(orderIntervalMs);
    }
    await Promise.all(open);
  }

  async #visit(order, isNewcomer) {
    const record = { ...order, state: 'pending' };
    this.ledger.orders.set(order.order, record);
    await this.#call('order', 'place', order);
    while (record.state === 'pending') {
      await sleep(400);
      Object.assign(record, await this.#call('order', 'status', order.order));
    }
    if (isNewcomer) await this.#welcome(`guest-${order.order}`);
    // Replacing what was sold and spent keeps a long run going.
    if (record.state !== 'completed') return;
    await this.#deliver(order.sku, order.count);
    await this.#deposit(order.user, order.count * priceCents[order.sku]);
  }

  /** New users keep the payment service's follower busy. The deposit succeeds once it has opened their account. */
  async #welcome(user) {
    await this.#call('user', 'register', { user, country: 'NO' });
    await this.#deposit(user, 100);
  }

  #deliver(sku, count) {
    this.ledger.delivered[sku] = (this.ledger.delivered[sku] ?? 0) + count;
    const id = `r${++this.#requests}`;
    return this.#call('inventory', 'deliver', { id, sku, count, priceCents: priceCents[sku] });
  }

  #deposit(user, cents) {
    this.ledger.deposited[user] = (this.ledger.deposited[user] ?? 0) + cents;
    return this.#call('payment', 'deposit', { id: `r${++this.#requests}`, user, cents });
  }

  /** Retries until there is a response. That is safe because every write carries an id. */
  async #call(service, method, input) {
    for (;;) {
      try {
        return await this.#services[service](method, input);
      } catch (error) {
        if (error instanceof Fatal) throw error;
        await sleep(300);
      }
    }
  }
}
