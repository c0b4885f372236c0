// The stored figures of the report, and the ratios that follow from them.

import { figuresOf, runs, type Row } from './plan.js';
import type { Samples } from './record.js';

export const resultsPath = 'bench/report/results.json';

export type Setup = Readonly<Record<'kvorum' | 'node' | 'etcd' | 'machine', string>>;

export interface RunResult {
  readonly command: string;
  readonly seconds: number;
  /** The share of the CPU time that the machine's host took away. */
  readonly stealPercent: number;
  /** Set if the run was repeated with other versions or on another machine than the rest. */
  readonly setup?: Setup;
  readonly figures: Readonly<Record<string, Samples>>;
}

export interface Results {
  readonly setup: Setup;
  readonly runs: Record<string, RunResult>;
}

/** The runs that lack a figure, or that were measured with another command than the plan has now. */
export function incompleteRuns(results: Results): string[] {
  return Object.entries(runs).flatMap(([name, { command }]) => {
    const result = results.runs[name];
    return result?.command === command && figuresOf(name).every((label) => label in result.figures) ? [] : [name];
  });
}

export function samplesOf(results: Results, { run, figure }: Row): Samples {
  return results.runs[run]?.figures[figure] ?? [];
}

/** The ratio of each round. Above 1, kvorum is better. */
export function ratiosOf(results: Results, row: Row): number[] {
  const [ours = [], theirs = []] = samplesOf(results, row);
  return theirs.map((value, round) => ((ours[round] ?? NaN) / value) ** (row.isLowerBetter ? -1 : 1));
}

export function formatRatio(ratio: number): string {
  return ratio.toLocaleString('en', { minimumSignificantDigits: 2, maximumSignificantDigits: 2 });
}
