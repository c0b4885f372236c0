// Passes a benchmark's figures to `npm run bench:run -- report`, which runs it as a child process.

import { appendFileSync } from 'node:fs';

/** The value of each round: first for kvorum, and then for the other system, if there is one. */
export type Samples = readonly (readonly number[])[];

/** Names the file that receives a line of JSON for each figure. */
export const figuresVariable = 'KVORUM_BENCH_FIGURES';

/** Does nothing outside a report. A figure that lacks a round is left out. */
export function recordFigure(label: string, samples: Samples): void {
  const path = process.env[figuresVariable];
  if (path === undefined || !samples.flat().every(Number.isFinite)) return;
  const rounded = samples.map((rounds) => rounds.map((value) => Number(value.toPrecision(4))));
  appendFileSync(path, `${JSON.stringify([label.trim(), rounded])}\n`);
}
