// Tests watch liveness checks: a slow watch that makes progress gets time, and a stuck one is reported.

import { afterEach, describe, expect, it, vi } from 'vitest';
import { Streams } from '../../src/server/api/streams.js';
import { WatchHub } from '../../src/server/watch/hub.js';
import type { Plan, PlannedOperation } from '../../src/sim/plan/plan.js';
import { defaultReplicationSettings } from '../../src/sim/plan/timings.js';
import { runSimulation } from '../../src/sim/run/simulator.js';
import { planWith } from './regressions.js';

const safetyMs = 20_000;
/** Enough for a watch that receives one payload per round trip. */
const generousMs = 160_000;

/** Round trips take half a second, and the watch has a backlog of nearly 200 writes at healing. */
function farAway(windowBytes: number, healMs = generousMs): Plan {
  const plan = planWith(1, [], safetyMs);
  const timing = { heartbeatIntervalMs: 100, electionTimeoutMsMin: 1_200, electionTimeoutMsMax: 1_500 };
  const operations = Array.from({ length: 200 }, (_, i): PlannedOperation => {
    return { atMs: 6_000 + 50 * i, client: 0, kind: 'put', key: 'key', condition: 'any', valueBytes: 16 };
  });
  const watcher = { client: 0, atMs: 4_000, prefix: '', from: 'now', afterRevision: 0 } as const;
  return {
    ...plan,
    healMs,
    conditions: { loss: 0, duplication: 0, reordering: 0, latencyUsMin: 250_000, latencyUsMean: 0 },
    knobs: { ...plan.knobs, ...defaultReplicationSettings, ...timing },
    clients: [{ name: 'c1', concurrency: 50, timeoutMs: 20_000 }],
    operations,
    watchers: [{ ...watcher, previous: false, windowBytes, readsEveryMs: 7_000, restartsEveryMs: 0 }],
  };
}

/** The violations of a run that ends before its time limit. */
function brokenEarlyIn(plan: Plan): string[] {
  const { violations, virtualMs } = runSimulation(plan);
  expect(virtualMs).toBeLessThan(plan.safetyMs + plan.healMs);
  return violations.map(({ id }) => id);
}

afterEach(() => {
  vi.restoreAllMocks();
});

describe('a watch that receives one payload per round trip', () => {
  it('gets as long as it needs', () => {
    expect(brokenEarlyIn(farAway(1))).toEqual([]);
  });

  it('may still be catching up when the run ends', () => {
    const { violations, virtualMs } = runSimulation(farAway(1, 60_000));
    expect(violations).toEqual([]);
    expect(virtualMs).toBe(safetyMs + 60_000);
  });

  it('is reported when it gets stuck', () => {
    const credit = Reflect.get(Streams.prototype, 'credit');
    let credits = 0;
    vi.spyOn(Streams.prototype, 'credit').mockImplementation(function (this: Streams, ...given) {
      if (++credits <= 120) credit.apply(this, given);
    });
    expect(brokenEarlyIn(farAway(1))).toEqual(['watchLiveness']);
    expect(credits).toBeGreaterThan(120);
  });
});

describe('a watch that receives nothing new', () => {
  it.each([1, 262_144])('is reported, with a window of %i bytes', (windowBytes) => {
    vi.spyOn(WatchHub.prototype, 'onEntriesApplied').mockReturnValue(undefined);
    expect(brokenEarlyIn(farAway(windowBytes))).toEqual(['watchLiveness']);
  });
});
