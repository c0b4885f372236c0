// A model test of `kvorum revert`. It draws the keys, their TTLs and leases, the times of the period, a quota and faults, reverts
// beside other writers, and then takes the revert back.

import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { KvorumError, type KvorumClient, type Step } from '../../src/client/index.js';
import type { RevertWrites } from '../../src/revert/apply.js';
import type { Period } from '../../src/revert/decision.js';
import { spansOfPrefixes } from '../../src/revert/plan.js';
import { RevertStore } from '../../src/revert/store.js';
import { countOtherWrites, periodOfWrites } from '../../src/revert/take-back.js';
import { findStartRevision } from '../../src/revert/time-bounds.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { iterations } from '../iterations.js';
import { setQuota } from '../server/resources/set-quota.js';
import { plan, revert, revisionOf, wallTimeOf } from './fixture.js';

/** A short TTL ends between the period and the revert, and a long one outlasts the test. */
const [shortTtlMs, longTtlMs] = [8_000, 3_600_000];
const keys = Array.from({ length: 900 }, (_, at) => `a/${at}`);
const spans = spansOfPrefixes(['a/']);

/** The start of each key's value, and whether it expires. */
type State = Record<string, string>;

interface World {
  readonly cluster: TestCluster;
  readonly random: Prng;
  readonly kv: KvorumClient;
  /** The state that the revert must reach. */
  readonly model: State;
  /** A client's delete of these keys looks like an expiry, which the revert is told to take back. */
  readonly keysWithBadTtl: Set<string>;
  /** The writes after the period, other than those of the revert. */
  readonly laterWrites: { readonly key: string; readonly revision: number }[];
}

async function readState(kv: KvorumClient, revision?: number): Promise<State> {
  const entries = await kv.range({ prefix: 'a/', revision }).all();
  return Object.fromEntries(entries.map((one) => [one.keyText, one.text().trim() + (one.leaseId ? ' with TTL' : '')]));
}

function scramble({ kv, random }: World, value: string, onPut?: (key: string, ttlMs?: number) => void) {
  const steps = keys
    .filter(() => random.chance(0.6))
    .map((key) => {
      if (random.chance(0.4)) return { delete: key };
      const ttlMs = random.pick([shortTtlMs, longTtlMs, undefined, undefined, undefined, undefined]);
      onPut?.(key, ttlMs);
      return { put: key, value, ttlMs };
    });
  return kv.batch(steps);
}

/** Notes the time between two writes that may be close together, and the revision that it stands for. */
async function noteTime({ cluster, random, kv }: World): Promise<{ timeMs: number; exact: number }> {
  await cluster.advance(random.pick([20, 300, 1_200]));
  const noted = { timeMs: wallTimeOf(cluster), exact: await revisionOf(kv) };
  await cluster.advance(random.pick([20, 300, 1_200]));
  return noted;
}

/** A period that begins at a time includes all changes after that time. */
async function resolveStart(
  { cluster, kv }: World,
  { timeMs, exact }: { timeMs: number; exact: number },
): Promise<number> {
  const revision = await kv.revisionAt(timeMs);
  const start = await findStartRevision(new RevertStore(kv), spans, { timeMs, revision }, wallTimeOf(cluster));
  expect(start).toBeLessThanOrEqual(exact);
  return start;
}

/** Returns the steps that overwrite or delete these keys. Only an overwritten key returns, and only to a live lease. */
async function putLeasedKeys({ random, kv, model }: World): Promise<Step[]> {
  const [live, ending] = [await kv.grantLease({ ttlMs: longTtlMs }), await kv.grantLease({ ttlMs: shortTtlMs })];
  const [puts, mistakes]: [Step[], Step[]] = [[], []];
  for (const key of keys.filter(() => random.chance(0.03)).map((one) => `${one}/leased`)) {
    const [lease, isDeleted] = [random.pick([live, ending]), random.chance(0.3)];
    puts.push({ put: key, value: 'old', lease });
    mistakes.push(isDeleted ? { delete: key } : { put: key, value: 'bad' });
    if (!isDeleted) model[key] = lease === live ? 'old with TTL' : 'bad';
  }
  await kv.batch(puts);
  return mistakes;
}

/** With a quota, the mistake fills the store with keys that sort last, so the restores need the room of its deletes. */
async function makeMistake(world: World, hasQuota: boolean): Promise<Period> {
  const { cluster, kv, model } = world;
  const endingKeys: string[] = [];
  await scramble(world, 'old'.padEnd(hasQuota ? 4_000 : 0), (key, ttlMs) => {
    if (ttlMs === shortTtlMs) endingKeys.push(key);
    else model[key] = ttlMs === undefined ? 'old' : 'old with TTL';
  });
  const leasedMistakes = await putLeasedKeys(world);
  // The period would otherwise include these writes.
  await cluster.advance(1_100);
  await kv.put('other', '');
  const start = await noteTime(world);
  for (const value of ['bad', 'worse'])
    await scramble(world, value, (key, ttlMs) => void (ttlMs === undefined || world.keysWithBadTtl.add(key)));
  await kv.batch(leasedMistakes);
  if (hasQuota) await kv.batch(keys.slice(0, 200).map((key) => ({ put: `a/z/${key}`, value: 'big'.padEnd(8_000) })));
  const end = await noteTime(world);
  await kv.put('a/later', (model['a/later'] = 'later'));
  const from = await resolveStart(world, start);
  expect(await kv.revisionAt(end.timeMs)).toBeGreaterThanOrEqual(end.exact);
  if (hasQuota) setQuota(cluster, 1_450_000);
  await cluster.advance(2 * shortTtlMs);
  // A key whose old TTL has ended stays as the mistake has left it.
  const state = await readState(kv);
  for (const key of endingKeys) if (state[key] !== undefined) model[key] = state[key];
  return { from, to: end.exact };
}

/** The last change that a writer makes to a key must be its final state, whenever the revert runs. */
async function write(world: World, own: readonly string[], shouldGoOn: () => boolean): Promise<void> {
  const { cluster, random, kv, model, laterWrites } = world;
  while (shouldGoOn() && laterWrites.length < 600) {
    const [key, value] = [random.pick(own), `later ${laterWrites.length}`];
    const put = random.chance(0.7) ? await kv.put(key, value).catch(ignoreFullStore) : undefined;
    if (put !== undefined) {
      model[key] = value;
      laterWrites.push({ key, revision: put.revision });
    }
    const mayDelete = put !== undefined || !world.keysWithBadTtl.has(key);
    const deletion = mayDelete && random.chance(0.5) ? await kv.delete(key) : undefined;
    if (deletion !== undefined && deletion.deleted > 0) {
      delete model[key];
      laterWrites.push({ key, revision: deletion.revision });
    }
    await cluster.advance(random.integer(0, 40));
  }
}

function ignoreFullStore(error: unknown): undefined {
  if (!KvorumError.is(error, 'NO_SPACE')) throw error;
  return undefined;
}

async function injectFault({ cluster, random }: World): Promise<void> {
  await cluster.advance(random.integer(0, 30));
  const leader = await cluster.waitFor(() => cluster.leader);
  const isCrash = random.chance(0.5);
  if (isCrash) cluster.crash(leader);
  else for (const node of cluster.nodes) cluster.cut(node, 'reverter');
  await cluster.advance(random.integer(300, 2_000));
  if (isCrash) cluster.restart(leader);
  cluster.heal();
}

/** A fault that outlasts the retries of a revert. */
async function cutOff({ cluster, random }: World): Promise<void> {
  await cluster.advance(random.integer(0, 20));
  cluster.partition(['reverter'], cluster.nodes);
  await cluster.advance(6_000);
  cluster.heal();
}

/** Taking a run back restores the state before it, keeps what was written after it, and has counted all other writes. */
async function checkTakeBack({ cluster, kv, laterWrites }: World, period: Period, writes: RevertWrites): Promise<void> {
  const others = laterWrites.filter(({ revision }) => revision > period.from && revision <= period.to).length;
  const counted = await countOtherWrites(new RevertStore(kv), spans, period, writes.revisions);
  if (writes.hasUnknownOutcome) expect(counted).toBeGreaterThanOrEqual(others);
  else expect(counted).toBe(others);

  const [expected, current] = [await readState(kv, period.from), await readState(kv)];
  for (const { key } of laterWrites.filter(({ revision }) => revision > period.to)) {
    if (current[key] === undefined) delete expected[key];
    else expected[key] = current[key];
  }
  // A key on an ordinary lease is in use, so it is kept.
  for (const [key, value] of Object.entries(current)) if (key.endsWith('/leased')) expected[key] = value;
  setQuota(cluster, 0);
  await revert(kv, period);
  expect(await readState(kv)).toEqual(expected);
}

const seeds = Array.from({ length: iterations(60, 4) }, (_, at) => at + 1);

test.for(seeds)('a revert under faults and concurrent writers matches its model (seed %i)', async (seed) => {
  await using cluster = await testCluster({ nodes: 3, seed, history: 'production' });
  const kv = cluster.client({ name: 'writer', timeoutMs: 50_000 });
  const reverter = cluster.client({ name: 'reverter', timeoutMs: 400 });
  const world: World = { cluster, random: new Prng(seed), kv, model: {}, keysWithBadTtl: new Set(), laterWrites: [] };
  const { model, laterWrites } = world;
  const [hasQuota, isCutOff, isCompacted] = [seed % 2 === 1, seed % 3 === 0, seed % 5 < 2];
  const period = await makeMistake(world, hasQuota);

  let isReverting = true;
  const ownKeys = [0, 1].map((parity) => keys.filter((_, at) => at % 2 === parity));
  const writers = ownKeys.map((own) => write(world, own, () => isReverting));
  const unverified = new Set<string>();
  let firstComplete: { readonly run: Period; readonly writes: RevertWrites } | undefined;
  for (let runCount = 0; isReverting; runCount++) {
    const prepared = await plan(reverter, period, ['a/'], { restoresExpired: true }).catch((error: unknown) => {
      if (!KvorumError.is(error) || !error.retryable) throw error;
    });
    if (prepared === undefined) continue;
    const isLast = runCount >= 2 && laterWrites.length > 20;
    if (isLast && isCompacted) await kv.compact(await revisionOf(kv));
    const from = await revisionOf(kv);
    const faults = isLast ? undefined : runCount === 0 && isCutOff ? cutOff(world) : injectFault(world);
    const [result] = await Promise.allSettled([prepared.apply(), faults]);
    if (result.status === 'rejected')
      expect(result.reason).toMatchObject({ code: expect.stringMatching(/TIMEOUT|UNAVAIL/) });
    else firstComplete ??= { run: { from, to: await revisionOf(kv) }, writes: prepared.writes() };
    for (const key of prepared.unverified) unverified.add(key);
    isReverting = !isLast;
  }
  await Promise.all(writers);
  const actual = await readState(kv);
  for (const { key } of laterWrites) if (unverified.has(key) && model[key] === undefined) delete actual[key];
  expect(actual).toEqual(model);

  const { run, writes } = firstComplete ?? expect.unreachable('no run has ended');
  if (!isCompacted) await checkTakeBack(world, periodOfWrites(writes, run) ?? expect.unreachable(), writes);
  cluster.check();
});
