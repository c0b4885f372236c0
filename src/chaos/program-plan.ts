// The default plan of a run with the user's programs. It has one fault at a time: two partitions, and then rounds in
// which every second fault kills a service. `faults/pacer.ts` delays each fault until the programs work again. No side effects.

import { Prng } from '../base/prng.js';
import { planLeaseFaults, type ChaosPlan, type PlannedFault, type PlanOptions, type UnnumberedFault } from './plan.js';

/** The built-in load runs at this share of its usual rate, which leaves the CPU to the programs. */
export const pacedRequestRateScale = 0.25;

export interface FaultChoice extends Omit<PlannedFault, 'id' | 'atMs' | 'durationMs' | 'dice'> {
  readonly rangeMs: readonly [number, number];
}

/** Followers serve watches and weak reads, so a program can see stale data while one is cut off. */
export const opening: readonly FaultChoice[] = [
  { kind: 'isolate', scope: 'follower', isOpening: true, rangeMs: [2_000, 2_500] },
  { kind: 'isolate', scope: 'leader', isOpening: true, rangeMs: [2_000, 2_500] },
];
/** A shorter run has no opening, which would leave it no time for a kill. */
const openedRunMsMin = 30_000;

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
export function makeProgramPlan(options: PlanOptions): ChaosPlan {
  const { seed, durationMs, faults: names } = options;
  const rows = round
    .map((row) => row.filter(({ kind }) => names.includes(kind)))
    .filter((row) => row.length > 0)
    .flatMap((row) => (names.includes(serviceKill.kind) ? [row, [serviceKill]] : [row]));
  const openingRows = durationMs >= openedRunMsMin && names.includes('isolate') ? opening.map((one) => [one]) : [];
  // The opening has its own generator, so that it does not change the rounds of a seed.
  const first = scheduleFaults(openingRows, 0, new Prng(seed ^ 0x09e4));
  return completePacedPlan(options, first, scheduleFaults(rows, durationMs, new Prng(seed)));
}

/** Picks one fault from each row in turn: for one whole round, and then until `durationMs`. */
export function scheduleFaults(
  rows: readonly (readonly FaultChoice[])[],
  durationMs: number,
  prng: Prng,
): UnnumberedFault[] {
  const faults: UnnumberedFault[] = [];
  let atMs = prng.integer(...workRangeMs);
  while (rows.length > 0 && (atMs < durationMs || faults.length < rows.length)) {
    const { rangeMs, ...choice } = prng.pick(rows[faults.length % rows.length] ?? []);
    const lengthMs = prng.integer(...rangeMs);
    faults.push({ ...choice, atMs, durationMs: lengthMs, dice: prng.uint32() });
    atMs += lengthMs + prng.integer(...workRangeMs);
  }
  return faults;
}

/** Joins the opening faults and the rounds, and adds the faults that outlast a lease. */
export function completePacedPlan(
  { seed, nodes, durationMs, faults: names }: PlanOptions,
  first: readonly UnnumberedFault[],
  rest: readonly UnnumberedFault[],
): ChaosPlan {
  const offsetMs = Math.max(0, ...first.map((fault) => fault.atMs + fault.durationMs));
  const all = [...first, ...rest.map((fault) => ({ ...fault, atMs: fault.atMs + offsetMs }))];
  const faults = all.map((fault, index) => ({ id: index + 1, ...fault }));
  const plan = { version: 1, seed, nodes, durationMs, isPaced: true, faults } as const;
  // The planned times do not show which fault is active when a lease fault is due. It waits for that one by itself.
  return names.includes('app-pause') ? { ...plan, leaseFaults: planLeaseFaults({ ...plan, faults: [] }) } : plan;
}
