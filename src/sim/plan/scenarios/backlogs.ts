// The simulator scenario for background work: writers overwrite a few keys faster than some of the stores can write
// or delete history. Runs without other faults must keep every store and log within a bound, keep every lease, serve a
// quiet client promptly, and let the writers use most of what the slow stores allow.

import type { Prng } from '../../../base/prng.js';
import { kibibyte, mebibyte } from '../../../base/settings.js';
import type { Fault } from '../faults.js';
import type { ClientPlan, Plan, PlannedOperation } from '../plan.js';
import { bulkKeyPrefix } from './sharing.js';
import { steadyLoad } from './slowness.js';

const safetyMs = 40_000;
const bulkAtMs = 6_000;
const valueBytes = 2 * kibibyte;
/** A slow store takes this long for each value, so it handles 20 a second. The writers offer three times as many. */
const recordMs = 50;
const offeredPerSecond = 60;
const bulkSeconds = (safetyMs - bulkAtMs) / 1_000;
const quotaBytes = mebibyte;

export function writersBesideSlowStores(random: Prng, plan: Plan): Partial<Plan> & Pick<Plan, 'faults'> {
  const machines = plan.machines.slice(0, 3);
  const base = steadyLoad(random, { ...plan, machines, clients: plan.clients.slice(0, 1) }, safetyMs);
  const writers = [2, 3].map((number): ClientPlan => ({ name: `c${number}`, concurrency: 4, timeoutMs: 20_000 }));
  const msPerKiB = (recordMs * kibibyte) / valueBytes;
  const cost = random.chance(0.7)
    ? { deleteMsPerKiB: msPerKiB, writeMsPerKiB: 0 }
    : { deleteMsPerKiB: 0, writeMsPerKiB: msPerKiB };
  // Any node may be the leader, so the runs cover a slow leader, minority and majority.
  const slowStores = random
    .pick([[0], [0, 1], [1, 2], [0, 1, 2]])
    .map((node): Fault => ({ kind: 'slowStore', atMs: 0, untilMs: safetyMs, node, ...cost }));
  const shared: Partial<Plan> = {
    ...base,
    clients: [
      ...base.clients.map((client) => ({ ...client, compactsEveryMs: 1_000, readFrom: 'leader' as const })),
      ...writers,
    ],
    operations: [...base.operations, ...planOverwrites(writers.length)],
    leaseholders: [{ client: 0, atMs: bulkAtMs, ttlMs: 3_000, holdsMs: safetyMs, endsBy: 'revoking' }],
    disk: { ...plan.disk, unitBytes: 4_096, syncUsMin: 50, syncUsMean: 1_000 },
    store: { readUsMean: 20, batchUsMin: 100, batchUsMean: 2_000 },
    knobs: {
      ...base.knobs,
      segmentBytes: 64 * kibibyte,
      quotaBytes,
      groupBytesMax: 16 * kibibyte,
      groupIntervalMs: 500,
      snapshotLogEntriesMax: 100_000,
      snapshotLogBytesMax: quotaBytes / 4,
      gcSliceRecords: 2,
      gcAllowanceBytes: 32 * kibibyte,
    },
  };
  if (random.chance(0.4)) return { ...shared, faults: [...slowStores, ...planCrashes(random)] };
  const limits = { quietWaitMsMax: 3_000, historyBytesMax: mebibyte, logBytesMax: quotaBytes };
  const bulkWritesMin = Math.floor((0.6 * bulkSeconds * 1_000) / recordMs);
  const steady = { fromMs: bulkAtMs, electionsMax: 0, silenceMsMax: 3_000, bulkWritesMin, ...limits };
  return { ...shared, faults: slowStores, steady };
}

function planOverwrites(writerCount: number): PlannedOperation[] {
  return Array.from({ length: offeredPerSecond * bulkSeconds }, (_, index) => ({
    atMs: bulkAtMs + Math.floor((1_000 * index) / offeredPerSecond),
    client: 1 + (index % writerCount),
    kind: index % 7 === 0 ? 'delete' : 'put',
    key: bulkKeyPrefix + (index % 20),
    condition: 'any',
    valueBytes,
  }));
}

/** The crashes interrupt the deletion of a slice, and the nodes restart with a backlog in their logs. */
function planCrashes(random: Prng): Fault[] {
  return Array.from({ length: random.integer(2, 6) }, () => ({
    kind: 'crash',
    atMs: random.integer(bulkAtMs + 2_000, safetyMs - 2_000),
    node: random.integer(0, 2),
    downMs: random.pick([200, 3_000]),
    afterEffects: random.integer(0, 20),
    machine: 'power',
    unsynced: 'none',
    entries: 'none',
  }));
}
