// Chooses the core: the majority of nodes that is healed at the end of a run and must converge without the
// others, which stay faulty. ../README.md lists the cases that no guarantee covers and that are never
// generated.

import type { Prng } from '../../base/prng.js';
import { corruptedNodes, wipedNodes } from './corruption-limits.js';
import type { PermanentFault, HealedQuorumPlan, Fault } from './faults.js';
import { forceLeaderFaults } from './compound-faults.js';

/** `stuck` is weighted higher because it matters only in the rare case that the node was the leader. */
const permanentFaults: readonly PermanentFault[] = [
  'dead',
  'cut',
  'deaf',
  'mute',
  'flapping',
  'sick',
  'stuck',
  'stuck',
  'stuck',
];

/** Adds faults that make the permanently faulty node likely to be the leader when the others heal. */
export function forceLeaderBeforeHealing(
  random: Prng,
  safetyMs: number,
  nodes: number,
  core: HealedQuorumPlan,
): Fault[] {
  const [left, ...more] = core.others;
  if (left === undefined || more.length > 0 || left.state === 'dead' || left.state === 'sick') return [];
  if (nodes < 3 || random.chance(0.4)) return [];
  return forceLeaderFaults(nodes, left.node, safetyMs - 2_200, 1_700);
}

/** Returns `undefined` if every node heals. */
export function planHealedQuorum(random: Prng, nodes: number, faults: readonly Fault[]): HealedQuorumPlan | undefined {
  const gone = wipedNodes(faults);
  // In a run with corruption, only wiped nodes are left out of the core, because a member that repairs itself
  // needs a response from every other member.
  const left = new Set<number>(gone);
  const majority = Math.floor(nodes / 2) + 1;
  const mayLose = corruptedNodes(faults).length === 0 && nodes > majority && random.chance(0.5);
  const losses = mayLose ? random.integer(1, nodes - majority) : 0;
  while (left.size < Math.max(losses, gone.length)) left.add(random.integer(0, nodes - 1));
  if (left.size === 0) return undefined;
  const positions = Array.from({ length: nodes }, (_, i) => i);
  return {
    nodes: positions.filter((node) => !left.has(node)),
    others: positions
      .filter((node) => left.has(node))
      .map((node) => ({ node, state: gone.includes(node) ? 'sick' : random.pick(permanentFaults) })),
  };
}
