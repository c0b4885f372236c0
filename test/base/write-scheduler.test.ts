// The order in which a write scheduler sends and refuses writes, and how its window follows the next stage.

import { describe, expect, test } from 'vitest';
import {
  leaseReserveCost,
  leaseShareCost,
  ScheduledWrite,
  WriteScheduler,
} from '../../src/base/scheduling/write-scheduler.js';
import { proposalWindow } from '../../src/server/api/proposals.js';

/** A write's name is `user/caller/anything`. It is in the lane for leases if that contains "lease". */
function writeOf(name: string, cost = 512) {
  const [user = '', caller] = name.split('/');
  return new ScheduledWrite(name, user, caller, cost, name.includes('lease'));
}

function setUp() {
  const scheduler = new WriteScheduler<string>(proposalWindow);
  const add = (name: string, count = 1, cost = 512) => {
    for (let i = 0; i < count; i++) scheduler.add(writeOf(name.replace('#', String(i)), cost));
  };
  /** Sends up to `count` writes, which stay in flight. */
  const start = (count = Infinity) => {
    const started = [];
    for (let next = scheduler.peek(); next !== undefined && started.length < count; next = scheduler.peek()) {
      scheduler.start(next);
      started.push(next);
    }
    return started;
  };
  /** Sends and completes writes one by one. */
  const serve = (count: number) =>
    Array.from({ length: count }).flatMap(() => start(1).map((write) => (scheduler.remove(write), write.item)));
  return { scheduler, add, start, serve };
}

const countOf = (names: string[], prefix: string) => names.filter((name) => name.startsWith(prefix)).length;

describe('turns', () => {
  test('callers get equal shares of the cost, and each keeps its order', () => {
    const { add, serve } = setUp();
    add('u/large/#', 100, 10_000);
    add('u/small/#', 1_000, 1_000);
    const served = serve(110);
    expect(served.filter((name) => name.includes('large'))).toEqual([...Array(10).keys()].map((i) => `u/large/${i}`));
  });

  test('a small write goes next at any point in a round of large ones', () => {
    const { add, serve } = setUp();
    add('u/#', 500, 100_000);
    for (let round = 0; round < 40; round++) {
      serve(10);
      add('u/quiet');
      expect(serve(1)).toEqual(['u/quiet']);
    }
  });

  test('a stream of new connections does not starve a large write', () => {
    const { add, serve } = setUp();
    add('u/large', 2, 51_200);
    // Two small callers are waiting at any time, and each gets 100 turns for one of the large caller.
    const served = Array.from({ length: 210 }).flatMap((_, i) => (add(`u/${i}`), serve(1)));
    expect(countOf(served, 'u/large')).toBe(2);
  });

  test.each(['u/', ''])(
    'a quiet caller does not pay for the large write of one that also has small ones (%s)',
    (user) => {
      const { add, serve } = setUp();
      for (let writer = 0; writer < 16; writer++) add(`${user}${writer}`, 40, 50_000);
      for (const cost of [512, 1_000_000, 512]) add(`${user}mixed`, 1, cost);
      expect(countOf(serve(20), `${user}mixed`)).toBe(2);
      add(`${user}quiet`);
      expect(serve(1)).toEqual([`${user}quiet`]);
    },
  );

  test('a user gains nothing by opening more connections', () => {
    const { add, serve } = setUp();
    add('many/#', 200);
    add('one/a', 200);
    expect(countOf(serve(100), 'one')).toBe(50);
  });
});

describe('grants and renewals', () => {
  test('pass a full window in their own order', () => {
    const { add, start } = setUp();
    add('u/a/put', 100, 100_000);
    expect(start()).toHaveLength(3);
    add('u/a/lease #', 2);
    expect(start().map(({ item }) => item)).toEqual(['u/a/lease 0', 'u/a/lease 1']);
  });

  test('cannot starve other writes', () => {
    const { add, start } = setUp();
    add('u/flood/lease', 5_000);
    add('u/quiet');
    expect(start().findIndex(({ item }) => item === 'u/quiet')).toBe(leaseShareCost / 512);
  });

  test('are not overtaken by a later put of their caller', () => {
    const { add, start, serve } = setUp();
    add('u/flood/lease', 5_000);
    start(leaseShareCost / 512);
    add('u/a/lease');
    add('u/a/put');
    expect(serve(2)).toEqual(['u/a/lease', 'u/a/put']);
  });
});

describe('a full queue', () => {
  function offer(scheduler: WriteScheduler<string>, name: string) {
    const refused: string[] = [];
    const refuse = (write: ScheduledWrite<string>) => (scheduler.remove(write), void refused.push(write.item));
    return scheduler.makeRoom(writeOf(name), () => refused.length > 0, refuse) ? refused : [name];
  }

  test("refuses the newest write of the largest user's largest caller", () => {
    const { scheduler, add } = setUp();
    add('big/a/#', 6);
    add('big/b/#', 8);
    add('small/c/#', 10);
    expect(offer(scheduler, 'big/b/new')).toEqual(['big/b/new']);
    expect(offer(scheduler, 'small/c/new')).toEqual(['big/b/7']);
    expect(offer(scheduler, 'big/d/new')).toEqual(['big/b/6']);
  });

  test('accepts renewals up to their reserve, and then refuses those of the largest caller', () => {
    const { scheduler, add } = setUp();
    add('u/a/put', 10);
    expect(offer(scheduler, 'u/a/lease')).toEqual([]);
    add('u/a/lease #', 4, leaseReserveCost / 4);
    expect(offer(scheduler, 'u/a/lease')).toEqual(['u/a/lease']);
    expect(offer(scheduler, 'u/b/lease')).toEqual(['u/a/lease 3']);
  });
});

describe('the window', () => {
  /** Saturates a stage with each of the conditions for 200 round trips and 3 s, and measures the last half of the last. */
  function saturate(...phases: { costPerMs: number; roundTripMs: number; pauseMs?: number }[]) {
    const { scheduler, add, start } = setUp();
    const inFlight: { write: ScheduledWrite<string>; sentMs: number; doneMs: number }[] = [];
    let [nowMs, freeAtMs, utilization, latencyMs] = [0, 0, 0, 0];
    add('u/a', 2_000, 20_000);
    for (const { costPerMs, roundTripMs, pauseMs = 0 } of phases) {
      const halfMs = 100 * roundTripMs + 1_500;
      [freeAtMs, utilization, latencyMs] = [freeAtMs + pauseMs, 0, 0];
      for (const endMs = nowMs + pauseMs + 2 * halfMs; nowMs < endMs;) {
        for (const write of start()) {
          freeAtMs = Math.max(freeAtMs, nowMs) + write.cost / costPerMs;
          inFlight.push({ write, sentMs: nowMs, doneMs: freeAtMs + roundTripMs });
        }
        scheduler.endBatch(nowMs);
        const { write, sentMs, doneMs } = inFlight.shift() ?? expect.unreachable();
        nowMs = Math.max(nowMs, doneMs);
        scheduler.recordCompletion(write, { nowMs: () => nowMs });
        scheduler.remove(write);
        add('u/a', 1, 20_000);
        if (nowMs < endMs - halfMs) continue;
        utilization += write.cost / costPerMs / halfMs;
        latencyMs = Math.max(latencyMs, nowMs - sentMs);
      }
    }
    return { utilization, latencyMs };
  }

  const [near, far] = [
    { costPerMs: 6_000, roundTripMs: 1 },
    { costPerMs: 6_000, roundTripMs: 200 },
  ];
  test.each([
    ['a slow link', [near], 60],
    ['a long round trip', [far], 500],
    ['a round trip that has grown', [near, far], 500],
    ['a link that has become slower', [{ ...near, costPerMs: 60_000 }, near], 60],
    ['a round trip that has shrunk', [far, near, near, near, near, near], 60],
    ['a stage that has paused', [near, { ...near, pauseMs: 3_000 }], 60],
  ])('keeps the throughput of %s with a short queue', (_name, phases, latencyMsMax) => {
    const { utilization, latencyMs } = saturate(...phases);
    expect(utilization).toBeGreaterThan(0.95);
    expect(latencyMs).toBeLessThan(latencyMsMax);
  });

  /** Sends a window of writes for each latency, and completes them together. Returns the number of writes. */
  function runRounds({ scheduler, start }: ReturnType<typeof setUp>, latenciesMs: readonly number[]): number {
    let [nowMs, count] = [0, 0];
    for (const latencyMs of latenciesMs) {
      const writes = start(100);
      scheduler.endBatch(nowMs);
      nowMs += latencyMs;
      for (const write of writes) {
        scheduler.recordCompletion(write, { nowMs: () => nowMs });
        scheduler.remove(write);
      }
      count += writes.length;
    }
    return count;
  }

  test.each([[[2, 300, 300]], [[300, 2, 300, 300, 300]], [[10, 150, 400, 250]]])(
    'grows with syncs of %j ms',
    (cycle) => {
      const world = setUp();
      world.add('u/a', 4_000, 100_000);
      const latenciesMs = Array.from({ length: 30 }, (_, i) => cycle[i % cycle.length] ?? 0);
      expect(runRounds(world, latenciesMs)).toBeGreaterThan(2_000);
    },
  );

  test.each([0, 1, 20])('a pause after %i rounds does not raise the time that a write needs', (rounds) => {
    const world = setUp();
    world.add('u/a', 4_000);
    runRounds(world, [...Array<number>(rounds).fill(5), 600_000]);
    expect(world.scheduler.timeNeededMs(10_000)).toBeLessThan(40);
  });
});
