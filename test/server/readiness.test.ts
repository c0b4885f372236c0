import { describe, expect, test } from 'vitest';
import { ReadBarrier, type ReadBarrierContext } from '../../src/server/replica/read-barrier.js';
import { Readiness, type ReadinessContext } from '../../src/server/replica/readiness.js';

const windowMs = 2_000;

/** The readiness check of a member whose ReadIndex rounds the test completes. */
function world() {
  const state = { now: 10_000, leaderId: 'n1' as string | undefined, commitIndex: 5, appliedIndex: 5 };
  const asked: number[] = [];
  const timers = new Set<{ readonly dueMs: number; readonly run: () => void }>();
  const context = {
    env: {
      clock: { nowMs: () => state.now, wallMs: () => 0 },
      timers: {
        set: (delayMs: number, run: () => void) => {
          const timer = { dueMs: state.now + delayMs, run };
          timers.add(timer);
          return timer;
        },
        clear: (timer: unknown) => timers.delete(timer as never),
        defer: () => undefined,
        atTickEnd: () => undefined,
      },
    },
    config: { raft: { electionTimeoutMsMax: windowMs } },
    raft: state,
    stateMachine: state,
    loop: { step: (input: { requestId?: number }) => void asked.push(input.requestId ?? 0) },
  } as unknown as ReadinessContext & ReadBarrierContext;
  const readBarrier = new ReadBarrier(context, 0);
  const readiness = new Readiness(context, readBarrier);
  const reported: (string | undefined)[] = [];
  return {
    state,
    asked,
    timers,
    readiness,
    readBarrier,
    told: reported,
    ask: () => readiness.check((reason) => reported.push(reason)),
    confirm: (readIndex: number) => readBarrier.confirm([{ requestId: asked.at(-1) ?? 0, readIndex }]),
    pass: (ms: number) => {
      state.now += ms;
      for (const timer of [...timers]) if (timer.dueMs <= state.now && timers.delete(timer)) timer.run();
    },
  };
}

describe('a node is ready', () => {
  test('when a round is confirmed and applied, and concurrent checks share the round', () => {
    const { ask, asked, confirm, told: reported, timers } = world();
    ask();
    ask();
    expect([asked.length, reported]).toEqual([1, []]);
    confirm(5);
    expect(reported).toEqual([undefined, undefined]);
    expect(timers.size).toBe(0);
  });

  test('for an election timeout after the round began, and then needs a new round', () => {
    const { ask, asked, confirm, told: reported, pass } = world();
    ask();
    confirm(5);
    pass(windowMs);
    ask();
    expect([asked.length, reported]).toEqual([1, [undefined, undefined]]);
    pass(1);
    ask();
    expect([asked.length, reported.length]).toEqual([2, 2]);
  });

  test('only when the confirmed index is applied locally', () => {
    const { ask, confirm, told: reported, state, readBarrier } = world();
    ask();
    confirm(9);
    expect(reported).toEqual([]);
    state.appliedIndex = 8;
    readBarrier.reached(8);
    expect(reported).toEqual([]);
    state.appliedIndex = 9;
    readBarrier.reached(9);
    expect(reported).toEqual([undefined]);
  });
});

describe('a node is not ready', () => {
  test('without a leader, and reports that immediately', () => {
    const { ask, told: reported, state, asked } = world();
    state.leaderId = undefined;
    ask();
    expect(reported).toEqual(['no leader is known']);
    expect(asked).toEqual([]);
  });

  test('when a round is not confirmed or not applied in time', () => {
    const silent = world();
    silent.ask();
    silent.pass(windowMs);
    expect(silent.told[0]).toMatch(/no leader has confirmed a read within 2000 ms/);
    const behind = world();
    behind.ask();
    behind.confirm(12);
    behind.pass(windowMs);
    expect(behind.told[0]).toMatch(/has applied index 5, but a read now needs 12/);
  });

  test('when apply lags far behind the commit index, even with a fresh round', () => {
    const { ask, told: reported, state, confirm } = world();
    ask();
    confirm(5);
    state.commitIndex = 5_000;
    ask();
    expect(reported[1]).toMatch(/4995 committed entries are not applied/);
  });

  test('on the basis of a round that took too long, so another round decides', () => {
    const { ask, asked, told: reported, state, readiness, pass, confirm } = world();
    ask();
    pass(windowMs / 2);
    ask();
    // The first check has timed out. The second still waits when the old round is confirmed.
    pass(windowMs / 2 + 1);
    expect(reported).toHaveLength(1);
    confirm(state.appliedIndex);
    expect([asked.length, reported.length]).toEqual([2, 1]);
    confirm(state.appliedIndex);
    expect(reported[1]).toBeUndefined();
    readiness.halt();
  });

  test('while leadership changes during its rounds, or when it stops', () => {
    const { ask, asked, told: reported, confirm, readiness, readBarrier } = world();
    ask();
    readBarrier.fail(asked);
    expect(reported).toEqual([]);
    readBarrier.check();
    expect(asked.length).toBe(2);
    confirm(5);
    expect(reported).toEqual([undefined]);
    readiness.halt();
    ask();
    expect(reported[1]).toMatch(/stopping/);
  });
});
