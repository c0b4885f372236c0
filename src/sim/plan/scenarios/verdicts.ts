// The simulator scenario for the checker of verdicts (run/verdicts.ts): long disk faults, crashes and cut links under a
// steady load, with production timing. It has no other network faults, no full disks and no quota, because a cluster can
// lose its quorum through those without any node being at fault.

import type { Prng } from '../../../base/prng.js';
import { leaderPlaceholder, type Fault } from '../faults.js';
import type { Plan, VerdictGoal } from '../plan.js';
import { steadyLoad } from './slowness.js';

const safetyMs = 120_000;
const firstFaultAtMs = 8_000;

/**
 * A store starts its next write within a second, and a call is hung after 5 s. Writes need longest to resume when
 * the election and each entry wait for a slow disk.
 */
const verdicts: VerdictGoal = { noticeMs: 10_000, resumeMs: 30_000 };

export function faultsUnderVerdicts(random: Prng, plan: Plan): Partial<Plan> & Pick<Plan, 'faults'> {
  const machines = plan.machines.slice(0, random.chance(0.7) ? 3 : 5);
  const faults: Fault[] = [];
  const endMs = random.chance(0.1) ? 0 : safetyMs - 10_000;
  for (
    let atMs = firstFaultAtMs + random.integer(0, 5_000);
    atMs < endMs;
    atMs += random.pick([500, 4_000, 14_000, 25_000])
  ) {
    const node = random.chance(0.25) ? leaderPlaceholder.position : random.integer(0, machines.length - 1);
    // The longest outlasts the checker's wait and its trial together.
    const forMs = Math.min(safetyMs - atMs, random.pick([3_000, 8_000, 20_000, 60_000, 60_000]));
    faults.push(random.chance(0.3) ? cutLink(random, machines, atMs, forMs) : createFault(random, atMs, node, forMs));
  }
  return { ...steadyLoad(random, { ...plan, machines }, safetyMs), faults, verdicts };
}

function cutLink(random: Prng, machines: Plan['machines'], atMs: number, forMs: number): Fault {
  const one = random.pick(machines).name;
  const other = random.pick(machines.filter(({ name }) => name !== one)).name;
  return {
    kind: 'cut',
    atMs,
    untilMs: atMs + forMs,
    ways: [
      [one, other],
      [other, one],
    ],
    refuses: random.chance(0.5),
  };
}

function createFault(random: Prng, atMs: number, node: number, forMs: number): Fault {
  const kind = random.pick(['hungLog', 'hungLog', 'hungStore', 'hungStore', 'stuckDisk', 'slowDisk', 'crash'] as const);
  if (kind === 'slowDisk') return { kind, atMs, node, untilMs: atMs + forMs, factor: random.pick([100, 500, 1_500]) };
  if (kind !== 'crash') return { kind, atMs, node, forMs };
  return { kind, atMs, node, downMs: forMs, machine: 'kill', unsynced: 'all', entries: 'all', afterEffects: 0 };
}
