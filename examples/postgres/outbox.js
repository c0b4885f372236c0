// Moves the rows of the table `outbox` to the log `signups/`, once per row.

import { log, once } from 'kvorum/kit';
import { z } from 'zod';
import { kv, pool, report } from './common.js';

const Signup = z.object({ email: z.email().max(256) });
const Row = z.object({ type: z.literal('SignedUp'), data: Signup });
const signups = log(kv, 'signups/', { SignedUp: Signup });
const relayed = once(kv, 'received/outbox/', { keepMs: 86_400_000 });

/** Returns the number of rows that it handled. */
async function relay() {
  // There is no cursor: a transaction that commits late would put its row behind it.
  const { rows } = await pool.query('SELECT * FROM outbox WHERE error IS NULL ORDER BY sequence LIMIT 100');
  for (const row of rows) {
    const { data: event, error } = Row.safeParse(row);
    if (error) {
      await pool.query('UPDATE outbox SET error = $2 WHERE id = $1', [row.id, z.prettifyError(error)]);
      continue;
    }
    await relayed(row.id, null, (tx) => signups.in(tx).publish(event));
    await pool.query('DELETE FROM outbox WHERE id = $1', [row.id]);
  }
  return rows.length;
}

for (;;) {
  if (!(await relay().catch(report))) await kv.clock.sleep(200);
}
