// The deadlines of the callers that share a read barrier.

import { expect, test } from 'vitest';
import type { Clock } from '../../../src/base/env.js';
import { SharedReadBarrier } from '../../../src/gateway/etcd/watch/shared-barrier.js';

/** How the waits that begin at 0, 1 and 6 seconds end, if a leader is elected at `electedAtMs`. */
async function outcomes(electedAtMs: number): Promise<string[]> {
  let nowMs = 0;
  let settleIfDue: (() => void) | undefined;
  const readIndex = (timeoutMs: number): Promise<void> =>
    new Promise((resolve, reject) => {
      const deadlineMs = nowMs + timeoutMs;
      settleIfDue = () => {
        if (nowMs >= electedAtMs) resolve();
        else if (nowMs >= deadlineMs) reject(new Error('timed out'));
      };
    });
  const barrier = new SharedReadBarrier({ nowMs: () => nowMs } as Clock, 7_000, readIndex);
  const ends: string[] = [];
  for (; nowMs <= 20_000; nowMs += 1_000) {
    if ([0, 1_000, 6_000].includes(nowMs))
      void barrier.wait().then(
        () => ends.push(`passed at ${nowMs}`),
        () => ends.push(`failed at ${nowMs}`),
      );
    settleIfDue?.();
    await new Promise((resolve) => setImmediate(resolve));
  }
  return ends;
}

test('without a leader, each caller fails one timeout after its arrival', async () => {
  expect(await outcomes(Infinity)).toEqual(['failed at 7000', 'failed at 8000', 'failed at 13000']);
});

test('a caller outlasts the timeout of an older one that shared its barrier', async () => {
  expect(await outcomes(9_000)).toEqual(['failed at 7000', 'failed at 8000', 'passed at 9000']);
});
