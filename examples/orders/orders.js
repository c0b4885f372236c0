// Simulates a shop with 100 books and 150 customers twice: once with each order as separate steps, and once
// as a transaction. One service instance in twenty crashes mid-order, and the cluster leader crashes
// occasionally. Runs in virtual time without a server. The ordering code is in `ordering.js`.
//
//   node examples/orders/orders.js

import { testCluster } from 'kvorum/testing';
import { orderAtOnce, orderInSteps } from './ordering.js';

const books = 100;
const customers = 150;

async function sell(name, order) {
  const cluster = await testCluster({ seed: 1 });
  const kv = cluster.client();
  await kv.put('stock/book', String(books));
  let attempts = 0;

  /** Customers retry until they get a response. */
  async function serve(customer) {
    const endsHere = ++attempts % 20 === 0;
    try {
      await order(kv, customer, () => {
        if (endsHere) throw new Error('the process ended');
      });
    } catch {
      await serve(customer);
    }
  }

  for (let first = 0; first < customers; first += 5) {
    const group = Array.from({ length: 5 }, (_, i) => serve(first + i));
    if (first % 50 === 25) {
      const failed = await cluster.waitFor(() => cluster.leader);
      cluster.crash(failed);
      await Promise.all(group);
      cluster.restart(failed);
    }
    await Promise.all(group);
  }

  const left = Number((await kv.get('stock/book')).text());
  const orders = await kv.count({ prefix: 'orders/' });
  const difference = books - left - orders;
  const verdict = difference === 0 ? 'all of it adds up' : `${Math.abs(difference)} books are wrong`;
  console.log(`${name}: of ${books} books ${orders} were ordered, and ${left} are left: ${verdict}`);
  await cluster.close();
}

await sell('in steps', orderInSteps);
await sell('at once ', orderAtOnce);
