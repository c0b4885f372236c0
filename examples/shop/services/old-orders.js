// Removes old orders with their holds and dead letters. Every step may be repeated, and the order's row goes last, so
// the next run completes what a crash has interrupted.

import { dayMs, keysBefore } from './retention.js';

const pageSize = 32;
const prefix = 'order/orders/';

export async function removeOrdersBefore(shop, timeMs, signal) {
  for (let after; ;) {
    const page = await shop.kv
      .range({ ...keysBefore(prefix, timeMs), after, limit: pageSize, keysOnly: true, signal })
      .all();
    await Promise.all(page.map(({ keyText }) => removeOrder(shop, keyText.slice(prefix.length))));
    if (page.length < pageSize) return;
    after = page.at(-1).key;
  }
}

async function removeOrder({ kv, orders, events, checkouts, participants }, order) {
  const checkout = checkouts.handle(order);
  const saga = await checkout.status();
  // The holds guard against repeated calls, so they stay while the saga is open and for a day after it.
  const isOver = saga === undefined || saga.state === 'discarded' || saga.endedMs < kv.clock.wallMs() - dayMs;
  if (!isOver || (saga?.state === 'dead' && !(await checkout.discard()))) return;
  await Promise.all(participants.map((call) => call('forget', { saga: checkouts.prefix + order })));
  await kv.transact(async (tx) => {
    const row = await orders.in(tx).get(order);
    if (row === undefined) return;
    await orders.in(tx).delete(order);
    // Until now, an operator could have retried a rejected order.
    if (row.value.paidCents === undefined) await events.in(tx).finish(order, { expected: 1 });
  });
}
