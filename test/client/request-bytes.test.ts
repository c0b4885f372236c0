// Small values of requests share blocks of memory. The application must never receive a view of such a block.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { toRequestBytes } from '../../src/client/calls/request-bytes.js';
import { log, task } from '../../src/kit/index.js';
import { testCluster } from '../../src/testing/index.js';

test('request bytes stay as they were written, at every size and across blocks', () => {
  const written = [];
  for (let length = 0; length < 4_400; length += 37) {
    for (const text of ['', 'é€😀', 'a'.repeat(length), '€'.repeat(length)])
      written.push({ bytes: toRequestBytes(text), expected: Buffer.from(text) });
    const given = new Uint8Array(length).fill(length);
    written.push({ bytes: toRequestBytes(given), expected: Buffer.from(given) });
    given.fill(0);
  }
  expect(written.filter(({ bytes, expected }) => !expected.equals(bytes))).toEqual([]);
});

test('the application receives no bytes that share memory with requests', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  const secret = 'the value of another request';
  const receivers = new Set<string>();
  const exposed: string[] = [];
  const receive = (where: string, bytes: Uint8Array) => {
    receivers.add(where);
    toRequestBytes(secret);
    if (Buffer.from(bytes.buffer).includes(secret)) exposed.push(where);
    return new TextDecoder().decode(bytes);
  };
  const codec = (where: string) => ({
    encode: (text: string) => text,
    decode: (bytes: Uint8Array) => receive(where, bytes),
  });
  const spec = (where: string) => ({ schema: z.string(), codec: codec(where) });

  // Middleware that wraps the client sees what the kit passes to it.
  const txn = kv.txn.bind(kv);
  kv.txn = (transaction, options) => {
    for (const step of transaction.success ?? [])
      if ('value' in step && step.value instanceof Uint8Array) receive('middleware', step.value);
    return txn(transaction, options);
  };
  await log(kv, 'json/', { Noted: z.string() }).append('a', [{ type: 'Noted', data: 'text' }], { expected: 0 });
  await kv.collection('notes/', z.string(), { codec: codec('collection') }).put('a', 'text');
  await kv.transact(async (tx) => {
    tx.put('pending', 'text');
    receive('pending write', (await tx.get('pending'))!.value);
  });
  const events = log(kv, 'events/', { Noted: spec('event') });
  await events.append('a', [{ type: 'Noted', data: 'text' }], { expected: 0 });
  const jobs = task(kv, 'jobs/', { input: spec('input'), output: spec('output') });
  jobs.work(async (_input, { step }) => {
    receive('step', await step('read', { run: () => new TextEncoder().encode('text') }));
    return 'text';
  });
  await (await jobs.start('text')).result();

  expect([...receivers].sort()).toEqual([
    'collection',
    'event',
    'input',
    'middleware',
    'output',
    'pending write',
    'step',
  ]);
  expect(exposed).toEqual([]);
});
