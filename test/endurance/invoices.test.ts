// The load of invoices must accept every order in which its messages and the end of a correct saga can arrive.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { Fatal, task } from '../../src/kit/index.js';
import { testCluster } from '../../src/testing/index.js';
import { Invoices } from './loads/invoices.js';

/** Runs one invoice through a rig that lets the saga get as far as it can after each attempt of a call. */
async function finishInvoice({ attemptCount, failsOnce, waitsForPayment = true }) {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  const queue = task(kv, 'billing/invoices/', { input: z.unknown() });
  const effects = 'billing/effects/invoice-1/';
  const worker = queue.work(async (_input, { step, receive }) => {
    await step('charge', { run: ({ tx }) => tx.increment(`${effects}charge`) });
    if (waitsForPayment) await receive('payment', { timeoutMs: 86_400_000 });
    await step('mail', {
      async run({ tx }) {
        if (failsOnce && (await tx.get(`${effects}repair`)) === undefined) throw new Fatal('the mail server is down');
        tx.increment(`${effects}mail`);
      },
    });
    return { code: 1, release: 1, deployment: 1 };
  });
  worker.on('error', () => undefined);
  const isSettled = async () => {
    const status = await queue.handle('invoice-1').status();
    return status.waitingFor !== undefined || ['succeeded', 'dead'].includes(status.state);
  };
  const rig = {
    async retry(call) {
      let result;
      for (let attempt = 0; attempt < attemptCount; attempt++) {
        result = await call();
        await cluster.waitFor(isSettled);
      }
      return result;
    },
  };
  await queue.start({ id: 'invoice-1', failsOnce }, { id: 'invoice-1' });
  await cluster.waitFor(isSettled);
  return await new Invoices(rig, kv).finish('invoice-1');
}

test.each([
  ['a retried saga succeeds before its reminder', { attemptCount: 1, failsOnce: true }],
  ['a saga succeeds before its payment is retried', { attemptCount: 2, failsOnce: false }],
  ['a saga becomes a dead letter before its payment is retried', { attemptCount: 2, failsOnce: true }],
])('the check passes if %s', async (_name, options) => {
  expect(await finishInvoice(options)).toEqual({ code: 1, release: 1, deployment: 1 });
});

test('the check fails if a saga succeeds without its payment', async () => {
  const finished = finishInvoice({ attemptCount: 1, failsOnce: false, waitsForPayment: false });
  await expect(finished).rejects.toThrow('takes no messages: it has succeeded');
});
