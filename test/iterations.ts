// Iteration counts of randomized tests. They run a short form by default, and in full for a release.

/** True if `KVORUM_TEST_FULL` is 1, as under `npm run test:release` and `npm run mutants`. */
export const isFullRun = process.env['KVORUM_TEST_FULL'] === '1';

/** `full` in a full run, otherwise `short`, which defaults to a tenth. */
export function iterations(full: number, short = Math.ceil(full / 10)): number {
  return isFullRun ? full : short;
}

/** Variants of one behaviour: all of them in a full run, otherwise only the first. */
export function variants<T>(...all: T[]): T[] {
  return all.slice(0, iterations(all.length, 1));
}
