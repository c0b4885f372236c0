// The payment service opens an account for each new user, takes deposits, holds money for checkouts, and reports
// the revenue on a schedule.

import { Fatal, once, task } from 'kvorum/kit';
import { z } from 'zod';
import { Amount, Id, ttlMs, userEvents, welcomeCents } from './contracts.js';
import { holdMethods } from './holds.js';
import { callOutside } from './outside.js';
import { discardDeadBefore, keysBefore, scheduleCleanup, timeText } from './retention.js';

const Deposit = z.object({ id: Id, user: Id, cents: Amount });

export async function start(kv, supervise) {
  const balances = kv.collection('payment/balances/', z.int());
  const requests = once(kv, 'payment/requests/');

  const accounts = {
    async Registered({ data }, { tx, id }) {
      tx.increment(`payment/balances/${data.user}`, welcomeCents);
      await callOutside('welcome mail', id);
    },
  };
  supervise(userEvents(kv).follow('accounts', accounts, { ttlMs }));

  const reports = task(kv, 'payment/reporting/', { input: z.null() });
  // A real shop would pass something like `cron: '0 6 * * *', timeZone: 'Europe/Oslo'`.
  await reports.schedule('revenue', { everyMs: 5_000, input: null });
  async function report(_input, { tx, id }) {
    const cents = (await kv.get('payment/revenue'))?.json() ?? 0;
    tx.putStamped(`payment/reports/${timeText(kv.clock.wallMs())}-`, JSON.stringify({ id, cents }));
  }
  supervise(reports.work(report, { ttlMs }));

  async function removeBefore(timeMs) {
    await kv.delete(keysBefore('payment/reports/', timeMs));
    await discardDeadBefore(reports, timeMs);
  }
  supervise(await scheduleCleanup(kv, 'payment', removeBefore));

  async function readBalance(tx, user) {
    const entry = await balances.in(tx).get(user);
    // Not fatal: the follower may be behind the user service.
    if (entry === undefined) throw new Error(`${user} has no account yet`);
    return entry.value;
  }

  return {
    deposit(input) {
      const deposit = Deposit.parse(input);
      return requests(deposit.id, deposit, async (tx) => {
        balances.in(tx).put(deposit.user, (await readBalance(tx, deposit.user)) + deposit.cents);
      });
    },

    ...holdMethods(kv, 'payment/holds/', {
      async hold(tx, user, cents) {
        const balance = await readBalance(tx, user);
        if (balance < cents) throw new Fatal('insufficient funds');
        balances.in(tx).put(user, balance - cents);
      },
      confirm: (tx, _user, cents) => tx.increment('payment/revenue', cents),
      release: (tx, user, cents) => tx.increment(`payment/balances/${user}`, cents),
    }),
  };
}
