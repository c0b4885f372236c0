// The shop's customers, at a moderate rate. It turns access control on, places orders until close.json exists, and
// leaves the ledger for the shop's audit.

import { connect } from 'kvorum';
import { readJson, writeJson } from '../../../examples/shop/services/files.js';
import { enableAccess } from '../../../examples/shop/test/access.js';
import { Customers } from '../../../examples/shop/test/customers.js';

const orderIntervalMs = 4_000;
/** An order that takes this long fails the run at once, instead of at its end. */
const orderMsMax = 180_000;

const kv = await connect({ timeoutMs: 180_000 });
writeJson('tokens.json', await enableAccess(kv));
const customers = new Customers();
await customers.prepare(kv);
writeJson('open.json', true);

const closing = new AbortController();
void readJson('close.json').then(() => closing.abort());
let isShopping = true;
const shopping = customers.shop(closing.signal, orderIntervalMs).finally(() => (isShopping = false));
const pendingSinceMs = new Map();
while (isShopping) {
  for (const [id, { state }] of customers.ledger.orders) {
    if (state !== 'pending') pendingSinceMs.delete(id);
    else if (!pendingSinceMs.has(id)) pendingSinceMs.set(id, performance.now());
    else if (performance.now() - pendingSinceMs.get(id) > orderMsMax)
      throw new Error(`order ${id} has been pending for ${orderMsMax} ms`);
  }
  await kv.clock.sleep(1_000);
}
await shopping;

// Receipts are sent after an order completes, so they are the last work to finish.
const orders = [...customers.ledger.orders.values()];
const completed = orders.filter(({ state }) => state === 'completed').length;
while ((await kv.count({ prefix: 'user/receipts/' })) < completed) await kv.clock.sleep(200);
writeJson('ledger.json', { ...customers.ledger, orders });
await kv.close();
