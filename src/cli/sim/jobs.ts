// The messages between `kvorum sim` and its worker threads, and the classification of failed runs.

import type { InvariantId } from '../../sim/checkers/violations.js';
import type { Divergence } from '../../sim/run/determinism.js';
import type { PlanOptions } from '../../sim/plan/generate.js';
import type { Plan } from '../../sim/plan/plan.js';
import type { ShrinkProgress } from '../../sim/run/shrink.js';
import type { SimulationResult } from '../../sim/run/simulator.js';

/** A task for a worker, which responds with a `RunReport`, a `ShrinkReport` or an error. */
export type Job =
  /** With `verify`, the seed runs twice to check determinism, even if it passes. */
  | {
      readonly kind: 'seed';
      readonly seed: number;
      readonly options: PlanOptions;
      readonly verify: boolean;
    }
  | { readonly kind: 'plan'; readonly plan: Plan; readonly detail: 'words' | 'full' }
  /** Runs the plan and writes its trace as JSON lines. */
  | { readonly kind: 'record'; readonly plan: Plan; readonly path: string }
  | { readonly kind: 'shrink'; readonly plan: Plan; readonly secondsMax: number };

/** The result of one run. */
export interface RunReport {
  readonly seed: number;
  readonly hash: string;
  readonly events: number;
  readonly virtualMs: number;
  readonly families: readonly string[];
  readonly nodes: number;
  readonly violations: SimulationResult['violations'];
  readonly divergence?: Divergence;
  readonly coverage: Readonly<Record<string, number>>;
  /** The trace and plan are included only for a failed run, or on request. */
  readonly trace?: readonly string[];
  readonly plan?: Plan;
}

export interface ShrinkReport {
  readonly plan: Plan;
  readonly report: RunReport;
  readonly runs: number;
}

export type WorkerResponse =
  | { readonly kind: 'ran'; readonly report: RunReport }
  | { readonly kind: 'shrinking'; readonly progress: ShrinkProgress }
  | { readonly kind: 'shrunk'; readonly shrunk: ShrinkReport }
  /** The simulator itself crashed. */
  | { readonly kind: 'error'; readonly message: string };

/** The categories of failed runs. */
export type FailureKind = 'safety' | 'liveness' | 'determinism' | 'exception';

/** In order of severity. The most severe kind that occurred determines the exit code. */
export const failureKinds: readonly FailureKind[] = ['safety', 'exception', 'determinism', 'liveness'];

const livenessInvariantIds = new Set([
  'convergence',
  'availability',
  'steadiness',
  'deadline',
  'leaderWithoutQuorum',
  'leaderUnchecked',
]);
const exceptionInvariantIds = new Set(['exception', 'unexpectedStop', 'unexpectedError']);

export function classifyFailure({ violations, divergence }: RunReport): FailureKind | undefined {
  if (violations.length === 0) return divergence === undefined ? undefined : 'determinism';
  const kinds = new Set(violations.map(({ id }) => classifyInvariant(id)));
  return failureKinds.find((kind) => kinds.has(kind));
}

function classifyInvariant(id: InvariantId): FailureKind {
  if (livenessInvariantIds.has(id)) return 'liveness';
  return exceptionInvariantIds.has(id) ? 'exception' : 'safety';
}
