// Orders for one item, each a transaction on the same key: all at once from several clients, and one after another.
//
//   npm run bench:run -- orders [--orders 1000] [--clients 10] [--rounds 5]
//
// Exits with 1 if an order fails, the stock is wrong, or the median ratio of the two times is above 3.

import { parseArgs } from 'node:util';
import type { Kvorum } from '../src/client/index.js';
import { connectTo, cleanUpAll, startCluster } from '../test/e2e/processes.js';

const { values } = parseArgs({
  options: {
    orders: { type: 'string', default: '1000' },
    clients: { type: 'string', default: '10' },
    rounds: { type: 'string', default: '5' },
  },
});
const orders = Number(values.orders);
const ratioMax = 3;
let [orderCount, runCount] = [0, 0];

function order(kv: Kvorum): Promise<void> {
  const key = `orders/${++orderCount}`;
  return kv.transact(async (tx) => {
    runCount++;
    if ((await tx.get(key)) !== undefined) return;
    const left = Number((await tx.get('stock/book'))?.text());
    tx.put('stock/book', String(left - 1));
    tx.put(key, 'book');
  });
}

/** The time in which `sell` sells the whole stock. */
async function measureMs(kv: Kvorum, sell: () => Promise<unknown>): Promise<number> {
  await kv.put('stock/book', String(orders));
  runCount = 0;
  const startMs = performance.now();
  await sell();
  const elapsedMs = performance.now() - startMs;
  const left = (await kv.get('stock/book'))?.text();
  if (left !== '0') throw new Error(`the stock is ${left}, not 0`);
  return elapsedMs;
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
try {
  const { cluster, client } = await startCluster();
  const clients = await Promise.all(Array.from({ length: Number(values.clients) }, () => connectTo(cluster.endpoints)));
  const ratios: number[] = [];
  for (let round = 0; round < Number(values.rounds); round++) {
    const sequenceMs = await measureMs(client, async () => {
      for (let at = 0; at < orders; at++) await order(client);
    });
    const burstMs = await measureMs(client, () =>
      Promise.all(Array.from({ length: orders }, (_, at) => order(clients[at % clients.length] ?? client))),
    );
    ratios.push(burstMs / sequenceMs);
    const runs = (runCount / orders).toFixed(2);
    console.log(
      `in sequence ${sequenceMs.toFixed(0)} ms, at once ${burstMs.toFixed(0)} ms with ${runs} runs per order`,
    );
  }
  const median = ratios.sort((a, b) => a - b)[ratios.length >> 1] ?? NaN;
  console.log(`median ratio ${median.toFixed(2)} (target: at most ${ratioMax})`);
  if (!(median <= ratioMax)) process.exitCode = 1;
} finally {
  await cleanUpAll();
}
