// The user service registers users, and sends a receipt for each completed order.

import { Fatal, once } from 'kvorum/kit';
import { z } from 'zod';
import { Id, orderEvents, ttlMs, userEvents } from './contracts.js';
import { callOutside } from './outside.js';
import { discardDeadBefore, keysBefore, scheduleCleanup } from './retention.js';

const User = z.object({ user: Id, country: z.string().length(2) });

export async function start(kv, supervise) {
  const users = kv.collection('user/users/', User);
  const events = userEvents(kv);
  const requests = once(kv, 'user/requests/');

  const receipts = {
    async Completed({ data }, { tx, id, attempt }) {
      tx.increment(`user/receipts/${data.order}`);
      tx.increment(`user/spent/${data.user}`, data.cents);
      // A simulated failure. The writes of a failed attempt are dropped, so the receipt counts once.
      if (attempt === 1 && data.order.endsWith('1')) throw new Error('the mail server is busy');
      await callOutside('receipt mail', id);
    },
  };
  supervise(orderEvents(kv).on('receipts', receipts, { parallel: 4, attempts: 20, backoffMs: 100, ttlMs }));

  async function removeBefore(timeMs) {
    await kv.delete(keysBefore('user/receipts/', timeMs));
    await discardDeadBefore(orderEvents(kv).tasks('receipts'), timeMs);
  }
  supervise(await scheduleCleanup(kv, 'user', removeBefore));

  return {
    register(input) {
      const data = User.parse(input);
      return requests(data.user, data, async (tx) => {
        users.in(tx).put(data.user, data);
        await events.in(tx).append(data.user, [{ type: 'Registered', data }], { expected: 0 });
      });
    },

    async get(input) {
      const entry = await users.get(Id.parse(input));
      if (entry === undefined) throw new Fatal('unknown user');
      return entry.value;
    },
  };
}
