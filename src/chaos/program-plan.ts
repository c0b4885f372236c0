// The default plan of a run with the user's programs. It has one fault at a time, and every second one kills a
// service. `faults/pacer.ts` delays each fault until the programs work again. No side effects.

import { Prng } from '../base/prng.js';
import { planLeaseFaults, type ChaosPlan, type PlannedFault, type PlanOptions } from './plan.js';

/** The built-in load runs at this share of its usual rate, which leaves the CPU to the programs. */
export const pacedRequestRateScale = 0.25;

interface FaultChoice extends Pick<PlannedFault, 'kind' | 'scope' | 'blocksResponses'> {
  readonly rangeMs: readonly [number, number];
}

const serviceKill: FaultChoice = { kind: 'app-kill', scope: 'any', rangeMs: [100, 600] };

/**
 * A round has one choice from each row. The order is fixed, so that a run that gets through only a few faults has
 * those that find the most bugs.
 */
const round: readonly (readonly FaultChoice[])[] = [
  // A write whose response is late has an unknown outcome, which tests the program's retries.
  [{ kind: 'clients', scope: 'all', blocksResponses: true, rangeMs: [2_000, 3_500] }],
  [{ kind: 'kill', scope: 'leader', rangeMs: [200, 1_000] }],
  [
    { kind: 'isolate', scope: 'leader', rangeMs: [2_000, 3_500] },
    { kind: 'split', scope: 'any', rangeMs: [2_000, 3_500] },
  ],
  [{ kind: 'app-restart', scope: 'any', rangeMs: [100, 600] }],
  [{ kind: 'app-pause', scope: 'any', rangeMs: [500, 3_000] }],
  [
    { kind: 'pause', scope: 'leader', rangeMs: [1_000, 3_000] },
    { kind: 'pause', scope: 'majority', rangeMs: [2_000, 6_000] },
    { kind: 'reset', scope: 'all', rangeMs: [100, 100] },
    { kind: 'slow', scope: 'all', rangeMs: [2_000, 3_000] },
  ],
  [{ kind: 'certificates', scope: 'all', rangeMs: [500, 1_000] }],
];

/** How long the programs work between their recovery and the next fault. */
const workRangeMs = [300, 900] as const;

/** The times are those of a run in which everything recovers at once, so a real run does not reach the last faults. */
export function makeProgramPlan({ seed, nodes, durationMs, faults: names }: PlanOptions): ChaosPlan {
  const prng = new Prng(seed);
  const rows = round
    .map((row) => row.filter(({ kind }) => names.includes(kind)))
    .filter((row) => row.length > 0)
    .flatMap((row) => (names.includes(serviceKill.kind) ? [row, [serviceKill]] : [row]));
  const faults: PlannedFault[] = [];
  for (let atMs = prng.integer(...workRangeMs); atMs < durationMs && rows.length > 0;) {
    const { rangeMs, ...choice } = prng.pick(rows[faults.length % rows.length] ?? []);
    const lengthMs = Math.min(prng.integer(...rangeMs), durationMs - atMs);
    faults.push({ id: faults.length + 1, ...choice, atMs, durationMs: lengthMs, dice: prng.uint32() });
    atMs += lengthMs + prng.integer(...workRangeMs);
  }
  const plan = { version: 1, seed, nodes, durationMs, isPaced: true, faults } as const;
  // The planned times do not show which fault is active when a lease fault is due. It waits for that one by itself.
  return names.includes('app-pause') ? { ...plan, leaseFaults: planLeaseFaults({ ...plan, faults: [] }) } : plan;
}
