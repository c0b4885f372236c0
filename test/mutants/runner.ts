// Tries to kill one mutant: runs the test that it names, or runs its build in a child process, seed after
// seed, until an invariant is violated. A kill counts only if the unmutated build passes the same check.
// Otherwise the seed shows a bug in the product or the simulator, and the search continues with the next
// seed.

import { fork, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { assertNever } from '../../src/base/assert.js';
import { type KillingTest, type Mutant, StaleMutantError } from './mutant.js';
import { findPatchErrors } from './patch-errors.js';
import { killTests, runTest, runUnmutated } from './tests.js';
import type { MutantBuilds } from './builds.js';

/** `broken`: the patch is invalid code, so a failure would say nothing about the bug that it describes. */
export type Verdict = 'killed' | 'survived' | 'stale' | 'broken' | 'failed';

export interface MutantResult {
  readonly id: string;
  readonly name: string;
  readonly verdict: Verdict;
  /** The seed that killed it. */
  readonly seed?: number;
  /** The file of the test that killed it. */
  readonly test?: string;
  /** Seeds run, the killing one included. */
  readonly seeds: number;
  /** The first violated invariant, the name of the test, or `hang` if a run did not finish. */
  readonly violation?: string;
  /** The violation's message, or why the mutant is stale, broken or failed. */
  readonly message?: string;
  /** Seeds on which the unmutated build also violates an invariant. */
  readonly unsoundSeeds: readonly number[];
  readonly seconds: number;
}

export interface RunOptions {
  readonly builds: MutantBuilds;
  readonly firstSeed: number;
  readonly seedsMax: number;
  /** A seed that killed it before. It is tried first. */
  readonly knownSeed?: number | undefined;
  /** The killing tests of all mutants in this run. Those of one file share one unmutated run. */
  readonly killingTests?: readonly KillingTest[];
  onProgress(mutant: Mutant, seeds: number): void;
}

interface SeedReport {
  readonly seed: number;
  readonly violation?: { readonly id: string; readonly where: string; readonly message: string };
}

/** The last report of a child process, or `ended` if the process crashed or was killed. */
type SeedsResult = SeedReport | 'ended' | undefined;

const endedMessage = 'the child process ended without a result';
const childPath = fileURLToPath(new URL('seeds.js', import.meta.url));
/** A seed takes about a second, so one that takes this long has hung. */
const seedTimeoutMs = 180_000;

const children = new Set<ChildProcess>();

/** Caches the result of the unmutated build by directory and seed, since many mutants share a seed. */
const unmutatedResults = new Map<string, Promise<SeedsResult>>();
/** Caches the titles that pass without a mutant, by test file and requested titles. */
const passingTests = new Map<string, Promise<Set<string>>>();

/** Kills all running child processes. */
export function stopMutantRuns(): void {
  for (const child of children) child.kill('SIGKILL');
  killTests();
}

export async function runMutant(mutant: Mutant, options: RunOptions): Promise<MutantResult> {
  const { id, name } = mutant;
  const startedMs = performance.now();
  const unsoundSeeds: number[] = [];
  const end = (verdict: Verdict, facts: Partial<MutantResult> = {}): MutantResult => ({
    id,
    name,
    verdict,
    seeds: 0,
    unsoundSeeds,
    ...facts,
    seconds: Math.round((performance.now() - startedMs) / 100) / 10,
  });
  const { builds, firstSeed, seedsMax, knownSeed } = options;
  const ranges: [from: number, to: number][] = [[firstSeed, firstSeed + seedsMax]];
  if (knownSeed !== undefined) ranges.unshift([knownSeed, knownSeed + 1]);
  try {
    const errors = findPatchErrors(mutant);
    if (errors.length > 0) return end('broken', { message: errors.join('\n') });
    if (mutant.test !== undefined)
      return end(...(await runKillingTest(builds.writeSources(mutant), mutant.test, options.killingTests ?? [])));
    const directory = builds.make(mutant);
    let seeds = 0;
    for (const [from, to] of ranges) {
      for (let next = from; next < to;) {
        const last = await runSeeds(directory, next, to - next, () => options.onProgress(mutant, ++seeds));
        if (last === 'ended') return end('failed', { seeds, message: endedMessage });
        const violation = last?.violation;
        if (last === undefined || violation === undefined) break;
        const unmutated = await runUnmutatedSeed(builds, last.seed);
        if (unmutated === 'ended' || unmutated === undefined) return end('failed', { seeds, message: endedMessage });
        if (unmutated.violation === undefined) {
          const { id: promise, message } = violation;
          return end('killed', { seeds, seed: last.seed, violation: promise, message });
        }
        unsoundSeeds.push(last.seed);
        next = last.seed + 1;
      }
    }
    return end('survived', { seeds });
  } catch (error) {
    if (!(error instanceof StaleMutantError)) throw error;
    return end('stale', { message: error.message });
  } finally {
    builds.discard(mutant);
  }
}

async function runKillingTest(
  sourcesPath: string,
  test: KillingTest,
  all: readonly KillingTest[],
): Promise<[Verdict, Partial<MutantResult>]> {
  const outcome = await runTest(test, sourcesPath);
  switch (outcome.kind) {
    case 'missing':
      return ['failed', { message: `no test of ${test.file} that ran is called "${test.name}"` }];
    case 'passed':
      return ['survived', {}];
    case 'failed': {
      const siblings = all.filter(({ file }) => file === test.file).map(({ name }) => name);
      const names = siblings.includes(test.name) ? siblings : [test.name];
      const key = JSON.stringify([test.file, names]);
      const passing = passingTests.get(key) ?? runUnmutated(test.file, names);
      passingTests.set(key, passing);
      if (!(await passing).has(test.name))
        return ['failed', { message: `"${test.name}" fails without the mutant, too` }];
      return ['killed', { test: test.file, violation: test.name, message: outcome.message }];
    }
    default:
      return assertNever(outcome);
  }
}

function runUnmutatedSeed({ original }: MutantBuilds, seed: number): Promise<SeedsResult> {
  const key = `${original} ${seed}`;
  const result = unmutatedResults.get(key) ?? runSeeds(original, seed, 1, () => undefined);
  unmutatedResults.set(key, result);
  return result;
}

/** Runs the seeds in a child process, until one violates an invariant. */
function runSeeds(directory: string, first: number, count: number, onSeed: () => void): Promise<SeedsResult> {
  return new Promise((resolve) => {
    const child = fork(childPath, [directory, String(first), String(count)], {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      execArgv: ['--max-old-space-size=300'],
    });
    children.add(child);
    let last: SeedReport | undefined;
    let isHung = false;
    const timeout = setTimeout(() => {
      isHung = true;
      child.kill('SIGKILL');
    }, seedTimeoutMs);
    child.on('message', (report: SeedReport) => {
      last = report;
      timeout.refresh();
      onSeed();
    });
    child.once('close', (code) => {
      clearTimeout(timeout);
      children.delete(child);
      const seed = (last?.seed ?? first - 1) + 1;
      const violation = { id: 'hang', where: 'simulator', message: `seed ${seed} does not come to its end` };
      if (isHung) resolve({ seed, violation });
      else resolve(code === 0 ? last : 'ended');
    });
  });
}
