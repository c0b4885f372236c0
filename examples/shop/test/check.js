// The check of the chaos run: it prints the audit, and exits with code 1 if anything differs.

import { connect } from 'kvorum';
import { options } from '../services/contracts.js';
import { countLines, readJson } from '../services/files.js';
import { audit, auditCalls } from './audit.js';

const { orders, ...totals } = await readJson('ledger.json');
const ledger = { ...totals, orders: new Map(orders.map((record) => [record.order, record])) };
const kv = await connect({ timeoutMs: 60_000 });
const results = [...(await audit(kv, ledger)), auditCalls(countLines('calls.log'), options.chaos)];
await kv.close();

for (const { name, summary, errors } of results) {
  console.log(`${errors.length === 0 ? 'ok    ' : 'FAILED'} ${name}: ${summary}`);
  for (const error of errors) console.log(`         ${error}`);
}
process.exitCode = results.every(({ errors }) => errors.length === 0) ? 0 : 1;
