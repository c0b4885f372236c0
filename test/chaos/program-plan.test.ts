// The default plan for the user's programs, and the waits between its faults in virtual time.

import { afterEach, expect, test, vi } from 'vitest';
import { RunClock } from '../../src/chaos/clock.js';
import { FaultPacer, type PacerOptions } from '../../src/chaos/faults/pacer.js';
import { appFaults, defaultFaults, type ChaosPlan, type FaultName, type PlannedFault } from '../../src/chaos/plan.js';
import { makeProgramPlan } from '../../src/chaos/program-plan.js';
import { appId, type ProgramRecord } from '../../src/chaos/programs.js';
import { chooseThoroughSeconds, makeThoroughPlan } from '../../src/chaos/thorough-plan.js';
import { describeUnreachedFaults } from '../../src/chaos/unreached-faults.js';
import { evidence, fault } from './evidence.js';

afterEach(() => {
  vi.useRealTimers();
});

const plan = (seed: number, faults: readonly FaultName[]) =>
  makeProgramPlan({ seed, nodes: 3, durationMs: 60_000, faults });

test('every seed begins with partitions of a follower and the leader, and then has other faults between kills', () => {
  for (let seed = 0; seed < 50; seed++) {
    const { faults, leaseFaults } = plan(seed, [...defaultFaults, ...appFaults]);
    const kinds = faults.map(({ kind }) => kind);
    expect(kinds.join()).toMatch(
      /^isolate,isolate,clients,app-kill,kill,app-kill,(isolate|split),app-kill,app-restart,/,
    );
    expect(faults.slice(0, 2).map(({ scope }) => scope)).toEqual(['follower', 'leader']);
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

test('after the opening, a seed gives the faults that it gave in 0.7.0', () => {
  const { faults } = plan(7, [...defaultFaults, ...appFaults]);
  expect(faults.slice(2, 8).map(({ kind, durationMs, dice }) => [kind, durationMs, dice])).toEqual([
    ['clients', 3395, 4089369890],
    ['app-kill', 253, 458993998],
    ['kill', 443, 51851013],
    ['app-kill', 201, 2069824935],
    ['split', 2652, 3240512688],
    ['app-kill', 116, 3707213540],
  ]);
});

const thorough = (serviceCount: number, compacts = true) =>
  makeThoroughPlan(
    {
      seed: 1,
      nodes: 3,
      durationMs: 1_000 * chooseThoroughSeconds(serviceCount),
      faults: [...defaultFaults, ...appFaults],
    },
    { appIds: Array.from({ length: serviceCount }, (_, index) => appId(index)), compacts },
  );

/** The warning of a run that has injected the first `count` faults of the plan. */
function warningAfter(count: number, planned: ChaosPlan, lengthMsMax = Infinity): string | undefined {
  const faults = planned.faults
    .slice(0, count)
    .map(({ id, kind, durationMs, appId = 'app1' }) =>
      fault({ id, kind, programs: [appId], fromNs: 0, toNs: Math.min(durationMs, lengthMsMax) * 1e6 }),
    );
  const programs = [{ role: 'app' } as ProgramRecord];
  return describeUnreachedFaults(evidence({ plan: planned, faults, programs }));
}

test('a run warns of the kinds of fault that it did not reach', () => {
  const planned = plan(1, [...defaultFaults, ...appFaults]);
  expect(warningAfter(0, planned)).toMatch(/faults: a partition of a follower, a partition of the leader, blocked/);
  expect(warningAfter(4, planned)).toBe(
    'The run did not reach these faults: a kill of the leader, a restart of a service, a pause of a service, paused nodes or disturbed links. Use --thorough, or raise --seconds.',
  );
  expect(warningAfter(14, planned)).toBeUndefined();
});

test('a pause that outlasts a lease counts as a pause of its service', () => {
  const faults = [fault({ id: 1_000, kind: 'app-pause', programs: ['app2'] })];
  const warningOf = (planned: ChaosPlan) =>
    describeUnreachedFaults(evidence({ plan: planned, faults, programs: [{ role: 'app' } as ProgramRecord] }));
  expect(warningOf(plan(1, [...defaultFaults, ...appFaults]))).toMatch(/a restart of a service, paused nodes/);
  expect(warningOf(thorough(2))?.match(/a pause of \w+/g)).toEqual(['a pause of app1']);
});

test('a thorough plan has every kind of fault for each service, and the warning names those that did not fit', () => {
  const warning = warningAfter(0, thorough(2));
  for (const id of ['app1', 'app2']) {
    const kinds = [
      `a kill of ${id},`,
      `${id} before a write`,
      `while ${id} is down`,
      `restart of ${id}`,
      `pause of ${id}`,
    ];
    for (const kind of kinds) expect(warning).toContain(kind);
  }
  expect(warningAfter(6, thorough(2))).toMatch(
    /faults: a kill of app2 before a write, a compaction while app1 is down/,
  );
  expect(warningAfter(Infinity, thorough(2))).toBeUndefined();
  expect(warningAfter(Infinity, thorough(2), 9_000)).toContain('faults: an outage longer than the default timeout.');
  expect(warningAfter(0, thorough(2, false))).not.toContain('compaction');
  expect([0, 1, 32].map(chooseThoroughSeconds)).toEqual([90, 180, 600]);
});

test("the default plan has none of the thorough plan's harsher faults", () => {
  const isHarsh = ({ compacts, precedesWrite, durationMs }: PlannedFault) =>
    compacts ?? precedesWrite ?? durationMs > 6_000;
  for (let seed = 0; seed < 50; seed++)
    expect(plan(seed, [...defaultFaults, ...appFaults]).faults.some(isHarsh)).toBe(false);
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
