// Shrinks a failing plan (the input of a simulated run) by delta debugging. It removes faults, operations,
// clients, machines and the end of the run, and then simplifies what remains, as long as the same invariant
// is violated. Each candidate plan is run. A removal can shift the timing that a failure depends on, so a
// candidate that passes is also tried with other seeds. The shrinker reads no clock: the caller sets any time
// limit.
//
// Source: Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input".

import { KvorumError } from '../../base/errors.js';
import type { Violation } from '../checkers/violations.js';
import { hashUint32, deriveStreamId } from '../world/hash-rng.js';
import type { Plan } from '../plan/plan.js';
import { truncatePlan, simplifications, withoutClient, withoutMachine } from '../plan/shrink-steps.js';
import { runSimulation } from './simulator.js';

/**
 * The progress that `shrinkPlan` reports to `onProgress`.
 *
 * @experimental
 */
export interface ShrinkProgress {
  /** What is being tried, for a progress line. */
  readonly phase: string;
  /** Simulations so far. */
  readonly runs: number;
  /** The number of faults in the smallest plan so far. */
  readonly faults: number;
  readonly operations: number;
}

/**
 * Options of `shrinkPlan`.
 *
 * @experimental
 */
export interface ShrinkOptions {
  /** Returns a plan's first violation, if any. Default: run it with `runSimulation`. */
  readonly check?: (plan: Plan) => Violation | undefined;
  /** The maximum number of simulations. Default 5,000. */
  readonly runsMax?: number;
  /** Called before each simulation. Return true to stop with the best plan so far. */
  readonly isOver?: () => boolean;
  readonly onProgress?: (progress: ShrinkProgress) => void;
}

/**
 * The result of `shrinkPlan`: the smallest failing plan that it found.
 *
 * @experimental
 */
export interface ShrinkResult {
  /** Violates the same invariant as the original plan, and is no larger. */
  readonly plan: Plan;
  readonly violation: Violation;
  readonly runs: number;
}

const defaultRunsMax = 5_000;
/** How many other seeds a passing candidate is retried with. */
const reseedAttemptsMax = 3;
const reseedStreamId = deriveStreamId('shrink');
/** Other seeds are tried only for candidates that keep at most this share of the items. */
const keptShareToReseedMax = 0.8;
/** The first rounds remove chunks of at least 1/`coarseChunkCount` of the items. */
const coarseChunkCount = 8;

/** The number of faults and operations, which is what a person has to read. */
export function planSize({ faults, operations }: Plan): number {
  return faults.length + operations.length;
}

/**
 * Returns the smallest plan found that violates the same invariant. Throws INVALID_ARGUMENT if the given plan
 * passes.
 *
 * @experimental
 * @example
 * ```ts
 * import { planOf, runSimulation, shrinkPlan } from 'kvorum/testing';
 *
 * const plan = planOf(42);
 * if (runSimulation(plan).violations.length > 0) console.log(shrinkPlan(plan, { runsMax: 500 }).plan);
 * ```
 */
export function shrinkPlan(plan: Plan, options: ShrinkOptions = {}): ShrinkResult {
  const check = options.check ?? ((candidate: Plan) => runSimulation(candidate).violations[0]);
  const violation = check(plan);
  if (violation === undefined) {
    throw new KvorumError('INVALID_ARGUMENT', 'the plan cannot be shrunk: it violates no invariant');
  }
  return new Shrinker(plan, violation, check, options).run();
}

class Shrinker {
  private smallestPlan: Plan;
  private violation: Violation;
  private readonly check: (plan: Plan) => Violation | undefined;
  private readonly options: ShrinkOptions;
  private runCount = 1;
  private phase = '';

  constructor(plan: Plan, violation: Violation, check: (plan: Plan) => Violation | undefined, options: ShrinkOptions) {
    this.smallestPlan = plan;
    this.violation = violation;
    this.check = check;
    this.options = options;
  }

  run(): ShrinkResult {
    // The limits in `Plan.steady` and `Plan.verdicts` assume the plan's workload, machines and settings. A correct cluster would
    // violate them too if, for example, no client were left to write.
    const keepsSetup = this.violation.id === 'steadiness' || this.violation.id === 'verdict';
    let previous: Plan | undefined;
    // Remove large chunks first, which makes all later runs shorter.
    for (let parts = coarseChunkCount; previous !== this.smallestPlan || parts !== Infinity;) {
      if (this.isOutOfBudget) break;
      if (previous === this.smallestPlan) parts = Infinity;
      previous = this.smallestPlan;
      this.shortenRun();
      if (!keepsSetup) {
        this.dropClients();
        this.removeOperations(parts);
      }
      this.removeFaults(parts);
      if (!keepsSetup) this.dropMachines();
    }
    this.shortenRun();
    if (!keepsSetup) this.simplify();
    return { plan: this.smallestPlan, violation: this.violation, runs: this.runCount };
  }

  private get isOutOfBudget(): boolean {
    return this.runCount >= (this.options.runsMax ?? defaultRunsMax) || (this.options.isOver?.() ?? false);
  }

  /** Keeps the candidate if it violates the same invariant with its own seed or one of `otherSeeds` others. */
  private tryCandidate(candidate: Plan, otherSeeds: number): boolean {
    for (let i = 0; i <= otherSeeds; i++) {
      if (this.isOutOfBudget) return false;
      const seed = i === 0 ? candidate.seed : hashUint32(candidate.seed, reseedStreamId, this.runCount);
      const plan = { ...candidate, seed };
      this.runCount++;
      const violation = this.check(plan);
      const { smallestPlan } = this;
      this.options.onProgress?.({
        phase: this.phase,
        runs: this.runCount,
        faults: smallestPlan.faults.length,
        operations: smallestPlan.operations.length,
      });
      if (violation?.id !== this.violation.id) continue;
      this.smallestPlan = plan;
      this.violation = violation;
      return true;
    }
    return false;
  }

  /** Tries to end the safety phase right after the violation, and then at several fractions of its length. */
  private shortenRun(): void {
    this.phase = 'end';
    const seenMs = Math.ceil(this.violation.timeUs / 1000) + 1;
    const { safetyMs } = this.smallestPlan;
    const shorter = [0.1, 0.2, 0.35, 0.5, 0.65, 0.8, 0.9].map((share) => Math.ceil(safetyMs * share));
    for (const endMs of [seenMs, ...shorter]) {
      if (endMs < safetyMs && this.tryCandidate(truncatePlan(this.smallestPlan, endMs), 0)) return;
    }
  }

  private removeFaults(parts: number): void {
    this.phase = 'faults';
    for (const kind of new Set(this.smallestPlan.faults.map((fault) => fault.kind))) {
      this.tryKeepingFaults((fault) => fault.kind !== kind);
    }
    this.removeChunks(
      parts,
      ({ faults }) => faults,
      (faults) => ({ ...this.smallestPlan, faults }),
    );
  }

  private tryKeepingFaults(isKept: (fault: Plan['faults'][number]) => boolean): void {
    const faults = this.smallestPlan.faults.filter(isKept);
    if (faults.length < this.smallestPlan.faults.length)
      this.tryCandidate({ ...this.smallestPlan, faults }, reseedAttemptsMax);
  }

  private dropClients(): void {
    this.phase = 'clients';
    for (let client = this.smallestPlan.clients.length - 1; client >= 0; client--) {
      this.tryCandidate(withoutClient(this.smallestPlan, client), reseedAttemptsMax);
    }
  }

  private removeOperations(parts: number): void {
    this.phase = 'operations';
    const { operations } = this.smallestPlan;
    for (const key of new Set(operations.map((operation) => operation.key))) {
      this.tryKeepingOperations((operation) => operation.key !== key);
    }
    for (const kind of new Set(operations.map((operation) => operation.kind))) {
      this.tryKeepingOperations((operation) => operation.kind !== kind);
    }
    this.removeChunks(
      parts,
      (plan) => plan.operations,
      (kept) => ({ ...this.smallestPlan, operations: kept }),
    );
  }

  private tryKeepingOperations(isKept: (operation: Plan['operations'][number]) => boolean): void {
    const operations = this.smallestPlan.operations.filter(isKept);
    if (operations.length < this.smallestPlan.operations.length) {
      this.tryCandidate({ ...this.smallestPlan, operations }, reseedAttemptsMax);
    }
  }

  private dropMachines(): void {
    this.phase = 'machines';
    const { machines, spares = [] } = this.smallestPlan;
    for (let node = machines.length + spares.length - 1; node >= 0; node--) {
      const plan = withoutMachine(this.smallestPlan, node);
      if (plan !== undefined) this.tryCandidate(plan, reseedAttemptsMax);
    }
  }

  /** Removes chunks of items, large and late ones first, down to 1/`parts` of the list. */
  private removeChunks<T>(
    parts: number,
    itemsOf: (plan: Plan) => readonly T[],
    withItems: (items: readonly T[]) => Plan,
  ): void {
    let length = Math.ceil(itemsOf(this.smallestPlan).length / 2);
    const lengthMin = Math.max(1, itemsOf(this.smallestPlan).length / parts);
    while (length >= lengthMin && !this.isOutOfBudget) {
      for (let end = itemsOf(this.smallestPlan).length; end > 0; end -= length) {
        const items = itemsOf(this.smallestPlan);
        const kept = [...items.slice(0, Math.max(0, end - length)), ...items.slice(end)];
        const isWorthReseeding = kept.length <= items.length * keptShareToReseedMax;
        this.tryCandidate(withItems(kept), isWorthReseeding ? reseedAttemptsMax : 0);
      }
      length = length === 1 ? 0 : Math.ceil(length / 2);
    }
  }

  /** Resets unusual values to their defaults, one at a time. */
  private simplify(): void {
    this.phase = 'values';
    for (const step of simplifications) {
      // `rejected` is the index of the next candidate to try. A rejected candidate stays in the regenerated
      // list, while an accepted one disappears from it.
      let rejected = 0;
      while (!this.isOutOfBudget) {
        const candidate = step(this.smallestPlan)[rejected];
        if (candidate === undefined) break;
        if (!this.tryCandidate(candidate, 0)) rejected++;
      }
    }
  }
}
