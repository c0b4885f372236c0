// Writes that take longer to arrive than their shortest TTL.

import { expect, test, vi } from 'vitest';
import { KvorumError, type Kvorum, type PutStep, type Transaction } from '../../src/client/index.js';
import type { ClientEngine } from '../../src/client/engine/engine.js';
import { TtlKeys } from '../../src/client/leases/ttl-keys.js';
import { OutageRetrier, systemEnv } from '../../src/mirror/outages.js';
import { encodeRecord, type MirrorRecord } from '../../src/mirror/record.js';
import { MirrorTarget } from '../../src/mirror/target.js';

test.each([
  ['a slow link', [2_000, 2_000, 2_000], [1, 1, 3]],
  ['one outage', [8_000, 10], [1, 1]],
])('a client extends a TTL only as far as needed after %s', async (_name, attemptsMs, expectedSeconds) => {
  let nowMs = 0;
  const grantedMs: number[] = [];
  const engine = { nowMs: () => nowMs, readClocks: () => ({ nowMs }) } as unknown as ClientEngine;
  const keys = new TtlKeys(engine, {
    grant: (ttlMs) => Promise.resolve(grantedMs.push(ttlMs)),
    renew: () => Promise.resolve(),
    countKeys: () => Promise.resolve(undefined),
  });
  const write = { ttlsMs: [1_000], isTransaction: true, timeoutMs: 10_000, signal: undefined };
  await keys.write({ ...write, addErrorContext: (error) => error }, (leaseOf) => {
    const at = leaseOf(1_000) - 1;
    const attemptMs = attemptsMs[at] ?? expect.fail('too many attempts');
    nowMs += attemptMs;
    return attemptMs < (grantedMs[at] ?? 0)
      ? Promise.resolve()
      : Promise.reject(new KvorumError('LEASE_NOT_FOUND', ''));
  });
  expect(grantedMs.map((ms) => Math.round(ms / 1_000))).toEqual(expectedSeconds);
});

test('a write that arrives after its TTL and its timeout fails with an error that allows a retry', async () => {
  let nowMs = 0;
  const engine = { nowMs: () => nowMs, readClocks: () => ({ nowMs }) } as unknown as ClientEngine;
  const keys = new TtlKeys(engine, {
    grant: () => Promise.resolve(1),
    renew: () => Promise.resolve(),
    countKeys: () => Promise.resolve(undefined),
  });
  const write = { ttlsMs: [1_000], isTransaction: false, timeoutMs: 10_000, signal: undefined };
  const pausedWrite = keys.write({ ...write, addErrorContext: (error) => error }, () => {
    nowMs += 20_000;
    return Promise.reject(new KvorumError('LEASE_NOT_FOUND', ''));
  });
  await expect(pausedWrite).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'none', retryable: true });
});

test('a mirror gives a due key twice the time that its steps take, and keeps later deadlines', async () => {
  let nowMs = 0;
  const durationsMs = [5_000, 10, 10];
  const seconds: number[][] = [];
  const txn = ({ success = [] }: Transaction) => {
    seconds.push(success.slice(0, 2).map((step) => Math.round(((step as PutStep).ttlMs ?? 0) / 1_000)));
    nowMs += durationsMs.shift() ?? 0;
    return Promise.resolve({ succeeded: true, revision: 1 });
  };
  const env = { ...systemEnv, nowMs: () => nowMs };
  const target = new MirrorTarget(
    { txn } as unknown as Kvorum,
    new OutageRetrier(env),
    env,
    new AbortController().signal,
  );
  const writes = [0, 60_000].map((expiresAtMs) => ({
    put: Buffer.from(`k${expiresAtMs}`),
    value: Buffer.alloc(150_000),
    expiresAtMs,
  }));
  await target.write({ writes, record: {} as MirrorRecord });
  expect(target.stepBytesMax).toBeCloseTo(120_000, -4);
  while (durationsMs.length > 0) await target.write({ writes, record: {} as MirrorRecord });
  expect(seconds).toEqual([
    [6, 60],
    [10, 55],
    [1, 55],
  ]);
});

test('a mirror does not resend a step that arrived after its timeout', async () => {
  const record = {} as MirrorRecord;
  const entry = { value: encodeRecord(record), modRevision: 7 };
  const client = {
    txn: vi.fn().mockRejectedValueOnce(new KvorumError('TIMEOUT', '', { outcome: 'unknown' })),
    get: () => Promise.resolve(entry),
    getWithRevision: () => Promise.resolve({ entry, revision: 7 }),
  };
  const env = { ...systemEnv, sleep: () => Promise.resolve() };
  const target = new MirrorTarget(
    client as unknown as Kvorum,
    new OutageRetrier(env),
    env,
    new AbortController().signal,
  );
  await target.write({ writes: [], record });
  expect([client.txn.mock.calls.length, target.recordModRevision]).toEqual([1, 7]);
});
