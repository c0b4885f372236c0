// Every plan that once found a bug, shrunk and described. Plans are stored instead of seeds, because a seed's
// plan changes whenever the generator does.

import { readFileSync } from 'node:fs';
import { readPlan } from '../../src/sim/plan/file.js';
import { planOf } from '../../src/sim/plan/generate.js';
import { leaderPlaceholder, type Fault } from '../../src/sim/plan/faults.js';
import type { Plan, PlannedOperation } from '../../src/sim/plan/plan.js';
import { fastTiming } from '../../src/sim/plan/timings.js';

export interface Regression {
  /** What was wrong, and where. */
  readonly found: string;
  readonly plan: Plan;
}

/** A seed's plan without clients, and with only these faults. */
export function planWith(seed: number, faults: readonly Fault[], safetyMs = 8_000): Plan {
  const plan = planOf(seed, { nodes: 3, safetyMs, healMs: 12_000 });
  // Everything heals at the end, whatever else the seed says.
  const core = { nodes: [0, 1, 2], others: [] };
  const knobs = { ...fastTiming, ...plan.knobs };
  return {
    ...plan,
    core,
    knobs,
    clients: [],
    operations: [],
    peerMode: 'tcp',
    families: ['by hand'],
    faults,
  };
}

export const regressions: readonly Regression[] = [
  {
    found:
      'server: a full disk while the log is made was taken for a fault of the peer ' + 'link; the node waited for ever',
    plan: planWith(2, [{ kind: 'fullDisk', atMs: 0, untilMs: 6_000, node: 0, freeBytes: 30_000 }]),
  },
  {
    found: 'server: the store of an idle node stayed behind by entries without effects that came during a batch',
    plan: planWith(4, [
      ...[0, 1, 2].map((node): Fault => {
        return { kind: 'slowDisk', atMs: 900, untilMs: 7_900, node, factor: 500 };
      }),
      { kind: 'restart', atMs: 6_200, node: leaderPlaceholder.position, downMs: 200 },
      { kind: 'restart', atMs: 7_200, node: leaderPlaceholder.position, downMs: 200 },
    ]),
  },
  {
    found:
      'raft: a follower whose read of its own log failed once, under a steady leader, never applied ' +
      'anything again (seed 52)',
    plan: readsOfTheLogFail(),
  },
  {
    found: 'server: a leader whose disk was full kept the whole cluster from taking writes (seed 60029)',
    plan: leaderWithFullDisk(),
  },
  {
    found:
      'sim: a log was damaged while the removal of another member was on its way to the leader, which ' +
      'left two votes and one of them without its data (seed 1704803)',
    plan: corruptionBeforeGc(),
  },
  {
    found:
      'sim: a node that was too old for the cluster exited just after a newer version was installed, ' +
      'and the exit counted as a crash (seed 7100027)',
    plan: readPlan(readFileSync(new URL('upgrade-before-exit.json', import.meta.url), 'utf8')),
  },
  {
    found: 'raft: with syncs longer than the election timeout, the vote split in every term (seed 8302059)',
    plan: simultaneousCandidates(),
  },
  {
    found:
      'sim: a repaired log hid a corrupt store, so a removal left two voters and one of them without its ' +
      'data (seed 9201660)',
    plan: corruptStoreAfterLogRepair(),
  },
];

/** Four of five members campaign at once, and every sync takes 2.4 s. */
function simultaneousCandidates(): Plan {
  const productionTiming = {
    heartbeatIntervalMs: 100,
    electionTimeoutMsMin: 1_000,
    electionTimeoutMsMax: 2_000,
    diskHungMs: 5_000,
    startElectionMsMin: 200,
  };
  const plan = withPuts(planWith(1, [], 45_000));
  const machines = [13, 296, 30, 251, 144].map((startAtMs, i) => {
    const clock = { clockRate: 1, clockStartMs: 0, wallOffsetMs: 1_700_000_000_000 };
    return { name: `n${i + 1}`, ...clock, eventCostUs: 0, clockReadCostUs: 0, startAtMs };
  });
  return {
    ...plan,
    seed: 5,
    machines,
    core: { nodes: [0, 1, 2, 3, 4], others: [] },
    knobs: { ...plan.knobs, ...productionTiming },
    conditions: { loss: 0, duplication: 0, reordering: 0, latencyUsMin: 200, latencyUsMean: 500 },
    disk: { writeUsMin: 5, writeUsMean: 100, syncUsMin: 2_400_000, syncUsMean: 48_000, unitBytes: 4_096 },
    clients: [{ name: 'c1', concurrency: 8, timeoutMs: 20_000 }],
    operations: plan.operations.map((operation, i) => ({ ...operation, atMs: 1_000 * i })),
    steady: { fromMs: 30_000, electionsMax: 0, silenceMsMax: 12_000 },
  };
}

function corruptionBeforeGc(): Plan {
  const plan = planWith(1, [
    { kind: 'changeMember', atMs: 4_000, node: 2, change: 'remove' },
    { kind: 'damage', atMs: 4_001, node: 1, downMs: 2_000, damage: 'misdirected', position: 0.1 },
  ]);
  return { ...withPuts(plan), spares: [] };
}

/** n2 reads its corrupt record only when it sends a snapshot to the joining node. */
function corruptStoreAfterLogRepair(): Plan {
  const plan = planWith(1, [
    { kind: 'damage', atMs: 3_000, node: 1, downMs: 200, damage: 'storeValue', position: 0.7 },
    { kind: 'damage', atMs: 4_000, node: 1, downMs: 200, damage: 'misdirected', position: 0.1 },
    { kind: 'changeMember', atMs: 6_000, node: 2, change: 'remove' },
    { kind: 'changeMember', atMs: 6_500, node: 1, change: 'transfer' },
    { kind: 'join', atMs: 7_000, node: 3, name: 's1' },
  ]);
  const spares = plan.machines.slice(0, 1).map((machine) => ({ ...machine, name: 's1' }));
  return { ...withPuts(plan), spares, knobs: { ...plan.knobs, snapshotLogEntriesMax: 10 } };
}

/** The leader's disk fills permanently, while the others have free space. */
function leaderWithFullDisk(): Plan {
  const { position: node } = leaderPlaceholder;
  const plan = withPuts(planWith(1, [{ kind: 'fullDisk', atMs: 6_000, untilMs: 8_000, node, freeBytes: 0 }]));
  // With this seed, that node is the leader.
  return { ...plan, core: { nodes: [0, 1], others: [{ node: 2, state: 'sick' }] } };
}

function withPuts(plan: Plan): Plan {
  const operations = Array.from({ length: 40 }, (_, i): PlannedOperation => {
    return { atMs: 1_500 + 100 * i, client: 0, kind: 'put', key: 'key', condition: 'any', valueBytes: 50 };
  });
  return { ...plan, clients: [{ name: 'c1', concurrency: 4, timeoutMs: 5_000 }], operations };
}

/** Entries that are applied one by one, from the disk, whose reads fail now and then. */
function readsOfTheLogFail(): Plan {
  const faults = [2_000, 2_500, 3_000, 4_000].flatMap((atMs) =>
    [0, 1, 2].map((node): Fault => ({ kind: 'failDisk', atMs, node, operation: 'read' })),
  );
  const plan = planWith(1, faults);
  const operations = Array.from({ length: 60 }, (_, i): PlannedOperation => {
    return { atMs: 1_500 + 40 * i, client: 0, kind: 'put', key: 'key', condition: 'any', valueBytes: 500 };
  });
  return {
    ...plan,
    knobs: { ...plan.knobs, entryCacheBytesMax: 1_000, applyBytesMax: 1 },
    clients: [{ name: 'c1', concurrency: 8, timeoutMs: 10_000 }],
    operations,
  };
}
