// The connections of both examples.

import { connect } from 'kvorum';
import pg from 'pg';

if (!process.env.DATABASE_URL) {
  console.error('set DATABASE_URL, for example to postgres://user@127.0.0.1:5432/database');
  process.exit(1);
}

export const report = (error) => console.error(error.message);
export const kv = await connect();
// A prepared transaction keeps its locks until it is decided, so a statement must not wait for one without limit.
export const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, lock_timeout: 2_000 });
pool.on('error', report);
