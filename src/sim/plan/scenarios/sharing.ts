// The simulator scenario for a shared cluster: bulk writers offer more than slow links and disks can take, beside a
// quiet client and lock holders. Runs without other faults must keep every lease and serve the quiet client promptly.
// Some runs instead offer a burst that fits its timeout, on uneven disks and after a pause. All of it must succeed.

import type { Prng } from '../../../base/prng.js';
import { defaultNodeConfig } from '../../../server/config/node-config.js';
import { leaderPlaceholder, type Fault, type Route } from '../faults.js';
import type { ClientPlan, LeaseholderPlan, Plan, PlannedOperation } from '../plan.js';
import { killFault, steadyLoad } from './slowness.js';

export const bulkKeyPrefix = 'bulk/';
const safetyMs = 18_000;
const locksAtMs = 6_000;
const bulkAtMs = 8_000;
const bytesPerSecond = 1_000_000;
/** The links need twelve seconds for this, which is longer than the bulk writers' timeouts. */
const bulkBytes = 12 * bytesPerSecond;
const quietWaitMsMax = 1_500;
const burstTimeoutMs = 10_000;
/** The longest sync of a run with a burst, apart from the tail of the jitter. */
const slowSyncMs = 200;

export function bulkWritersBesideLocks(random: Prng, plan: Plan): Partial<Plan> & Pick<Plan, 'faults'> {
  const machines = plan.machines.slice(0, 3);
  const base = steadyLoad(random, { ...plan, machines, clients: plan.clients.slice(0, 1) }, safetyMs);
  const writers = Array.from({ length: random.pick([1, 8, 16]) }, (_, i): ClientPlan => {
    return { name: `c${i + 2}`, concurrency: 1_000, timeoutMs: random.pick([4_000, 8_000]) };
  });
  const names = machines.map(({ name }) => name);
  const ways = names.flatMap((from) => names.filter((to) => to !== from).map((to): Route => [from, to]));
  const throttle: Fault = { kind: 'throttle', atMs: 0, untilMs: safetyMs, ways, bytesPerSecond, bufferBytesMax: 1e8 };
  const syncMs = random.pick([1, 20, 60]);
  const { snapshot, wal } = defaultNodeConfig;
  const shared = {
    ...base,
    clients: [...base.clients, ...writers],
    operations: [...base.operations, ...planBulkWrites(random, writers.length)],
    // The second one renews its lease on the connection of a bulk writer.
    leaseholders: [0, 1].map((client): LeaseholderPlan => ({
      client,
      atMs: locksAtMs,
      ttlMs: 3_000,
      holdsMs: safetyMs,
      endsBy: 'revoking',
    })),
    disk: { ...plan.disk, unitBytes: 4_096, syncUsMin: 800 * syncMs, syncUsMean: 200 * syncMs },
    knobs: {
      ...base.knobs,
      segmentBytes: 4 * 1_048_576,
      quotaBytes: wal.quotaBytes,
      groupBytesMax: 2 * 1_048_576,
      snapshotLogEntriesMax: snapshot.logEntriesMax,
      snapshotLogBytesMax: snapshot.logBytesMax,
    },
  };
  if (random.chance(0.5)) return { ...shared, faults: [throttle, ...planOtherFaults(random, names, writers)] };
  const steady = { fromMs: locksAtMs, electionsMax: 0, silenceMsMax: safetyMs, quietWaitMsMax };
  if (random.chance(0.5)) return { ...shared, faults: [throttle], steady };
  const burst = planBurst(random, shared.disk, writers.length, ways);
  return {
    ...shared,
    ...burst,
    clients: [...base.clients, ...writers.map((writer) => ({ ...writer, timeoutMs: burstTimeoutMs }))],
    operations: [...base.operations, ...burst.operations],
    steady: { fromMs: bulkAtMs, electionsMax: 0, silenceMsMax: safetyMs, completesBurst: true },
  };
}

/** A burst that needs at most half of the time that its timeout leaves after any pause. */
function planBurst(
  random: Prng,
  times: Plan['disk'],
  writerCount: number,
  ways: readonly Route[],
): Pick<Plan, 'disk' | 'faults' | 'operations'> {
  const linkBytesPerMs = 3_000;
  const untilMs = safetyMs;
  const faults: Fault[] = [
    { kind: 'throttle', atMs: 0, untilMs, ways, bytesPerSecond: 1_000 * linkBytesPerMs, bufferBytesMax: 1e8 },
  ];
  const hasJitter = random.chance(0.3);
  if (!hasJitter) {
    // An append is a write and a sync, and each can have a spike.
    const spikes = { atMs: random.pick([locksAtMs, bulkAtMs]), chance: random.pick([0.2, 0.4, 0.67]) };
    for (const node of [0, 1, 2])
      faults.push({ kind: 'diskSpikes', ...spikes, untilMs, node, spikeMs: slowSyncMs / 2 });
  }
  const pauseMs = random.pick([0, 400, 2_000]);
  const pause = { atMs: bulkAtMs + random.integer(0, 1_000), forMs: pauseMs };
  // A long pause of the leader would cause an election, so that one hits a writer.
  if (pauseMs > 400) faults.push({ kind: 'pauseClient', ...pause, client: 1 });
  else if (pauseMs > 0)
    faults.push({ kind: 'pause', ...pause, node: leaderPlaceholder.position, resume: 'timersFirst' });
  const valueBytes = 50_000;
  // The write that opens a session takes one sync, and the last write waits for two.
  const transferMs = (burstTimeoutMs - pauseMs) / 2 - 3 * slowSyncMs;
  const operations = Array.from({ length: (transferMs * linkBytesPerMs) / valueBytes }, (_, i) =>
    bulkWrite(i, writerCount, bulkAtMs, valueBytes),
  );
  return { faults, operations, disk: { ...times, syncUsMin: 50, syncUsMean: hasJitter ? 400 * slowSyncMs : 1_000 } };
}

function bulkWrite(index: number, writerCount: number, atMs: number, valueBytes: number): PlannedOperation {
  return {
    atMs,
    client: 1 + (index % writerCount),
    kind: 'put',
    key: bulkKeyPrefix + index,
    condition: 'any',
    valueBytes,
  };
}

function planBulkWrites(random: Prng, writerCount: number): PlannedOperation[] {
  const valueBytes = random.pick([20_000, 50_000]);
  const spreadMs = random.pick([0, 3_000]);
  return Array.from({ length: bulkBytes / valueBytes }, (_, i) =>
    bulkWrite(i, writerCount, bulkAtMs + random.integer(0, spreadMs), valueBytes),
  );
}

/** These faults cause retries, so that one copy of a write may be refused while another is applied. */
function planOtherFaults(random: Prng, names: readonly string[], writers: readonly ClientPlan[]): Fault[] {
  const pickMs = (): number => random.integer(bulkAtMs, safetyMs - 2_000);
  const ways = writers.flatMap(({ name }) => names.map((node): Route => [name, node]));
  const resets = Array.from({ length: random.integer(1, 4) }, (): Fault => ({ kind: 'reset', atMs: pickMs(), ways }));
  return random.chance(0.5) ? resets : [...resets, killFault(pickMs(), 1_500)];
}
