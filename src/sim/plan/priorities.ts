// Gives the machines of some runs priorities for leadership, so that the resulting transfers meet every fault.

import type { Prng } from '../../base/prng.js';
import type { Plan } from './plan.js';
import { scenarioNames } from './scenarios.js';

const runShare = 0.25;

/** A scripted scenario gets none, because it decides itself which node leads. */
export function withPriorities(random: Prng, plan: Plan): Plan {
  if (plan.families.some((name) => scenarioNames.includes(name)) || !random.chance(runShare)) return plan;
  // A machine that never heals may take the leadership and lose it again after the others have converged.
  const heals = (index: number): boolean => plan.core?.nodes.includes(index) ?? true;
  const machines = plan.machines.map((machine, index) => ({
    ...machine,
    priority: heals(index) ? random.integer(0, 3) : 0,
  }));
  return { ...plan, machines };
}
