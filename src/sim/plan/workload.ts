// Generates the clients of a simulated run and their operations. There are few keys, so that operations
// conflict. The first requests come before the bootstrap, so they must wait or fail with an accurate error.

import { Prng } from '../../base/prng.js';
import { leaderPlaceholder, type Fault } from './faults.js';
import type { StepKind } from '../history/steps.js';
import type { ClientPlan, Plan, PlannedOperation, PlannedStep } from './plan.js';

export function planClients(random: Prng): ClientPlan[] {
  const nearestShare = random.pick([0, 0.5, 1]);
  const clients: ClientPlan[] = Array.from({ length: random.integer(2, 5) }, (_, i) => ({
    name: `c${i + 1}`,
    concurrency: random.pick([1, 2, 8]),
    timeoutMs: random.pick([1_000, 5_000, 20_000]),
    ...(random.chance(nearestShare) ? { readFrom: 'nearest' } : {}),
  }));
  if (!random.chance(0.3)) return clients;
  const compactsEveryMs = random.pick([200, 1_000, 5_000]);
  return clients.map((client, i) => (i === 0 ? { ...client, compactsEveryMs } : client));
}

/**
 * Requests that are clustered after a fault start within this time. A leader typically survives this long
 * without a quorum.
 */
const afterFaultWindowMs = 300;

/** Runs longer than this use a lower request rate, because they test elapsed time, not load. */
const longRunMs = 100_000;

export function planOperations(
  random: Prng,
  clients: readonly ClientPlan[],
  safetyMs: number,
  faults: readonly Fault[],
): PlannedOperation[] {
  const perSecond = random.pick(safetyMs > longRunMs ? [1, 2] : [2, 5, 10]);
  const keys = Array.from({ length: random.integer(2, 8) }, (_, i) => `key/${i}`);
  const readShare = random.pick([0.2, 0.5, 0.7]);
  const valueBytesMax = random.pick([16, 16, 300, 20_000]);
  // In half of the runs, most requests cluster where a fault starts or ends, because bugs hide in those
  // transitions.
  const hotspots = random.chance(0.5) ? pickBurstTimes(random, faults, safetyMs) : [];
  const operations: PlannedOperation[] = [];
  for (const client of clients.keys()) {
    let atMs = random.integer(0, 1_000);
    while (atMs < safetyMs) {
      const isRead = random.chance(readShare);
      const isMoved = hotspots.length > 0 && random.chance(0.7);
      operations.push({
        atMs: isMoved ? Math.min(safetyMs - 1, random.pick(hotspots) + random.integer(0, afterFaultWindowMs)) : atMs,
        client,
        kind: isRead ? (random.chance(0.25) ? 'range' : 'get') : random.chance(0.2) ? 'delete' : 'put',
        key: random.pick(keys),
        condition: random.chance(0.7) ? 'any' : random.chance(0.2) ? 'absent' : 'known',
        valueBytes: random.chance(0.8) ? 16 : random.integer(16, valueBytesMax),
      });
      atMs += 1 + Math.floor(-Math.log(1 - random.fraction()) * (1_000 / perSecond));
    }
  }
  return withSecondKeyWrites(operations).sort((a, b) => a.atMs - b.atMs);
}

/**
 * In half of the runs, turns some puts into transactions that also write a second key, the twin. Uses its own
 * generator so that later draws are unaffected.
 */
function withSecondKeyWrites(operations: readonly PlannedOperation[]): PlannedOperation[] {
  const random = new Prng(operations.length);
  const share = random.pick([0, 0.3]);
  return operations.map((operation) =>
    operation.kind === 'put' && random.chance(share) ? { ...operation, withTwin: true } : operation,
  );
}

/**
 * The times at which a cut starts or ends, or a crash or pause starts. Also just before corruption, so that
 * the newest writes are not in the store yet.
 */
function faultTimesMs(faults: readonly Fault[], safetyMs: number): number[] {
  return faults
    .flatMap((fault) => {
      if (fault.kind === 'cut') return [fault.atMs, fault.untilMs];
      if (fault.kind === 'damage') return [fault.atMs - afterFaultWindowMs - 50];
      return fault.kind === 'crash' || fault.kind === 'pause' ? [fault.atMs] : [];
    })
    .filter((atMs) => atMs > 0 && atMs < safetyMs);
}

/** Picks the times to cluster requests at. Some runs pick few, so that many requests coincide. */
function pickBurstTimes(random: Prng, faults: readonly Fault[], safetyMs: number): readonly number[] {
  // Prefer leader isolations: the old leader keeps responding for less than an election timeout.
  const depositions = faults.filter(
    (fault) => fault.kind === 'cut' && fault.ways.some(([from]) => from === leaderPlaceholder.name),
  );
  const chosen = depositions.length > 0 && random.chance(0.7) ? depositions : faults;
  const all = faultTimesMs(chosen, safetyMs);
  if (all.length === 0) return [];
  return Array.from({ length: random.pick([3, 10, 30]) }, () => random.pick(all));
}

/** The share of the plans that has transactions on lists, sets and counters. */
const transactionsProbability = 0.4;
/** The number of transactions is limited because every read returns a whole list, and lists only grow. */
const transactionsMax = 150;

interface KeyGroup {
  readonly keys: readonly string[];
  readonly writeStepKind: StepKind;
  /** The maximum number of steps per transaction. On lists and counters each step uses a different key. */
  readonly stepsMax: number;
}

/**
 * These keys sort before all others, so range reads never see them. There are few lists, so that transactions
 * overlap in more than one.
 */
const keyGroups = {
  list: {
    keys: ['grown/list/0', 'grown/list/1', 'grown/list/2', 'grown/list/3'],
    writeStepKind: 'append',
    stepsMax: 3,
  },
  set: { keys: ['grown/set'], writeStepKind: 'add', stepsMax: 3 },
  number: { keys: ['grown/counter/0', 'grown/counter/1'], writeStepKind: 'increment', stepsMax: 2 },
} as const satisfies Partial<Record<StepKind, KeyGroup>>;

/**
 * Adds transactions to some plans. All clients start theirs at the same times, so that they conflict. The
 * times are those of other requests, and so cluster around faults.
 */
export function withTransactions(random: Prng, plan: Plan): Plan {
  const { operations, clients } = plan;
  // A required number of bulk writes assumes that they get most of the stores' time.
  if (!random.chance(transactionsProbability) || plan.steady?.bulkWritesMin !== undefined) return plan;
  const readsFirstShare = random.pick([0, 0.5, 1]);
  const every = Math.max(2 * clients.length, Math.ceil((operations.length * clients.length) / transactionsMax));
  const more = operations.flatMap((operation, i) => {
    if (i % every !== 0) return [operation];
    const { atMs } = operation;
    return [operation, ...clients.map((_, client) => generateTransaction(random, atMs, client, readsFirstShare))];
  });
  return { ...plan, operations: more };
}

function generateTransaction(random: Prng, atMs: number, client: number, readsFirstShare: number): PlannedOperation {
  const read = random.pick(['list', 'list', 'list', 'set', 'number', 'number'] as const);
  const { keys, writeStepKind, stepsMax } = keyGroups[read];
  const first = random.integer(0, keys.length - 1);
  const steps = Array.from({ length: random.integer(1, stepsMax) }, (_, i): PlannedStep => {
    return { op: random.chance(0.6) ? writeStepKind : read, key: keys[(first + i) % keys.length] ?? keys[0] };
  });
  const ordinary = { condition: 'any', valueBytes: 16 } as const;
  // Counters are always incremented on the server. If the client read first and then wrote with a compare,
  // the compare would hide a retry that is applied twice.
  const readsFirst = read === 'list' && random.chance(readsFirstShare);
  return { atMs, client, kind: 'transaction', key: keys[first] ?? keys[0], ...ordinary, steps, readsFirst };
}
