// What a mirror learns about its link from the steps that fail.

import { expect, test } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import { TransferTime } from '../../src/mirror/transfer-time.js';

/** The shortest TTL of each attempt to send 500 kB. An attempt takes `durationMs`, and fails if it has an error. */
async function shortestTtlsMs(attempts: readonly { durationMs: number; error?: KvorumError }[]): Promise<number[]> {
  const transferTime = new TransferTime();
  const ttlsMs: number[] = [];
  let nowMs = 0;
  for (const { durationMs, error } of attempts) {
    const attempt = transferTime.measure(500_000, { nowMs: () => nowMs }, (ttlMs) => {
      ttlsMs.push(ttlMs);
      nowMs += durationMs;
      return error === undefined ? Promise.resolve() : Promise.reject(error);
    });
    expect(await attempt.catch((thrown: unknown) => thrown)).toBe(error);
  }
  return ttlsMs;
}

test('a step that is rejected at once does not make the link seem fast', async () => {
  const rejected = { durationMs: 1, error: new KvorumError('TOO_LARGE', 'too large') };
  expect(await shortestTtlsMs([rejected, rejected])).toEqual([10_000, 10_000]);
});

test('the shortest TTL doubles up to a minute while a step times out, and falls after a quick one', async () => {
  const late = { durationMs: 5_000, error: new KvorumError('TIMEOUT', 'no response', { outcome: 'unknown' }) };
  const quick = { durationMs: 10 };
  expect(await shortestTtlsMs([late, late, late, late, quick, quick])).toEqual([
    10_000, 20_000, 40_000, 60_000, 60_000, 1_000,
  ]);
});
