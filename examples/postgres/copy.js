// Keeps the table `users_copy` in step with the keys under `users/`, which another service owns.

import { kv, pool, report } from './common.js';

const prefix = 'users/';

/** From schema version 2, a collection's value has a header of four bytes, which a text column cannot hold. */
const withoutHeader = (text) => (text.startsWith('\0kv') ? text.slice(4) : text);

/** Saves whole revisions together with their position. Fails if another instance has moved the position. */
async function save(batches, previousRevision) {
  const sql = await pool.connect();
  sql.on('error', report);
  try {
    await sql.query('BEGIN');
    const moved = await sql.query(
      'UPDATE positions SET revision = $2 WHERE prefix = $1 AND revision IS NOT DISTINCT FROM $3',
      [prefix, batches.at(-1).position.revision, previousRevision],
    );
    if (moved.rowCount === 0) throw new Error('another instance has saved these changes');
    // A resync has all current keys, so any other row is stale.
    if (batches[0].kind === 'resync') await sql.query('DELETE FROM users_copy');
    for (const { keyText, entry } of batches.flatMap(({ events }) => events)) {
      const id = keyText.slice(prefix.length);
      await sql.query('DELETE FROM users_copy WHERE id = $1', [id]);
      if (entry !== undefined)
        await sql.query('INSERT INTO users_copy VALUES ($1, $2)', [id, withoutHeader(entry.text())]);
    }
    await sql.query('COMMIT');
    sql.off('error', report).release();
  } catch (error) {
    sql.release(true); // closes the connection, which rolls the transaction back
    throw error;
  }
}

async function follow() {
  await pool.query('INSERT INTO positions (prefix) VALUES ($1) ON CONFLICT DO NOTHING', [prefix]);
  let [{ revision }] = (await pool.query('SELECT revision FROM positions WHERE prefix = $1', [prefix])).rows;
  const start = revision === null ? { current: true } : { startAfter: Number(revision) };
  let batches = [];
  for await (const batch of kv.watch({ prefix, ...start })) {
    if (batch.kind === 'resync' && batch.isFirst) batches = [];
    batches.push(batch);
    if (batch.more) continue;
    await save(batches.splice(0), revision);
    revision = batch.position.revision;
  }
}

// The watch outlasts failures of nodes by itself. After an error of PostgreSQL, it resumes from the saved position.
for (;;) {
  await follow().catch(report);
  await kv.clock.sleep(1_000);
}
