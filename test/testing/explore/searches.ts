// Helpers for the tests of `explore`.

import { faultKinds } from '../../../src/testing/explore/plan.js';
import {
  explore,
  type ExploreOptions,
  type ExploreReplay,
  type FaultKind,
  type Scenario,
} from '../../../src/testing/index.js';

export const search = (scenario: Scenario, options: ExploreOptions = {}) =>
  explore(scenario, { log: () => undefined, ...options });

/** Runs the scenario once, without faults. */
export const runOnce = (scenario: Scenario) =>
  search(scenario, { replay: { seed: 1, nodes: 1, outageMs: 15_000, faults: [] } });

/** A search with few kinds of fault is short, and shows which kind finds a bug. */
export const only = (...kinds: FaultKind[]) => ({ exclude: faultKinds.filter((kind) => !kinds.includes(kind)) });

export async function failureOf(scenario: Scenario, options: ExploreOptions = {}): Promise<Error> {
  const outcome = await search(scenario, options).catch((error: Error) => error);
  if ('summary' in outcome) throw new Error(`the search passed: ${outcome.summary}`);
  return outcome;
}

export function replayOf({ message }: Error): ExploreReplay {
  const line = /replay: (\{.*\})$/m.exec(message)?.[1];
  if (line === undefined) throw new Error(`the error has no replay: ${message}`);
  return JSON.parse(line) as ExploreReplay;
}

/** The faults of a failure, as `kind` or `kind/variant`. */
export const faultsOf = (error: Error) =>
  replayOf(error).faults.map(({ kind, variant }) => (variant === undefined ? kind : `${kind}/${variant}`));
