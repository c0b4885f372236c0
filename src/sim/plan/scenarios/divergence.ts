// Simulator scenarios in which replicas diverge: a disk rollback makes a majority lose committed entries, or
// a member's state no longer matches its log. ../README.md lists the guarantees that remain.

import type { Prng } from '../../../base/prng.js';
import { forceLeaderFaults } from '../compound-faults.js';
import type { Fault } from '../faults.js';
import type { Knobs, Plan } from '../plan.js';
import { isolateNode } from '../topologies.js';

type DivergenceScenario = Partial<Plan> & { readonly faults: readonly Fault[] };

/** Keeps the whole log, so that only a member being rebuilt needs a snapshot. */
const longLogSettings: Partial<Knobs> = { snapshotLogEntriesMax: 100_000, snapshotLogBytesMax: 268_435_456 };

/**
 * The leader commits writes with one or both followers. It is then isolated, and those followers' disks are
 * rolled back. They elect a leader that lacks acknowledged writes, continue, and finally reconnect to the old
 * leader.
 */
export function lostCommittedEntries(random: Prng, plan: Plan): DivergenceScenario {
  const machines = plan.machines.slice(0, 3);
  const names = machines.map(({ name }) => name);
  const leader = random.integer(0, 2);
  const others = [(leader + 1) % 3, (leader + 2) % 3] as const;
  const helper = random.pick(others);
  const late = others[0] === helper ? others[1] : others[0];
  const copyMs = 5_000;
  const backAtMs = copyMs + random.integer(1_500, 4_000);
  const untilMs = backAtMs + random.integer(1_500, 6_000);
  const rollBack = (node: number): Fault => {
    return { kind: 'rollback', atMs: copyMs, node, backAtMs, downMs: random.integer(50, 300), atOnce: true };
  };
  const isMajority = random.chance(0.3);
  const cutOffLateNode: Fault = {
    kind: 'cut',
    atMs: copyMs + 1,
    untilMs: backAtMs,
    refuses: true,
    ways: isolateNode(names[late] ?? '', names),
  };
  return {
    machines,
    faults: [
      ...forceLeaderFaults(3, leader, 2_500, 800),
      rollBack(helper),
      isMajority ? rollBack(late) : cutOffLateNode,
      { kind: 'cut', atMs: backAtMs - 2, untilMs, refuses: true, ways: isolateNode(names[leader] ?? '', names) },
    ],
    core: { nodes: [...others].sort(), others: [{ node: leader, state: 'sick' }] },
    // No compaction: the checker could not distinguish records compacted from the lost history from records
    // missing in the surviving one.
    clients: plan.clients.map(({ compactsEveryMs: _never, ...client }) => client),
    ...losslessEnvironment(plan),
  };
}

/** Twice alters one member's state, so that it matches neither its log nor its peers. */
export function divergedStateMachines(random: Prng, plan: Plan): DivergenceScenario {
  const node = random.integer(0, plan.machines.length - 1);
  const faults = [5_000, 12_000].map((atMs): Fault => {
    const when = { atMs: atMs + random.integer(0, 2_000), downMs: random.integer(50, 1_000) };
    return { kind: 'damage', ...when, node, damage: 'otherState', position: 0 };
  });
  return { faults, ...losslessEnvironment(plan) };
}

function losslessEnvironment({ conditions, knobs }: Plan): Pick<Plan, 'peerMode' | 'conditions' | 'knobs'> {
  const calm = { ...conditions, loss: 0, duplication: 0, reordering: 0 };
  return { peerMode: 'tcp', conditions: calm, knobs: { ...knobs, ...longLogSettings } };
}
