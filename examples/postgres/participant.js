// PostgreSQL as a participant in a two-phase commit. The step's id names the prepared transaction and a row in
// `steps`, so each function may be repeated, and `prepare` may arrive after `rollBack`.

import { Fatal } from 'kvorum/kit';
import pg from 'pg';
import { pool } from './common.js';

const idBytesMax = 199;
const undefinedObject = '42704';

const readState = async (id) => (await pool.query('SELECT state FROM steps WHERE id = $1', [id])).rows[0]?.state;

/** The ids of the prepared transactions that begin with `prefix`. */
export async function preparedIds(prefix) {
  const sql = 'SELECT gid FROM pg_prepared_xacts WHERE database = current_database() AND starts_with(gid, $1)';
  return (await pool.query(sql, [prefix])).rows.map(({ gid }) => gid);
}

/** Runs `work(client)` in a transaction and prepares it, unless an earlier call has done so. */
export async function prepare(id, work) {
  if (Buffer.byteLength(id) > idBytesMax) throw new Fatal(`${id} exceeds ${idBytesMax} bytes: use a shorter task id`);
  if ((await preparedIds(id)).includes(id)) return;
  const state = await readState(id);
  if (state === 'applied') return;
  if (state === 'undone') throw new Fatal(`${id} was already rolled back`);

  const client = await pool.connect();
  // A lost connection also fails the query.
  client.on('error', () => undefined);
  try {
    await client.query('BEGIN');
    // The primary key refuses this if another call has got here since the checks above.
    await client.query("INSERT INTO steps VALUES ($1, 'applied')", [id]);
    await work(client);
    await client.query(`PREPARE TRANSACTION ${pg.escapeLiteral(id)}`);
  } finally {
    // Closing the connection rolls back a transaction that was not prepared.
    client.release(true);
  }
}

export async function commit(id) {
  await finish('COMMIT', id);
  if ((await readState(id)) !== 'applied') throw new Fatal(`${id} cannot be committed: it was rolled back`);
}

export async function rollBack(id) {
  await finish('ROLLBACK', id);
  // This row refuses a late `prepare`. If one is under way, the insert waits for it and fails; the retry rolls it back.
  await pool.query("INSERT INTO steps VALUES ($1, 'undone') ON CONFLICT DO NOTHING", [id]);
  if ((await readState(id)) !== 'undone') throw new Fatal(`${id} cannot be rolled back: it was committed`);
}

async function finish(verb, id) {
  await pool.query(`${verb} PREPARED ${pg.escapeLiteral(id)}`).catch((error) => {
    if (error.code !== undefinedObject) throw error;
  });
}
