// The connections of the examples.

import { connect } from 'kvorum';
import pg from 'pg';

if (!process.env.DATABASE_URL) {
  console.error('set DATABASE_URL, for example to postgres://user@127.0.0.1:5432/database');
  process.exit(1);
}

export const report = (error) => console.error(error.message);
export const kv = await connect();
export const pool = new pg.Pool({
  connectionString: process.env.DATABASE_URL,
  // A prepared transaction keeps its locks until it is decided, so a statement must not wait for one without limit.
  lock_timeout: 2_000,
  // After a failover or a dropped NAT entry, a connection can stay open and never respond. The pool replaces one that
  // exceeds these limits.
  connectionTimeoutMillis: 5_000,
  query_timeout: 5_000,
  // The server does not notice either, and would keep the locks of the abandoned transaction.
  idle_in_transaction_session_timeout: 5_000,
});
pool.on('error', report);
