// The default plan for the user's programs, and the waits between its faults in virtual time.

import { afterEach, expect, test, vi } from 'vitest';
import { RunClock } from '../../src/chaos/clock.js';
import { FaultPacer, type PacerOptions } from '../../src/chaos/faults/pacer.js';
import { appFaults, defaultFaults, type FaultName } from '../../src/chaos/plan.js';
import { makeProgramPlan } from '../../src/chaos/program-plan.js';

afterEach(() => {
  vi.useRealTimers();
});

const plan = (seed: number, faults: readonly FaultName[]) =>
  makeProgramPlan({ seed, nodes: 3, durationMs: 60_000, faults });

test('every seed begins with lost responses, a leader failure and a partition, between kills of a service', () => {
  for (let seed = 0; seed < 50; seed++) {
    const { faults, leaseFaults } = plan(seed, [...defaultFaults, ...appFaults]);
    const kinds = faults.map(({ kind }) => kind);
    expect(kinds.join()).toMatch(/^clients,app-kill,kill,app-kill,(isolate|split),app-kill,app-restart,/);
    expect(kinds.filter((kind) => kind === 'app-kill').length).toBeGreaterThan(12);
    expect(leaseFaults?.[0]?.atMs).toBeLessThanOrEqual(6_000);
  }
});

test('the plan depends only on its seed, and has only the available faults', () => {
  expect(plan(1, defaultFaults)).toEqual(plan(1, defaultFaults));
  expect(plan(1, defaultFaults).faults).not.toEqual(plan(2, defaultFaults).faults);
  expect(plan(1, defaultFaults).faults.filter(({ kind }) => !defaultFaults.includes(kind))).toEqual([]);
  expect(plan(1, []).faults).toEqual([]);
});

const isPast = (ms: number) => () => Date.now() >= ms;

test.each<[string, Partial<PacerOptions>, number[]]>([
  ['everything works', {}, [0.5, 0.5, 0.5]],
  ['the cluster serves late', { hasServed: isPast(4_000) }, [6, 0.5, 0.5]],
  ['a node starts late', { areNodesHealthy: isPast(4_000) }, [6, 0.5, 0.5]],
  ['a service connects late', { isAppStarting: () => Date.now() < 1_000 }, [2, 0.5, 0.5]],
  ['a lock blocks the programs', { changeCount: () => Math.max(15_000, Date.now()) }, [10, 7, 0.5]],
  ['the programs only read', { changeCount: () => 0 }, [10, 1, 1]],
  ['the programs have stopped writing', { changeCount: () => 5 }, [10, 10, 1]],
  ['the cluster never serves', { hasServed: () => false, changeCount: () => 0 }, [20, 20, 20, 0]],
  ['the run is interrupted', { signal: AbortSignal.abort() }, [0]],
])('the seconds before each fault if %s', async (_, options, expected) => {
  vi.useFakeTimers({ now: 0 });
  const pacer = new FaultPacer({
    durationMs: 60_000,
    clock: new RunClock(),
    signal: new AbortController().signal,
    hasServed: () => true,
    areNodesHealthy: () => true,
    isAppStarting: () => false,
    changeCount: () => Date.now(),
    ...options,
  });
  for (const seconds of expected) {
    const fromMs = Date.now();
    await Promise.all([pacer.waitForProgress(500, true), vi.runAllTimersAsync()]);
    expect(Math.floor((Date.now() - fromMs) / 100) / 10).toBe(seconds);
  }
});
