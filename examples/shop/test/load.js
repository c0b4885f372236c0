// The command of the chaos run: it fills the shop, places orders, and leaves the customers' ledger for the check.

import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'kvorum';
import { options } from '../services/contracts.js';
import { countLines, writeJson } from '../services/files.js';
import { enableAccess } from './access.js';
import { Customers } from './customers.js';

const kv = await connect({ timeoutMs: 180_000 });
if (options.access) writeJson('tokens.json', await enableAccess(kv));
const customers = new Customers();
await customers.prepare(kv);
console.log(`the shop is open; KVORUM_ENDPOINTS=${process.env.KVORUM_ENDPOINTS}`);

const closing = new AbortController();
const shopping = customers.shop(closing.signal);
await sleep(Math.max(0, options.seconds - process.uptime()) * 1_000);
const restartCount = () => Math.min(...countLines('starts.log').values()) - 1;
while (restartCount() < options.restarts && process.uptime() < Number(process.env.KVORUM_CHAOS_SECONDS))
  await sleep(200);
console.log('the shop is closing: waiting for the open orders');
closing.abort();
await shopping;

// Receipts are sent after an order completes, so they are the last work to finish.
const orders = [...customers.ledger.orders.values()];
const completed = orders.filter(({ state }) => state === 'completed').length;
while ((await kv.count({ prefix: 'user/receipts/' })) < completed) await sleep(200);
writeJson('ledger.json', { ...customers.ledger, orders });
await kv.close();
