// The fault that outlasts a lease, in virtual time: the real injector runs a real plan against a model of a cluster
// and of services that renew leases.

import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { RunClock } from '../../src/chaos/clock.js';
import { FaultInjector, type FaultRecord } from '../../src/chaos/faults/injector.js';
import { ProxiedLinks, type LinkRule } from '../../src/chaos/links.js';
import { appFaults, makePlan, type FaultName } from '../../src/chaos/plan.js';
import { ProgramLeases } from '../../src/chaos/program-leases.js';
import { makeProgramPlan } from '../../src/chaos/program-plan.js';
import { makeThoroughPlan } from '../../src/chaos/thorough-plan.js';

beforeEach(() => {
  vi.useFakeTimers();
});

afterEach(() => {
  vi.useRealTimers();
});

/** A program that takes a lease with one key, and takes another after a loss or a restart. */
interface Holder {
  readonly id: string;
  readonly ttlMs: number;
  /** The name of its lock. Without one, it has a plain key. */
  readonly lock?: string;
  /** It releases the lock after holding it for this long. */
  readonly holdMs?: number;
  /** The durations of its first holdings, in place of `holdMs`. */
  readonly firstHoldsMs?: readonly number[];
  readonly fromMs?: number;
  /** Its first lease is granted a second after the process that requested it has exited. */
  readonly hasLateGrant?: true;
  /** Its lease implements the TTL of a key. */
  readonly holdsTtlKeys?: true;
}

interface ModelLease {
  readonly id: number;
  readonly key: string;
  readonly holder: Holder;
  renewedAtMs: number;
  heldMs: number;
  isOrphan: boolean;
}

const tickMs = 50;

class Model {
  readonly clock = new RunClock();
  readonly tracker = new ProgramLeases();
  readonly rules = new Set<LinkRule>();
  readonly paused = new Set<string>();
  /** The leases that expired while their live holder had its turn, and how that holder was stopped. */
  readonly losses: { id: string; isPaused: boolean; isCutOff: boolean; atMs: number; heldMs: number }[] = [];
  private readonly holders: readonly Holder[];
  private readonly down = new Set<string>();
  private leases: ModelLease[] = [];
  private lastLeaseId = 0;

  readonly apps = {
    appIds: [] as string[],
    lastAppExitNs: -Infinity,
    startApp: (id: string) => void this.down.delete(id),
    signalApp: (id: string, signal: string) =>
      void (signal === 'SIGSTOP' ? this.paused.add(id) : this.paused.delete(id)),
    stopApp: (id: string) => {
      this.down.add(id);
      this.apps.lastAppExitNs = this.clock.nowNs();
      for (const lease of this.leases) lease.isOrphan ||= lease.holder.id === id;
      return Promise.resolve();
    },
  };

  constructor(holders: readonly Holder[], appIds: string[]) {
    this.holders = holders;
    this.apps.appIds = appIds;
  }

  tick(): void {
    const nowNs = this.clock.nowNs();
    const nowMs = nowNs / 1e6;
    for (const lease of this.leases) this.advance(lease, nowMs);
    for (const holder of this.holders) {
      const hasLease = this.leases.some((lease) => lease.holder === holder && !lease.isOrphan);
      if (hasLease || !this.canRun(holder.id) || nowMs < (holder.fromMs ?? 500)) continue;
      const id = ++this.lastLeaseId;
      const key = holder.lock === undefined ? `alive/${holder.id}` : `${holder.lock}/${id.toString(16)}`;
      const isOrphan = holder.hasLateGrant === true && id === 1;
      if (isOrphan) this.apps.lastAppExitNs = nowNs - 1e9;
      this.leases.push({ id, key, holder, renewedAtMs: nowMs, heldMs: 0, isOrphan });
      this.tracker.onKeyChanged(key, id, nowNs);
    }
    const reports = this.leases.map(({ id, holder: { ttlMs }, renewedAtMs }) => {
      return { id, ttlMs, remainingMs: renewedAtMs + ttlMs - nowMs, keys: 1 };
    });
    const ttlLeaseIds = new Set(this.leases.filter(({ holder }) => holder.holdsTtlKeys).map(({ id }) => id));
    this.tracker.onLeasesListed(reports, nowNs, nowNs, ttlLeaseIds);
  }

  private advance(lease: ModelLease, nowMs: number): void {
    const { id, ttlMs, lock, holdMs = Infinity } = lease.holder;
    const hasTurn = lock === undefined || this.leases.find(({ holder }) => holder.lock === lock) === lease;
    const isRunning = !lease.isOrphan && this.canRun(id);
    if (isRunning && nowMs >= lease.renewedAtMs + ttlMs / 3) lease.renewedAtMs = nowMs;
    if (isRunning && hasTurn) lease.heldMs += tickMs;
    const isExpired = nowMs >= lease.renewedAtMs + ttlMs;
    if (isExpired && hasTurn && !lease.isOrphan)
      this.losses.push({
        id,
        isPaused: this.paused.has(id),
        isCutOff: this.isCutOff(id),
        atMs: nowMs,
        heldMs: lease.heldMs,
      });
    if (!isExpired && lease.heldMs < (lease.holder.firstHoldsMs?.[lease.id - 1] ?? holdMs)) return;
    this.leases = this.leases.filter((other) => other !== lease);
    if (!this.leases.some(({ key }) => key === lease.key)) this.tracker.onKeyChanged(lease.key, 0, nowMs * 1e6);
  }

  private isCutOff(id: string): boolean {
    return [...this.rules].some((rule) => ['n1', 'n2', 'n3'].every((node) => rule.trafficShape?.(id, node)));
  }

  private canRun(id: string): boolean {
    return !this.paused.has(id) && !this.down.has(id) && !this.isCutOff(id);
  }
}

interface RunOptions {
  readonly seed?: number;
  readonly seconds?: number;
  readonly appIds?: string[];
  readonly faults?: readonly FaultName[];
  readonly isPaced?: true;
  readonly isThorough?: true;
  readonly stopAtMs?: number;
}

async function run(holders: readonly Holder[], options: RunOptions = {}) {
  const { seed = 1, seconds = 60, appIds = ['app1'], faults = ['isolate', 'pause', ...appFaults] } = options;
  const model = new Model(holders, appIds);
  const planOptions = { seed, nodes: 3, durationMs: seconds * 1_000, faults };
  const plan = options.isThorough
    ? makeThoroughPlan(planOptions, { appIds, compacts: false })
    : (options.isPaced ? makeProgramPlan : makePlan)(planOptions);
  const links = new ProxiedLinks([], [], 1);
  links.addRule = (rule) => void model.rules.add(rule);
  links.removeRule = (rule) => void model.rules.delete(rule);
  // A restarted service connects at once.
  if (options.isPaced) links.dialCount = () => Date.now();
  const records: FaultRecord[] = [];
  const injector = new FaultInjector({
    nodeIds: ['n1', 'n2', 'n3'],
    clientIds: appIds,
    control: undefined,
    apps: model.apps,
    leases: { plan, tracker: model.tracker },
    links,
    clock: model.clock,
    leader: () => 'n1',
    isHealthy: () => true,
    onRecord: (record) => records.push(record),
    onLoss: () => undefined,
  });
  const state = { hasEnded: false };
  const pacing = { durationMs: plan.durationMs, hasServed: () => true, changeCount: () => Date.now() };
  void (options.isPaced ? injector.runPaced(plan, pacing) : injector.run(plan.faults)).then(
    () => (state.hasEnded = true),
  );
  while (!state.hasEnded) {
    await vi.advanceTimersByTimeAsync(tickMs);
    model.tick();
    if (model.clock.nowNs() / 1e6 >= (options.stopAtMs ?? Infinity)) injector.stop();
  }
  expect([model.paused.size, model.rules.size], 'every fault has ended').toEqual([0, 0]);
  const outlasting = records.filter(({ outlastedLease }) => outlastedLease);
  return { plan, records, outlasting, losses: model.losses, untested: injector.untestedLease };
}

const lockHolder = { id: 'app1', ttlMs: 15_000, lock: 'locks/a' };

describe('a service that holds a lease', () => {
  test.each([1, 2, 3, 4])(
    'is paused and cut off beyond its expiry, with no other fault meanwhile: seed %i',
    async (seed) => {
      const { plan, records, outlasting, losses, untested } = await run([lockHolder], { seed });
      expect(losses).toMatchObject([{ id: 'app1', isPaused: true, isCutOff: true }]);
      expect(outlasting).toMatchObject([
        { words: 'app1 paused and cut off until the lock "locks/a" (TTL 15.0 s) had expired' },
      ]);
      const { fromNs = 0, toNs = 0 } = outlasting[0] ?? {};
      expect(toNs / 1e6 - (losses[0]?.atMs ?? 0)).toBeGreaterThanOrEqual(5_000);
      // The fault waits one second for a new holder.
      expect(fromNs / 1e6 - (plan.leaseFaults?.[0]?.atMs ?? 0)).toBeCloseTo(1_100, -3);
      const others = records.filter((record) => record.done === 'done' && record.outlastedLease === undefined);
      expect(others.filter((other) => other.fromNs < toNs && other.toNs > fromNs)).toEqual([]);
      expect(others.filter((other) => other.fromNs > toNs).length).toBeGreaterThan(5);
      expect(untested).toBeUndefined();
    },
  );

  test('is paused for longer if its TTL is longer, also without a lock', async () => {
    const { losses, outlasting } = await run([{ id: 'app1', ttlMs: 40_000 }], { seconds: 90 });
    expect(losses).toHaveLength(1);
    expect(outlasting[0]?.words).toContain('the lease of "alive/app1" (TTL 40.0 s)');
  });

  test.each([1, 2, 3, 4])('is still killed and restarted in a short run: seed %i', async (seed) => {
    const { records, outlasting } = await run([lockHolder], { seed, seconds: 45 });
    expect(outlasting).toHaveLength(1);
    const kinds = records.filter(({ done }) => done === 'done').map(({ kind }) => kind);
    expect(kinds).toEqual(expect.arrayContaining([...appFaults]));
  });

  test('is only cut off the second time', async () => {
    const { losses } = await run([{ ...lockHolder, ttlMs: 7_000 }], { seconds: 90 });
    // An ordinary pause can also cost a lease this short.
    expect(losses.filter(({ isCutOff }) => isCutOff).map(({ isPaused, isCutOff }) => [isPaused, isCutOff])).toEqual([
      [true, true],
      [false, true],
    ]);
  });

  test.each([1, 2, 3])('is found among services that wait for its lock: seed %i', async (seed) => {
    const appIds = ['app2', 'app1', 'app3'];
    const { losses, untested } = await run(
      appIds.map((id) => ({ ...lockHolder, id })),
      { seed, appIds },
    );
    expect(losses).toMatchObject([{ id: 'app2', isPaused: true }]);
    expect(untested).toBeUndefined();
  });

  test.each([100, 600])(
    'is caught although it and the command hold the lock for only %i ms at a time',
    async (holdMs) => {
      const { losses } = await run(['command', 'app1'].map((id) => ({ ...lockHolder, id, holdMs })));
      expect(losses).toMatchObject([{ id: 'app1', isPaused: true }]);
    },
  );

  test.each([1_000, 1_600, 2_000])('is paused a quarter into a critical section of %i ms', async (holdMs) => {
    const { losses, outlasting } = await run([{ ...lockHolder, holdMs }]);
    expect(losses).toHaveLength(1);
    expect(losses[0]?.heldMs).toBeGreaterThanOrEqual(holdMs / 4 - 100);
    expect(losses[0]?.heldMs).toBeLessThanOrEqual(holdMs / 4 + 100);
    expect(outlasting[0]?.words).toMatch(/tests only one moment of the critical section, [\d.]+ m?s after its start$/);
  });

  test.each([1, 2, 3])('stays paused until the longest of its leases has expired: seed %i', async (seed) => {
    const short = { ...lockHolder, ttlMs: 7_000, fromMs: 1_000 };
    const long = { ...lockHolder, ttlMs: 25_000, lock: 'locks/long' };
    const { losses, outlasting, untested } = await run([short, long], { seed });
    expect(losses.slice(0, 2)).toMatchObject([{ isPaused: true }, { isPaused: true }]);
    expect(outlasting[0]?.words).toContain('until the lock "locks/long" (TTL 25.0 s) had expired');
    expect((outlasting[0]?.toNs ?? 0) / 1e6 - (losses[1]?.atMs ?? 0)).toBeGreaterThanOrEqual(5_000);
    expect(untested).toBeUndefined();
  });

  test("is not kept paused by another program's longer lease", async () => {
    const other = { id: 'command', ttlMs: 30_000, lock: 'locks/other' };
    const { outlasting, untested } = await run([{ ...lockHolder, fromMs: 1_000 }, other]);
    expect(outlasting[0]?.words).toContain('"locks/a"');
    expect((outlasting[0]?.toNs ?? 0) - (outlasting[0]?.fromNs ?? 0)).toBeLessThan(21e9);
    expect(untested).toBeUndefined();
  });

  test('is not mistaken for the holder of a lock that was granted after its previous process exited', async () => {
    const { losses } = await run([{ ...lockHolder, fromMs: 1_500, hasLateGrant: true }], { faults: ['app-pause'] });
    expect(losses).toMatchObject([{ isPaused: true, isCutOff: true }]);
    expect(losses[0]?.heldMs).toBeGreaterThan(0);
  });

  test('is not paused at the end of its very first critical section', async () => {
    const { losses } = await run([{ ...lockHolder, fromMs: 20_000, holdMs: 1_600 }], { faults: ['app-pause'] });
    expect(losses).toHaveLength(1);
    expect(losses[0]?.heldMs).toBeLessThanOrEqual(500);
  });

  test('is paused when it first takes its lease after the planned time', async () => {
    const { losses } = await run([{ ...lockHolder, fromMs: 20_000 }]);
    expect(losses).toHaveLength(1);
  });
});

test('the usual duration of a holding ignores outliers, and a new name takes that of the others', () => {
  const leases = new ProgramLeases();
  let nowMs = 0;
  for (const durationMs of [500, 10, 9_000, 10, 500, 10, 500, 10]) {
    leases.onKeyChanged('locks/a/1', 1, nowMs * 1e6);
    leases.onKeyChanged('locks/a/1', 0, (nowMs += durationMs) * 1e6);
  }
  leases.onKeyChanged('locks/a/2', 2, nowMs * 1e6);
  leases.onKeyChanged('locks/new/3', 3, nowMs * 1e6);
  leases.onKeyChanged('alive/app1', 4, nowMs * 1e6);
  expect(leases.holdings.map((holding) => leases.estimateDurationMs(holding, 2))).toEqual([500, 500, undefined]);
});

test('services without a lease get exactly the planned faults', async () => {
  const { plan, records, untested } = await run([]);
  expect(records.map(({ id }) => id).sort()).toEqual(plan.faults.map(({ id }) => id).sort());
  expect(records.filter(({ isDisplaced }) => isDisplaced)).toEqual([]);
  expect(untested).toBeUndefined();
});

test.each([1, 2, 3, 4])('the holder is found among two services that take a lock in turns: seed %i', async (seed) => {
  const holders = ['app1', 'app2'].map((id) => ({ ...lockHolder, id, holdMs: 600 }));
  const { records, outlasting } = await run(holders, {
    seed,
    seconds: 40,
    appIds: ['app1', 'app2'],
    faults: ['app-pause'],
  });
  expect(outlasting).toHaveLength(1);
  expect(records.filter(({ words }) => words.includes('to find the holder')).length).toBeLessThan(4);
});

describe('a paced plan', () => {
  const paced = { isPaced: true, faults: ['clients', 'kill', 'isolate', ...appFaults] } as const;

  test('times the pause by the later holdings of a service that starts slowly', async () => {
    const holder = { ...lockHolder, fromMs: 8_000, firstHoldsMs: [2_700, 1_500], holdMs: 800 };
    const { losses } = await run([holder], { isPaced: true, faults: ['kill', 'app-pause'] });
    expect(losses).toHaveLength(1);
    expect(losses[0]?.heldMs).toBeGreaterThanOrEqual(100);
    expect(losses[0]?.heldMs).toBeLessThanOrEqual(250);
  });

  test.each([1, 2, 3])('outlasts a lock, kills often, and has one fault at a time: seed %i', async (seed) => {
    const { records, outlasting, untested } = await run([lockHolder], { ...paced, seed });
    expect([outlasting.length, untested]).toEqual([1, undefined]);
    const done = records.filter((record) => record.done === 'done');
    expect(done.filter(({ kind }) => kind === 'app-kill').length).toBeGreaterThanOrEqual(6);
    expect(done.filter(({ fromNs }, index) => fromNs < (done[index - 1]?.toNs ?? 0))).toEqual([]);
    expect(done.slice(0, 2).map(({ kind }) => kind)).toEqual(['isolate', 'isolate']);
    expect(done.find(({ kind }) => kind === 'clients')?.words).toContain('responses are blocked');
    expect(done.at(-1)?.toNs).toBeLessThanOrEqual(60e9);
  });

  test('a thorough plan postpones the kills that a lease fault would displace, and hits the planned services', async () => {
    const options = { ...paced, isThorough: true, seconds: 270, appIds: ['app1', 'app2'] } as const;
    const { plan, records, outlasting } = await run([lockHolder], { ...options, appIds: [...options.appIds] });
    expect(outlasting.length).toBeGreaterThan(1);
    expect(records.filter(({ done }) => done === 'skipped')).toEqual([]);
    const firstRound = plan.faults.filter(({ appId }) => appId !== undefined).slice(0, 8);
    const hit = firstRound.map((fault) =>
      records
        .find(({ id }) => id === fault.id)
        ?.words.split(' ')
        .at(-1),
    );
    expect(hit).toEqual(firstRound.map(({ appId }) => appId));
  });

  test.each([
    [5_000, true],
    [30_000, false],
  ])('outlasts a key with a TTL of %i ms: %s', async (ttlMs, expected) => {
    const { outlasting } = await run([{ id: 'app1', ttlMs, holdsTtlKeys: true }], paced);
    expect(outlasting.length > 0).toBe(expected);
  });
});

describe('a lease that was not outlasted', () => {
  test("is not worth a warning if it implements a key's TTL", async () => {
    const holder = { id: 'app1', ttlMs: 30_000 };
    expect((await run([holder], { seconds: 5 })).untested?.reason).toBe('tooShort');
    expect((await run([{ ...holder, holdsTtlKeys: true }], { seconds: 5 })).untested).toBeUndefined();
  });

  test.each([1, 2, 3])('in a short run gets a duration that is enough with another seed: seed %i', async (seed) => {
    const short = await run([lockHolder], { seconds: 20 });
    expect(short.untested).toEqual({
      reason: 'tooShort',
      description: 'the lock "locks/a" (TTL 15.0 s)',
      secondsNeeded: 50,
    });
    expect(short.records.filter(({ isDisplaced }) => isDisplaced)).toEqual([]);
    expect((await run([lockHolder], { seed, seconds: 50 })).outlasting).toHaveLength(1);
  });

  test('of a second service gets a duration in which each has its turn', async () => {
    const appIds = ['app1', 'app2'];
    const holders = appIds.map((id) => ({ ...lockHolder, id, lock: `locks/${id}` }));
    const { untested } = await run(holders, { appIds });
    expect(untested?.reason).toBe('otherServices');
    const long = await run(holders, { appIds, seconds: untested?.secondsNeeded ?? 0 });
    expect(new Set(long.losses.filter(({ isPaused }) => isPaused).map(({ id }) => id))).toEqual(new Set(appIds));
    expect(long.untested).toBeUndefined();
  });

  test('beside a shorter one of the same service gets a duration that is enough', async () => {
    const holders = [
      { ...lockHolder, ttlMs: 7_000 },
      { ...lockHolder, ttlMs: 60_000, lock: 'locks/long' },
    ];
    const { untested } = await run(holders, { seconds: 30 });
    expect(untested).toMatchObject({ reason: 'tooShort', description: 'the lock "locks/long" (TTL 1 min)' });
    const long = await run(holders, { seed: 2, seconds: untested?.secondsNeeded ?? 0 });
    expect(long.outlasting[0]?.words).toContain('"locks/long"');
    expect(long.untested).toBeUndefined();
  });

  test('above the cap is disclosed although a shorter one was outlasted', async () => {
    const holders = [lockHolder, { ...lockHolder, ttlMs: 600_000, lock: 'locks/long' }];
    expect((await run(holders)).untested?.reason).toBe('aboveCap');
  });

  test.each<[string, Holder, RunOptions]>([
    ['aboveCap', { ...lockHolder, ttlMs: 121_000 }, { seconds: 160 }],
    ['notPlanned', lockHolder, { faults: ['isolate'] }],
    ['noHolder', { ...lockHolder, id: 'command' }, {}],
    ['endedEarly', lockHolder, { stopAtMs: 15_000 }],
  ])('is disclosed: %s', async (reason, holder, options) => {
    const { untested, outlasting } = await run([holder], options);
    expect(outlasting).toEqual([]);
    expect(untested?.reason).toBe(reason);
  });
});

test('a contender holds a lock only from the moment at which the earlier one leaves', () => {
  const tracker = new ProgramLeases();
  const holders = () => tracker.holdings.map(({ lease, sinceNs }) => [lease.id, sinceNs]);
  tracker.onKeyChanged('locks/a/1', 1, 10);
  tracker.onKeyChanged('locks/a/2', 2, 20);
  expect(holders()).toEqual([[1, 10]]);
  tracker.onKeyChanged('locks/a/1', 0, 30);
  expect(holders()).toEqual([[2, 30]]);
});
