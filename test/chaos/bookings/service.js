// Handles five requests a second, one at a time. Each counts a visit, and every second one books a seat.

import { randomUUID } from 'node:crypto';
import { events, kv, report, tickets } from './shared.js';

function book(id) {
  return kv.transact(async (tx) => {
    tx.put(`bookings/${id}`, 'one seat');
    await events.in(tx).publish({ type: 'Booked', data: id });
    await tickets.in(tx).start(id);
  });
}

async function handleRequest(number) {
  await kv.increment('visits');
  if (number % 2 === 0) await book(randomUUID());
}

const worker = tickets.work(async (id, { tx }) => {
  tx.increment(`printed/${id}`);
});
worker.on('error', (error) => console.log(error.message));

for (let number = 1; ; number++) await Promise.all([handleRequest(number).catch(report), kv.clock.sleep(200)]);
