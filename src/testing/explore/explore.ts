// The entry point of the search for the distributed bugs of a user's service. README.md describes the algorithm.

import { invalidArgumentError } from '../../client/arguments.js';
import { currentHost } from './globals/host.js';
import { withVirtualGlobals } from './globals/install.js';
import { checkExploreOptions, requireFunction } from './options.js';
import { replay } from './search/replay.js';
import { Runner } from './search/runner.js';
import { search } from './search/search.js';
import { withFittingDateClass } from './search/stored-date.js';
import type { ExploreOptions, ExploreResult, Scenario } from './types.js';

/**
 * Runs a scenario many times in virtual time, with crashes, freezes and network faults aimed at each kind of write that
 * its services make. Within the scenario, `Date`, timers and random ids are virtual too. A search takes seconds or
 * minutes, so raise the timeout of your test.
 *
 * If a run fails, it rejects with that error, extended by the story of the run and a line that replays it. It also rejects
 * if the scenario fails without a fault, hangs, or differs between two runs. An invalid option, a scenario without
 * requests and a replay whose fault no longer fires give INVALID_ARGUMENT, and the signal gives ABORTED.
 *
 * @example
 * ```ts
 * import assert from 'node:assert/strict';
 * import { explore } from 'kvorum/testing';
 *
 * await explore(async (world) => {
 *   const call = world.service('votes', (kv) => ({ vote: (user: string) => kv.put(`votes/${user}`, 'yes') }));
 *   await call((service) => service.vote('ada'));
 *   await world.settle();
 *   assert.equal(await world.kv.count({ prefix: 'votes/' }), 1);
 * });
 * ```
 */
export async function explore(scenario: Scenario, options: ExploreOptions = {}): Promise<ExploreResult> {
  requireFunction(scenario, 'the scenario');
  const settings = checkExploreOptions(options);
  if (currentHost() !== undefined) throw invalidArgumentError('explore cannot be called inside a scenario');
  const runner = new Runner(scenario, settings);
  const result = await withVirtualGlobals(() =>
    withFittingDateClass(runner, () =>
      settings.replay === undefined ? search(runner, settings) : replay(runner, settings.replay),
    ),
  );
  settings.log(result.summary);
  return result;
}
