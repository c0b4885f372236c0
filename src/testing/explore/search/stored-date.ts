// Notices that a run has failed only because a library, such as rfdc, compares `date.constructor` with the class that it
// stored before the search. The search then begins again, with that class as the constructor of dates.

import { failureSignature } from '../report/failures.js';
import type { RunOutcome } from '../run/run.js';
import type { RunMode } from '../run/stage.js';
import type { Runner } from './runner.js';

class StoredDateNeeded extends Error {}

export async function withFittingDateClass<T>(runner: Runner, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof StoredDateNeeded)) throw error;
    runner.dateConstructor = 'stored';
    return work();
  }
}

/** A failure that also vanishes with an unrelated constructor needs the global class, so it occurs on Node too. */
export async function restartIfStoredDateIsNeeded(runner: Runner, failed: RunOutcome): Promise<void> {
  if (runner.dateConstructor === 'stored') return;
  const isRepeatedWith = async (dateConstructor: RunMode['dateConstructor']): Promise<boolean> => {
    const outcome = await runner.runOnce(failed.plan, { ...failed.mode, isForStory: false, dateConstructor });
    return failureSignature(outcome) === failureSignature(failed);
  };
  if (!(await isRepeatedWith('stored')) && (await isRepeatedWith('neither'))) throw new StoredDateNeeded();
}
