// The table of planted bugs in docs/internals/correctness.md: `kvorum chaos` with its default plan finds each bug,
// and passes the correct programs. The benchmark `chaos` measures how often it finds them.

import { afterAll, expect, test, vi } from 'vitest';
import { cleanUpAll } from '../e2e/processes.js';
import { testTimeoutMs, waitTimeoutMs } from '../waiting.js';
import { isFound, plantedBugs, programs, runPrograms, type PlantedBug } from './planted-bugs.js';

afterAll(cleanUpAll);
vi.setConfig({ maxConcurrency: 2, testTimeout: 3 * testTimeoutMs });

// The shop's check waits until the service has shipped its backlog, which takes a slow machine more than the default 30 s.
const flagsFor = (seed: number) => ['--seed', String(seed), '--command-timeout', `${waitTimeoutMs}ms`];

test.concurrent.for<PlantedBug>(Object.values(plantedBugs))('one of three seeds finds $name', async (bug) => {
  const runWithSeed = (seed: number) => runPrograms(bug.programs, [bug], flagsFor(seed));
  let run = await runWithSeed(1);
  for (const seed of [2, 3]) if (!isFound(bug, run)) run = await runWithSeed(seed);
  expect(isFound(bug, run), run.stdout).toBe(true);
});

test.concurrent.for([
  ...[1, 2, 3, 4, 5, 6, 7, 8, 9, 10].map((seed) => ['shop', seed] as const),
  ...[1, 2].map((seed) => ['bookings', seed] as const),
])('the default plan passes the correct %s with seed %i', async ([name, seed]) => {
  const { code, stdout } = await runPrograms(programs[name], [], flagsFor(seed));
  expect(code, stdout).toBe(0);
});
