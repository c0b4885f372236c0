// The order service accepts orders, and runs the checkout saga across the other three services.

import { Fatal, once, task } from 'kvorum/kit';
import { z } from 'zod';
import { Amount, approvalCents, Id, orderEvents, ttlMs } from './contracts.js';
import { removeOrdersBefore } from './old-orders.js';
import { callOutside } from './outside.js';
import { checkOrderId, retentionMs, scheduleCleanup } from './retention.js';
import { createRpcClient } from './rpc.js';

const Order = z.object({ order: Id, user: Id, sku: Id, count: Amount });
const Approval = z.object({ by: Id });
const approvalTimeoutMs = 10_000;

/** A step that holds an amount at another service until the saga is decided. */
const holdAt = (call, item, amount) => ({
  run: ({ id }) => call('hold', { id, item, amount }),
  confirm: ({ id }) => call('confirm', { id }),
  undo: ({ id }) => call('release', { id }),
});

/** Lists the order for the reviewer, and waits. Meanwhile the task takes no slot of a worker. */
async function awaitApproval({ step, receive }, order, cents) {
  const key = `order/approvals/${order}`;
  const withdraw = ({ tx }) => tx.delete(key);
  await step('request approval', { run: ({ tx }) => tx.put(key, String(cents)), undo: withdraw, confirm: withdraw });
  const approval = await receive('approval', { schema: Approval, timeoutMs: approvalTimeoutMs });
  if (approval === undefined) throw new Fatal('not approved in time');
  return approval.by;
}

export async function start(kv, supervise) {
  const [users, inventory, payment] = await Promise.all(
    ['user', 'inventory', 'payment'].map((name) => createRpcClient(kv, name)),
  );
  const orders = kv
    .collection('order/orders/', Order.extend({ paidCents: z.int().optional(), approvedBy: Id.optional() }))
    .indexed('order/orders-by/', { user: { key: ({ user }) => [user] } });
  const events = orderEvents(kv);
  const requests = once(kv, 'order/requests/');
  const checkouts = task(kv, 'order/checkouts/', { input: Order, attempts: 10, backoffMs: 100 });

  async function checkout(data, context) {
    const { step } = context;
    const { order, user, sku, count } = data;
    const { country } = await step('address', { run: () => users('get', user) });
    const cents = await step('reserve', holdAt(inventory, sku, count));
    await step('pay', holdAt(payment, user, cents));
    const approvedBy = cents >= approvalCents ? await awaitApproval(context, order, cents) : undefined;
    await step('ship', {
      async run({ id }) {
        await callOutside('carrier', id);
        if (country === 'AQ') throw new Fatal('no carrier for the address');
      },
      // Confirmations run in order, so the stock and the money have moved before this one.
      async confirm({ tx }) {
        await orders.in(tx).put(order, { ...data, paidCents: cents, ...(approvedBy && { approvedBy }) });
        const completed = { type: 'Completed', data: { order, user, cents } };
        await events.in(tx).append(order, [completed], { expected: 1 });
        await events.in(tx).finish(order, { expected: 2 });
      },
    });
  }
  supervise(checkouts.work(checkout, { parallel: 8, ttlMs }));

  await events.setRetention(retentionMs);
  const shop = { kv, orders, events, checkouts, participants: [inventory, payment] };
  supervise(await scheduleCleanup(kv, 'order', (timeMs, signal) => removeOrdersBefore(shop, timeMs, signal)));

  return {
    /** The order, its event and its checkout are one transaction. */
    place(input) {
      const data = Order.parse(input);
      return requests(data.order, data, async (tx) => {
        checkOrderId(data.order, kv.clock.wallMs());
        await orders.in(tx).put(data.order, data);
        await events.in(tx).append(data.order, [{ type: 'Placed', data }], { expected: 0 });
        await checkouts.in(tx).start(data, { id: data.order });
      });
    },

    /** A user's latest orders. The index sorts them by id, which begins with the time. */
    async latest(input) {
      const { entries } = await orders.page('user', { equals: [Id.parse(input)], reverse: true, limit: 10 });
      return entries.map(({ value }) => value);
    },

    async status(input) {
      const entry = await orders.get(Id.parse(input));
      if (entry === undefined) throw new Fatal('unknown order');
      if (entry.value.paidCents !== undefined) return { state: 'completed' };
      // A failed saga becomes a dead letter once all of its steps are undone.
      const saga = await checkouts.handle(entry.id).status();
      return saga?.state === 'dead' ? { state: 'rejected', reason: saga.error.message } : { state: 'pending' };
    },
  };
}
