import { describe, expect, test } from 'vitest';
import { LeaderLeaseGuard } from '../../../src/server/replica/lease-guard.js';

const windowMs = 1_000;

/** A leader whose lease never expires by its monotonic clock. */
function world(leaderLease = true) {
  const time = { monotonicMs: 50, wallMs: 1_700_000_000_000 };
  const guard = new LeaderLeaseGuard({
    env: { clock: { nowMs: () => time.monotonicMs, wallMs: () => time.wallMs } },
    config: { leaderLease, raft: { electionTimeoutMsMin: windowMs } },
    raft: { holdsLease: () => true },
  });
  const pass = (monotonicMs: number, wallMs = monotonicMs): void => {
    time.monotonicMs += monotonicMs;
    time.wallMs += wallMs;
  };
  return { guard, pass };
}

describe('a lease', () => {
  test('follows the Raft core while both clocks advance equally', () => {
    const { guard, pass } = world();
    expect(guard.isHeld()).toBe(true);
    pass(5_000);
    expect(guard.isHeld()).toBe(true);
    expect(world(false).guard.isHeld()).toBe(false);
  });

  test.each([
    ['the monotonic clock stood still', 1, 300],
    ['it stood still for long between two checks', 1, 3_600_000],
    ['the wall clock was set back', 1, -5_000],
  ])('is suspended for one full lease duration after %s', (_what, monotonicMs, wallMs) => {
    const { guard, pass } = world();
    pass(monotonicMs, wallMs);
    expect(guard.isHeld()).toBe(false);
    pass(windowMs - 1);
    expect(guard.isHeld()).toBe(false);
    pass(1);
    expect(guard.isHeld()).toBe(true);
  });

  test('is not held while the clock is stopped, however often it is checked (tikv#964)', () => {
    const { guard, pass } = world();
    let heldMs = 0;
    for (let ms = 0; ms < 5_000; ms++) {
      pass(0, 1);
      if (guard.isHeld()) heldMs++;
    }
    expect(heldMs).toBe(windowMs / 25);
  });

  test('is held when the clocks drift apart by one percent', () => {
    const { guard, pass } = world();
    for (let beats = 0; beats < 1_000; beats++) {
      pass(100, 101);
      guard.checkClocks();
      expect(guard.isHeld()).toBe(true);
    }
  });
});
