// Which keep-alives wait, for clients with timers and for programs that renew their leases in turn.

import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.js';
import { PacedStream, RenewalPacer } from '../../../src/gateway/etcd/lease/renewal-pacer.js';
import { iterations } from '../../iterations.js';

/** One node, on which a renewal takes a millisecond. Other clients keep it busy unless `isBusy` is cleared. */
class Node {
  nowMs = 1_000;
  isBusy = true;
  private readonly pacer = new RenewalPacer({ nowMs: () => this.nowMs, wallMs: () => this.nowMs });

  /** Returns the wait. */
  renew(stream: PacedStream, ttlMs: number, id = 1): number {
    for (let left = this.isBusy ? 8 : 0; left > 0; left--) this.pacer.onKeepAlive(new PacedStream(undefined), 1);
    const waitMs = this.pacer.onKeepAlive(stream, id);
    this.nowMs += waitMs + 1;
    this.pacer.onRenewed(stream, id, ttlMs);
    return waitMs;
  }

  /** The waits of a stream whose keep-alives arrive at these intervals. */
  waitsAt(ttlMs: number, intervalsMs: readonly number[]): number[] {
    const stream = new PacedStream(undefined);
    let arrivalMs = this.nowMs;
    return [0, ...intervalsMs].map((intervalMs) => {
      this.nowMs = arrivalMs += intervalMs;
      return this.renew(stream, ttlMs);
    });
  }
}

test.each([
  ['a timer waits, except for its first', 15_000, [5_500, 5_000, 5_510], [0, 100, 100, 90]],
  ['a short lease waits at most 2% of its remaining time', 5_000, [2_000], [0, 50]],
  ['a lease that has used almost half of its TTL does not wait', 3_000, [1_500], [0, 0]],
  ['a late one does not wait', 15_000, [6_000, 5_500], [0, 0, 100]],
  ['a client that is off the ticks of the timer does not wait', 15_000, [5_100, 5_250], [0, 0, 0]],
  ['a client that was once early never waits', 15_000, [4_500, 5_500, 5_500], [0, 0, 0, 0]],
  [
    'a timer waits again after each pause',
    15_000,
    [5_300, 5_200, 5_500, 5_300, 5_200, 5_500],
    [0, 0, 0, 100, 0, 0, 100],
  ],
])('the keep-alive of %s', (_name, ttlMs, intervalsMs, waitsMs) => {
  expect(new Node().waitsAt(ttlMs, intervalsMs)).toEqual(waitsMs);
});

test('a keep-alive does not wait if no other is likely to join it', () => {
  const node = new Node();
  node.isBusy = false;
  expect(Math.max(...node.waitsAt(15_000, Array<number>(12).fill(5_500)))).toBe(0);
});

test('a keep-alive does not wait soon after a response on its connection', () => {
  const node = new Node();
  const connection = {};
  const stream = new PacedStream(connection);
  node.renew(stream, 15_000);
  node.nowMs = 6_200;
  node.renew(new PacedStream(connection), 15_000, 2);
  node.nowMs = 6_500;
  expect(node.renew(stream, 15_000)).toBe(0);
});

test('a loop over many connections is delayed by about one wait in each round, however its TTLs are graded', () => {
  const random = new Prng(1);
  let longestMs = 0;
  for (let run = 0; run < iterations(20_000, 300); run++) {
    const node = new Node();
    const leaseCount = random.pick([5, 40, 120]);
    // The rounds begin at the period of a timer, or a few waits below it.
    const periodMs = 500 * random.integer(4, 12) - random.pick([0, 0, 10, 100, 200, random.integer(0, 499)]);
    const gradeMs = random.pick([0, 0, 30, 150, 300, 1_500, -30]);
    const workMs = Math.min(random.pick([0, 0, 5, 400]), Math.floor(periodMs / leaseCount) - 1);
    const firstTtlMs = 3 * periodMs - random.pick([0, 500, 1_400]);
    const leases = Array.from({ length: leaseCount }, (_, at) => ({
      stream: new PacedStream(undefined),
      ttlMs: Math.max(2_000, 1_000 * Math.floor((firstTtlMs + at * gradeMs) / 1_000)),
    }));
    for (let round = 0; round < 12; round++) {
      let waitedMs = 0;
      for (const { stream, ttlMs } of leases) {
        waitedMs += node.renew(stream, ttlMs);
        node.nowMs += workMs;
      }
      node.nowMs += periodMs - leaseCount * (workMs + 1);
      longestMs = Math.max(longestMs, waitedMs);
    }
  }
  expect(longestMs).toBeGreaterThanOrEqual(100);
  expect(longestMs).toBeLessThanOrEqual(160);
});

test.each([6_000, 30_000, 300_000])(
  'the waits of a loop that a timer starts do not grow, with a TTL of %i ms',
  (ttlMs) => {
    const node = new Node();
    const streams = Array.from({ length: 120 }, () => new PacedStream(undefined));
    const roundWaitsMs = Array.from({ length: 100 }, (_, round) => {
      node.nowMs = 1_030 + (round * ttlMs) / 3;
      return streams.reduce((sum, stream) => sum + node.renew(stream, ttlMs), 0);
    });
    expect(Math.max(...roundWaitsMs)).toBeGreaterThan(0);
    expect(Math.max(...roundWaitsMs)).toBeLessThanOrEqual(600);
  },
);
