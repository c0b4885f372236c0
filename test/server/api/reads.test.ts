import { describe, expect, test } from 'vitest';
import type { StateMachine } from '../../../src/kv/state-machine.js';
import { Reads } from '../../../src/server/api/reads.js';
import { FreshnessClock } from '../../../src/server/replica/freshness-clock.js';
import type { CountRequest } from '../../../src/wire/clients/requests.js';
import { FakeCaller } from './websocket-world.js';
import { openAccess } from './open-access.js';

type Counted = (error: undefined, counted: { revision: number; count: number }) => void;

/** Reads over a state machine whose counts the test completes. */
function world() {
  const open: Counted[] = [];
  const deferred: (() => void)[] = [];
  const answered: { requestId: number; kind: string }[] = [];
  /** The responses to all callers go into one list. */
  const newCaller = (): FakeCaller => {
    const caller = new FakeCaller();
    caller.respond = ({ requestId, kind }) => void answered.push({ requestId, kind });
    return caller;
  };
  const timers: { dueMs: number; run: () => void }[] = [];
  const requested: number[] = [];
  const leaseRequests: number[] = [];
  const lease = { isHeld: false, readIndex: 1 };
  let now = 0;
  const stateMachine = {
    revision: 7,
    appliedIndex: 1,
    count: (_query: unknown, done: Counted) => open.push(done),
  } as unknown as StateMachine;
  const clock = { nowMs: () => now, wallMs: () => 0 };
  const freshness = new FreshnessClock(clock);
  const reads = new Reads({
    access: openAccess,
    stateMachine,
    clock,
    freshness,
    timers: {
      set: (delayMs, run) => timers.push({ dueMs: now + delayMs, run }),
      clear: () => undefined,
      defer: (run) => deferred.push(run),
      atTickEnd: (run) => deferred.push(run),
    },
    pendingReadsMax: 5_000,
    sliceMs: 2,
    firstRequestId: 0,
    requestReadIndex: (requestId, mayUseLease) => {
      requested.push(requestId);
      if (!mayUseLease) return;
      leaseRequests.push(requestId);
      reads.confirmReads([{ requestId, readIndex: lease.readIndex, isByLease: true }]);
    },
    holdsLeaderLease: () => lease.isHeld,
    scheduleFlush: () => undefined,
  });
  const settle = (): void => {
    for (let run = deferred.shift(); run !== undefined; run = deferred.shift()) run();
  };
  const advance = (ms: number): void => {
    now += ms;
  };
  const fireTimers = (): void => {
    const due = timers.filter(({ dueMs }) => dueMs <= now);
    for (const timer of due) timers.splice(timers.indexOf(timer), 1);
    for (const { run } of due) run();
  };
  const pass = (ms: number): void => {
    for (const endMs = now + ms; now < endMs;) {
      advance(Math.min(10, endMs - now));
      fireTimers();
    }
  };
  return { reads, freshness, newCaller, open, answered, requested, leaseRequests, lease, settle, advance, pass };
}

function byLease(requestId: number): CountRequest {
  return count(requestId, { consistency: { kind: 'leaderLease' } });
}

function linearizable(requestId: number, timeoutMs: number): CountRequest {
  return count(requestId, { consistency: { kind: 'linearizable' }, timeoutMs });
}

function count(requestId: number, change: Partial<CountRequest> = {}): CountRequest {
  const consistency = { kind: 'serializable' } as const;
  const range = { start: '', end: undefined, revision: 0, minRevision: 0 };
  return { kind: 'count', requestId, timeoutMs: 1_000, consistency, ...range, ...change };
}

describe('reads', () => {
  test('a queued scan starts even when those before it were cancelled', () => {
    const { reads, newCaller, open, answered, settle } = world();
    const [leaving, staying] = [newCaller(), newCaller()];
    for (let id = 1; id <= 200; id++) reads.submit(leaving, count(id));
    reads.submit(staying, count(1_000));
    settle();
    // One caller's limit, plus one of the other caller.
    expect(open.length).toBe(5);
    for (let id = 1_001; id <= 1_003; id++) reads.submit(staying, count(id));
    settle();
    expect(open.length).toBe(8);
    reads.submit(staying, count(1_004));
    leaving.isGone = true;
    for (let ended = 0; ended < 4; ended++) open.shift()?.(undefined, { revision: 7, count: 0 });
    settle();
    while (open.length > 0) {
      open.pop()?.(undefined, { revision: 7, count: 0 });
      settle();
    }
    expect(answered.filter(({ requestId }) => requestId >= 1_000).length).toBe(5);
    expect(answered.length).toBe(205);
    expect(reads.pendingReadCount).toBe(0);
  });

  test('the reads of one connection that wait for a revision leave slots for others', () => {
    const { reads, newCaller, answered, settle } = world();
    const [greedy, modest] = [newCaller(), newCaller()];
    for (let id = 1; id <= 300; id++) reads.submit(greedy, count(id, { minRevision: 100 }));
    for (let id = 1_001; id <= 1_010; id++) reads.submit(modest, count(id, { minRevision: 100 }));
    settle();
    expect(answered.map(({ requestId }) => requestId)).toEqual(Array.from({ length: 44 }, (_, i) => 257 + i));
    // They are rechecked, and their number does not grow.
    reads.onIndexApplied(1);
    settle();
    expect(answered.length).toBe(44);
  });

  test('are rejected for another node when this one stays behind their read index', () => {
    const { reads, newCaller, answered, requested, settle, pass } = world();
    const read = (id: number): void => {
      reads.submit(newCaller(), linearizable(id, 60_000));
      reads.flush();
      reads.confirmReads([{ requestId: requested.at(-1) ?? 0, readIndex: 50 + id }]);
    };
    read(1);
    pass(2_000);
    read(2);
    pass(900);
    expect(answered).toEqual([]);
    pass(150);
    expect(answered).toEqual([{ requestId: 1, kind: 'error' }]);
    pass(1_800);
    expect(answered.length).toBe(1);
    pass(200);
    settle();
    expect(answered.length).toBe(2);
    expect(reads.pendingReadCount).toBe(0);
  });

  test('are rejected for another node when no leader confirms them', () => {
    const { reads, newCaller, answered, requested, settle, pass } = world();
    const read = (id: number): void => {
      reads.submit(newCaller(), linearizable(id, 60_000));
      reads.flush();
    };
    read(1);
    pass(1_000);
    read(2);
    pass(2_050);
    expect(answered).toEqual([{ requestId: 1, kind: 'error' }]);
    // Too late for the first, which was rejected. The other can still be confirmed and applied in time.
    reads.confirmReads([
      { requestId: requested[0] ?? 0, readIndex: 50 },
      { requestId: requested[1] ?? 0, readIndex: 50 },
    ]);
    pass(800);
    expect(answered.length).toBe(1);
    pass(200);
    settle();
    expect(answered.map(({ requestId }) => requestId)).toEqual([1, 2]);
    expect(reads.pendingReadCount).toBe(0);
  });

  test('are rejected early enough to retry on another node', () => {
    const { reads, newCaller, answered, requested, pass } = world();
    reads.submit(newCaller(), linearizable(1, 1_000));
    reads.submit(newCaller(), linearizable(2, 20_000));
    reads.flush();
    pass(450);
    expect(answered).toEqual([]);
    pass(100);
    expect(answered).toEqual([{ requestId: 1, kind: 'error' }]);
    reads.confirmReads([{ requestId: requested[0] ?? 0, readIndex: 50 }]);
    pass(2_000);
    expect(answered.length).toBe(1);
    pass(500);
    expect(answered.map(({ requestId }) => requestId)).toEqual([1, 2]);
  });

  test('reads that wait for a revision are bounded and end by their deadline', () => {
    const { reads, newCaller, answered, settle, advance } = world();
    const clients = Array.from({ length: 5 }, newCaller);
    for (let id = 1; id <= 220; id++) {
      for (const client of clients) reads.submit(client, count(id, { minRevision: 99 }));
    }
    settle();
    expect(answered.length).toBe(76);
    advance(1_001);
    reads.onIndexApplied(1);
    settle();
    expect(answered.length).toBe(1_100);
    expect(reads.pendingReadCount).toBe(0);
  });

  test('never join a round that was requested before they arrived', () => {
    const { reads, newCaller, open, requested, settle } = world();
    reads.submit(newCaller(), linearizable(1, 60_000));
    reads.flush();
    reads.submit(newCaller(), linearizable(2, 60_000));
    reads.confirmReads([{ requestId: requested[0] ?? 0, readIndex: 1 }]);
    settle();
    expect(open.length).toBe(1);
    reads.flush();
    reads.confirmReads([{ requestId: requested[1] ?? 0, readIndex: 1 }]);
    settle();
    expect(open.length).toBe(2);
  });

  test('make the state fresh as of the request of their round, once its index is applied', () => {
    const { reads, freshness, newCaller, requested, advance } = world();
    reads.submit(newCaller(), linearizable(1, 60_000));
    reads.flush();
    advance(300);
    reads.confirmReads([{ requestId: requested[0] ?? 0, readIndex: 5 }]);
    expect(freshness.ageMs).toBe(Infinity);
    advance(200);
    reads.onIndexApplied(5);
    expect(freshness.ageMs).toBe(500);
  });

  test('with bounded staleness need no round while a read barrier has left the state fresh enough', () => {
    const { reads, freshness, newCaller, requested, advance } = world();
    const read = (id: number): number => {
      reads.submit(newCaller(), count(id, { consistency: { kind: 'bounded', maxStalenessMs: 100 } }));
      reads.flush();
      return requested.length;
    };
    freshness.onRoundCompleted(0);
    // An older round that completes later does not set the clock back.
    freshness.onRoundCompleted(-50);
    advance(100);
    expect(read(1)).toBe(0);
    advance(1);
    expect(read(2)).toBe(1);
  });

  describe('under a leader lease', () => {
    const counted = { revision: 7, count: 0 };

    test('skip the quorum round while the lease holds, and use one otherwise', () => {
      const { reads, newCaller, open, answered, requested, leaseRequests, lease, settle } = world();
      const read = (id: number): void => {
        reads.submit(newCaller(), byLease(id));
        reads.flush();
        settle();
      };
      lease.isHeld = true;
      read(1);
      open.shift()?.(undefined, counted);
      expect([answered, reads.leaderLeaseReadCount]).toEqual([[{ requestId: 1, kind: 'counted' }], 1]);
      lease.isHeld = false;
      read(2);
      expect([requested.length, leaseRequests.length, open.length]).toEqual([2, 1, 0]);
      reads.confirmReads([{ requestId: requested.at(-1) ?? 0, readIndex: 1 }]);
      settle();
      open.shift()?.(undefined, counted);
      expect([answered.length, reads.leaderLeaseReadCount]).toEqual([2, 1]);
    });

    test('are repeated with a quorum round if the lease expires before the response', () => {
      const { reads, newCaller, open, answered, requested, lease, settle } = world();
      lease.isHeld = true;
      reads.submit(newCaller(), byLease(1));
      reads.flush();
      settle();
      lease.isHeld = false;
      open.shift()?.(undefined, counted);
      expect(answered).toEqual([]);
      reads.flush();
      expect(requested.length).toBe(2);
      reads.confirmReads([{ requestId: requested.at(-1) ?? 0, readIndex: 1 }]);
      settle();
      open.shift()?.(undefined, counted);
      expect(answered).toEqual([{ requestId: 1, kind: 'counted' }]);
      expect([reads.leaderLeaseReadCount, reads.pendingReadCount]).toEqual([0, 0]);
    });

    test('wait until everything committed at their arrival is applied', () => {
      const { reads, newCaller, open, lease, settle } = world();
      Object.assign(lease, { isHeld: true, readIndex: 5 });
      reads.submit(newCaller(), byLease(1));
      reads.flush();
      settle();
      reads.onIndexApplied(4);
      settle();
      expect(open.length).toBe(0);
      reads.onIndexApplied(5);
      settle();
      expect(open.length).toBe(1);
    });
  });
});
