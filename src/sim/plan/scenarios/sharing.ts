// The simulator scenario for a shared cluster: bulk writers offer more than slow links and disks can take, beside a
// quiet client and lock holders. Runs without other faults must keep every lease and serve the quiet client promptly.

import type { Prng } from '../../../base/prng.js';
import { defaultNodeConfig } from '../../../server/config/node-config.js';
import type { Fault, Route } from '../faults.js';
import type { ClientPlan, LeaseholderPlan, Plan, PlannedOperation } from '../plan.js';
import { killFault, steadyLoad } from './slowness.js';

const safetyMs = 18_000;
const locksAtMs = 6_000;
const bulkAtMs = 8_000;
const bytesPerSecond = 1_000_000;
/** The links need twelve seconds for this, which is longer than the bulk writers' timeouts. */
const bulkBytes = 12 * bytesPerSecond;
const quietWaitMsMax = 1_500;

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
  return { ...shared, faults: [throttle], steady };
}

function planBulkWrites(random: Prng, writerCount: number): PlannedOperation[] {
  const valueBytes = random.pick([20_000, 50_000]);
  const spreadMs = random.pick([0, 3_000]);
  return Array.from({ length: bulkBytes / valueBytes }, (_, i) => {
    const atMs = bulkAtMs + random.integer(0, spreadMs);
    return { atMs, client: 1 + (i % writerCount), kind: 'put', key: `bulk/${i}`, condition: 'any', valueBytes };
  });
}

/** These faults cause retries, so that one copy of a write may be refused while another is applied. */
function planOtherFaults(random: Prng, names: readonly string[], writers: readonly ClientPlan[]): Fault[] {
  const pickMs = (): number => random.integer(bulkAtMs, safetyMs - 2_000);
  const ways = writers.flatMap(({ name }) => names.map((node): Route => [name, node]));
  const resets = Array.from({ length: random.integer(1, 4) }, (): Fault => ({ kind: 'reset', atMs: pickMs(), ways }));
  return random.chance(0.5) ? resets : [...resets, killFault(pickMs(), 1_500)];
}
