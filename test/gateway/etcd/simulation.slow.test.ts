// etcd clients on a simulated cluster with random faults. The Raft invariants are checked after every event, and
// the clients' history at the end. KVORUM_ETCD_SEEDS sets the number of seeds.

import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.js';
import { StoreTimeline, type StoredVersion } from '../../../src/sim/checkers/clients/timeline.js';
import { checkWatches } from '../../../src/sim/checkers/clients/watches.js';
import { Violations } from '../../../src/sim/checkers/violations.js';
import {
  checkByRevisions,
  checkExactlyOnce,
  checkLinearizability,
  testCluster,
  type KvorumClient,
  type TestCluster,
} from '../../../src/testing/index.js';
import { injectFaults } from '../faults.js';
import { counterKey, incrementUnderLock, keys, KvCaller, type Recording } from './simulation/callers.js';
import { Connection } from './simulation/connection.js';
import { recordOf, ResumingWatcher } from './simulation/watchers.js';

const seedCount = Number(process.env['KVORUM_ETCD_SEEDS'] || 1);
const faultsMs = 8_000;
const healedMs = 3_000;

/** Runs the clients through the faults, and until the watchers have caught up afterwards. */
async function run(cluster: TestCluster, recording: Recording): Promise<ResumingWatcher[]> {
  const prng = new Prng(cluster.seed);
  const connect = (): Connection => new Connection(cluster, prng);
  const repeat = async (step: () => Promise<void> | void, isDone: () => boolean): Promise<void> => {
    while (!isDone()) {
      await step();
      await cluster.advance(prng.integer(1, 60));
    }
  };
  const callers = ['e1', 'e2', 'e3'].map((name) => new KvCaller(name, connect(), recording));
  const steps = [
    ...callers.map((caller) => () => caller.step()),
    ...[connect(), connect()].map((connection) => () => incrementUnderLock(connection)),
  ];
  const watchers = [new ResumingWatcher('go', connect()), new ResumingWatcher('node', connect())];
  const stepWatchers = (): void => watchers.forEach((watcher) => watcher.step());
  let isOver = false;
  await Promise.all([
    injectFaults(cluster, prng, faultsMs).then(() => (isOver = true)),
    ...[...steps, stepWatchers].map((step) => repeat(step, () => isOver)),
  ]);
  await cluster.advance(healedMs);
  const { revision } = await cluster.client().put('end', '');
  const giveUpMs = cluster.now + 30_000;
  const haveCaughtUp = (): boolean => watchers.every(({ through = 0 }) => through >= revision);
  await repeat(stepWatchers, () => haveCaughtUp() || cluster.now > giveUpMs);
  expect(haveCaughtUp()).toBe(true);
  for (const watcher of watchers) watcher.disconnect();
  return watchers;
}

/** The store's own history of the keys, read through the native protocol. */
async function factsOf(kv: KvorumClient, ofKeys: readonly string[]): Promise<StoredVersion[]> {
  const facts: StoredVersion[] = [];
  for (const key of ofKeys) {
    for (const { revision, entry } of await kv.history(key, { limit: 10_000 })) {
      const { createRevision = 0, version = 0 } = entry ?? {};
      facts.push({
        revision,
        key,
        deleted: entry === undefined,
        value: entry?.text() ?? '',
        createRevision,
        version,
      });
    }
  }
  return facts.sort((a, b) => a.revision - b.revision);
}

test.each(Array.from({ length: seedCount }, (_, i) => i + 1))('etcd clients under faults, seed %i', async (seed) => {
  await using cluster = await testCluster({ seed, nodes: seed % 4 === 0 ? 5 : 3 });
  const recording: Recording = { operations: [], listings: [], staleReads: [] };
  const watchers = await run(cluster, recording);
  const { operations, listings, staleReads } = recording;
  expect(checkLinearizability(operations)).toMatchObject({ result: 'linearizable' });
  expect([...checkByRevisions(operations), ...checkExactlyOnce(operations), ...staleReads]).toEqual([]);

  const kv = cluster.client();
  const facts = await factsOf(kv, keys);
  const violations = new Violations(() => 0);
  checkWatches(
    watchers.map(({ record }) => record),
    [],
    facts,
    violations,
  );
  expect(violations.list).toEqual([]);

  const timeline = new StoreTimeline(facts);
  for (const { revision, start, limit, kvs, count } of listings) {
    const stored = timeline
      .range(start, Infinity, revision)
      .map(({ key, value, revision: modRevision, createRevision, version }) => ({
        key,
        value,
        modRevision,
        createRevision,
        version,
      }));
    expect([kvs.map(recordOf), count], `revision ${revision}`).toEqual([stored.slice(0, limit), stored.length]);
  }
  for (const { v, out } of operations) {
    if (typeof v !== 'string') continue;
    const times = facts.filter(({ value }) => value === v).length;
    expect({ ok: [1], fail: [0], unknown: [0, 1] }[out.st], `${v} (${out.st})`).toContain(times);
  }
  const increments = await factsOf(kv, [counterKey]);
  expect(increments.map(({ value }) => Number(value))).toEqual(increments.map(({ version }) => version));

  expect(Math.min(facts.length, listings.length)).toBeGreaterThan(20);
  expect(Math.min(increments.length, ...watchers.map(({ streamCount }) => streamCount))).toBeGreaterThan(1);
  cluster.check();
});
