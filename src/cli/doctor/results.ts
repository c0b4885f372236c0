// The result types of the `kvorum doctor` checks, and the formatting that their messages share.

import type { NodeObservation } from './observation.js';

/** Something to act on. `warning` can wait for working hours; `critical` cannot. */
export interface Problem {
  readonly severity: 'warning' | 'critical';
  /** Absent if the problem concerns the cluster or this machine. */
  readonly node?: string;
  readonly message: string;
  readonly advice: string;
  /** A warning about what may be deliberate. It changes neither the overall status nor the exit code. */
  readonly advisory?: true;
}

export interface CheckResult {
  /** What was measured; `undefined` if nothing could be. */
  readonly summary: string | undefined;
  readonly problems: readonly Problem[];
}

/** The result of a check on one node. */
export interface NodeResult {
  readonly measurement: string;
  readonly problems: readonly Omit<Problem, 'node'>[];
}

/**
 * Runs `check` on each node. `check` returns `undefined` for a node without data, which the summary shows as
 * unknown.
 */
export function checkEachNode(
  nodes: readonly NodeObservation[],
  check: (node: NodeObservation) => NodeResult | undefined,
): CheckResult {
  const results = nodes.map((node) => ({ id: node.id, result: check(node) }));
  const parts = results.map(({ id, result }) => `${id} ${result?.measurement ?? 'unknown'}`);
  return {
    summary: results.some(({ result }) => result !== undefined) ? parts.join(', ') : undefined,
    problems: results.flatMap(({ id, result }) => (result?.problems ?? []).map((one) => ({ ...one, node: id }))),
  };
}

export function warningProblem(message: string, advice: string): Problem {
  return { severity: 'warning', message, advice };
}

export function criticalProblem(message: string, advice: string): Problem {
  return { severity: 'critical', message, advice };
}

export const dayMs = 86_400_000;
