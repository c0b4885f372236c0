// Checks the shop's books after the faults, and exits with 1 if they are wrong.

import { connect } from 'kvorum';

const kv = await connect(); // reads KVORUM_ENDPOINTS

/** Reads everything at one revision, because the service is still running. */
async function readBooks() {
  const { count: orders, revision } = await kv.countWithRevision({ prefix: 'orders/' });
  const shipments = await kv.count({ prefix: 'shipments/', revision });
  const numbers = await kv.getMany(['placed', 'backlog'], { revision });
  const [placed, backlog] = numbers.map((entry) => Number(entry?.text() ?? 0));
  const invoices = await kv.range({ prefix: 'invoices/', revision }).all();
  return { orders, shipments, placed, backlog, invoices };
}

// The service gets some time to ship the last orders, and more while it is still shipping.
let deadlineMs = performance.now() + 20_000;
let books = await readBooks();
while (books.shipments < books.orders && performance.now() < deadlineMs) {
  await kv.clock.sleep(500);
  const shippedBefore = books.shipments;
  books = await readBooks();
  if (books.shipments > shippedBefore) deadlineMs = Math.max(deadlineMs, performance.now() + 3_000);
}
await kv.close();

const { orders, shipments, placed, backlog, invoices } = books;
const problems = [];
if (orders !== placed) problems.push(`${placed} orders were placed, but ${orders} are stored`);
if (shipments !== orders) problems.push(`${orders - shipments} orders were never shipped`);
if (backlog !== orders - shipments) problems.push(`the backlog is ${backlog}, but should be ${orders - shipments}`);
for (const { keyText, version } of invoices) if (version > 1) problems.push(`${keyText} was issued ${version} times`);

console.log(`${orders} orders, ${shipments} shipments, ${invoices.length} invoices`);
for (const problem of problems) console.log(problem);
process.exitCode = problems.length === 0 ? 0 : 1;
