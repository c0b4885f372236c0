// A worker that moves money from a wallet in kvorum to an account in PostgreSQL, by two-phase commit.

import { Fatal, task } from 'kvorum/kit';
import { z } from 'zod';
import { kv, report } from './common.js';
import { commit, prepare, preparedIds, rollBack } from './participant.js';

const sweepIntervalMs = 10_000;
const Name = z.string().regex(/^[\w-]{1,64}$/);
const Transfer = z.object({ wallet: Name, account: Name, cents: z.int().min(1) });
const transfers = task(kv, 'transfers/', { input: Transfer, attempts: 20, backoffMs: 100 });
const wallets = kv.collection('wallets/', z.int());

async function transfer({ wallet, account, cents }, { step }) {
  async function credit(client) {
    const sql = 'UPDATE accounts SET cents = cents + $2 WHERE name = $1';
    const { rowCount } = await client.query(sql, [account, cents]);
    if (rowCount === 0) throw new Fatal(`there is no account ${account}`);
  }
  await step('credit', {
    run: ({ id }) => prepare(id, credit),
    confirm: ({ id }) => commit(id),
    undo: ({ id }) => rollBack(id),
  });
  await step('debit', {
    async run({ tx }) {
      const balance = (await wallets.in(tx).get(wallet))?.value ?? 0;
      if (balance < cents) throw new Fatal(`the wallet ${wallet} has only ${balance} cents`);
      wallets.in(tx).put(wallet, balance - cents);
    },
    undo: ({ tx }) => tx.increment(`wallets/${wallet}`, cents),
  });
}

/** Rolls back the prepared transactions that no worker will finish. It never commits one. */
async function sweep() {
  for (const id of await preparedIds(transfers.prefix)) {
    // A step's id is the prefix, the task's id, and `#<round>.<index>.<name>`.
    const status = await transfers.handle(id.slice(transfers.prefix.length, id.lastIndexOf('#'))).status();
    const isOver = status === undefined || ['dead', 'cancelled', 'discarded'].includes(status.state);
    if (!isOver || status?.decision === 'confirm') continue;
    await rollBack(id);
    console.log(`rolled back the abandoned transaction ${JSON.stringify(id)}`);
  }
}

transfers.work(transfer, { parallel: 4, ttlMs: 2_000 }).on('error', report);
for (;;) {
  await sweep().catch(report);
  await kv.clock.sleep(sweepIntervalMs);
}
