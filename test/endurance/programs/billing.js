// A service beside the shop whose saga has other steps in each release. billing.json says which release to run.

import { once } from 'node:events';
import { connect } from 'kvorum';
import { Fatal, task } from 'kvorum/kit';
import { z } from 'zod';
import { appendLine, readJson } from '../../../examples/shop/services/files.js';

const { token, release, deployment } = await readJson('billing.json');
const kv = await connect({ token, timeoutMs: 120_000 });
const input = z.object({ id: z.string(), failsOnce: z.boolean() });
const invoices = task(kv, 'billing/invoices/', { input, code: release, attempts: 50, backoffMs: 100 });

async function bill({ id, failsOnce }, { step, receive, code }) {
  const effects = `billing/effects/${id}/`;
  const stepWithEffect = (name, check) =>
    step(name, {
      async run({ tx }) {
        await check?.(tx);
        tx.increment(effects + name);
      },
    });
  if (code > 1) await stepWithEffect(`check-${code}`);
  await stepWithEffect('charge');
  await receive('payment', { timeoutMs: 86_400_000 });
  await stepWithEffect('mail', async (tx) => {
    if (failsOnce && (await tx.get(`${effects}repair`)) === undefined) throw new Fatal('the mail server is down');
  });
  return { code, release, deployment };
}

const worker = invoices.work(bill, { parallel: 4, ttlMs: 5_000 }).on('error', () => undefined);
appendLine('starts.log', 'billing');
await once(process, 'SIGTERM');
await worker.close({ graceMs: 5_000 });
await kv.close();
