import { describe, expect, test } from 'vitest';
import { ReadBarrier, type ReadBarrierContext } from '../../../src/server/replica/read-barrier.js';
import { Readiness, type ReadinessContext } from '../../../src/server/replica/readiness.js';
import { VirtualTime } from '../../fake-time.js';

const windowMs = 2_000;

/** The readiness check of a member whose ReadIndex rounds the test completes. */
function world() {
  const state = { leaderId: 'n1' as string | undefined, commitIndex: 5, appliedIndex: 5 };
  const requested: number[] = [];
  const time = new VirtualTime();
  time.nowMs = 10_000;
  const context = {
    env: time,
    config: { raft: { electionTimeoutMsMax: windowMs } },
    raft: state,
    stateMachine: state,
    loop: { step: (input: { requestId?: number }) => void requested.push(input.requestId ?? 0) },
  } as unknown as ReadinessContext & ReadBarrierContext;
  const readBarrier = new ReadBarrier(context, 0);
  const readiness = new Readiness(context, readBarrier);
  const reported: (string | undefined)[] = [];
  return {
    state,
    requested,
    time,
    readiness,
    readBarrier,
    reported,
    request: () => readiness.check((reason) => reported.push(reason)),
    confirm: (readIndex: number) => readBarrier.confirmReads([{ requestId: requested.at(-1) ?? 0, readIndex }]),
    pass: (ms: number) => time.run(ms),
  };
}

describe('the read barrier', () => {
  test('never lets a caller join a round that began before its call', () => {
    const { readBarrier, requested, confirm } = world();
    const reached: string[] = [];
    for (const name of ['first', 'second', 'third']) readBarrier.await(() => reached.push(name));
    confirm(5);
    expect(reached).toEqual(['first']);
    confirm(5);
    expect([requested.length, reached]).toEqual([2, ['first', 'second', 'third']]);
  });

  test('does not call back a wait that an earlier callback of the same round has cancelled', () => {
    const { readBarrier, confirm } = world();
    const reached: string[] = [];
    readBarrier.await(() => undefined);
    readBarrier.await(() => cancelSecond());
    const cancelSecond = readBarrier.await(() => reached.push('second'));
    readBarrier.await(() => reached.push('third'));
    confirm(5);
    confirm(5);
    expect(reached).toEqual(['third']);
  });
});

describe('a node is ready', () => {
  test('when a round is confirmed and applied, and concurrent checks share the round', () => {
    const { request, requested, confirm, reported, time } = world();
    request();
    request();
    expect([requested.length, reported]).toEqual([1, []]);
    confirm(5);
    expect(reported).toEqual([undefined, undefined]);
    expect(time.pendingCount).toBe(0);
  });

  test('for an election timeout after the round began, and then needs a new round', () => {
    const { request, requested, confirm, reported, pass } = world();
    request();
    confirm(5);
    pass(windowMs);
    request();
    expect([requested.length, reported]).toEqual([1, [undefined, undefined]]);
    pass(1);
    request();
    expect([requested.length, reported.length]).toEqual([2, 2]);
  });

  test('without a round of its own, while client reads keep the state fresh', () => {
    const { request, requested, reported, time, readBarrier } = world();
    readBarrier.freshness.onRoundCompleted(time.nowMs - windowMs);
    request();
    expect([requested, reported]).toEqual([[], [undefined]]);
  });

  test('only when the confirmed index is applied locally', () => {
    const { request, confirm, reported, state, readBarrier } = world();
    request();
    confirm(9);
    expect(reported).toEqual([]);
    state.appliedIndex = 8;
    readBarrier.onIndexApplied(8);
    expect(reported).toEqual([]);
    state.appliedIndex = 9;
    readBarrier.onIndexApplied(9);
    expect(reported).toEqual([undefined]);
  });
});

describe('a node is not ready', () => {
  test('without a leader, and reports that immediately', () => {
    const { request, reported, state, requested } = world();
    state.leaderId = undefined;
    request();
    expect(reported).toEqual(['no leader is known']);
    expect(requested).toEqual([]);
  });

  test('when a round is not confirmed or not applied in time', () => {
    const silent = world();
    silent.request();
    silent.pass(windowMs);
    expect(silent.reported[0]).toMatch(/no leader has confirmed a read within 2000 ms/);
    const behind = world();
    behind.request();
    behind.confirm(12);
    behind.pass(windowMs);
    expect(behind.reported[0]).toMatch(/has applied index 5, but a read now needs 12/);
  });

  test('when apply lags far behind the commit index, even with a fresh round', () => {
    const { request, reported, state, confirm } = world();
    request();
    confirm(5);
    state.commitIndex = 5_000;
    request();
    expect(reported[1]).toMatch(/4995 committed entries are not applied/);
  });

  test('on the basis of a round that took too long, so another round decides', () => {
    const { request, requested, reported, state, readiness, pass, confirm } = world();
    request();
    pass(windowMs / 2);
    request();
    // The first check has timed out. The second still waits when the old round is confirmed.
    pass(windowMs / 2 + 1);
    expect(reported).toHaveLength(1);
    confirm(state.appliedIndex);
    expect([requested.length, reported.length]).toEqual([2, 1]);
    confirm(state.appliedIndex);
    expect(reported[1]).toBeUndefined();
    readiness.halt();
  });

  test('while leadership changes during its rounds, or when it stops', () => {
    const { request, requested, reported, confirm, readiness, readBarrier } = world();
    request();
    readBarrier.failReads(requested);
    expect(reported).toEqual([]);
    readBarrier.retryIfUnanswered();
    expect(requested.length).toBe(2);
    confirm(5);
    expect(reported).toEqual([undefined]);
    readiness.halt();
    request();
    expect(reported[1]).toMatch(/stopping/);
  });
});
