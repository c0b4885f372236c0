// The table of planted bugs in docs/guides/chaos.md: `kvorum chaos` with its default settings finds each bug of the
// example with at least nine of ten seeds, and passes the correct program with all ten. It also finds one of
// them on an overloaded machine.

import { afterEach, expect, test } from 'vitest';
import { cleanUpAll } from '../e2e/processes.js';
import { plantedBugs, runExample, type ExampleRun, type PlantedBug } from './planted-bugs.js';

afterEach(cleanUpAll);

const seeds = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10];
const concurrentRuns = Number(process.env['KVORUM_CHAOS_RUNS'] ?? 2);
const timeoutMs = seeds.length * 300_000;

/** Returns the seeds whose run is not as expected, and prints every result. */
async function findUnexpectedSeeds(
  bug: PlantedBug | undefined,
  isExpected: (run: ExampleRun) => boolean,
  { runSeeds = seeds, runsAtOnce = concurrentRuns } = {},
): Promise<number[]> {
  const unexpected: number[] = [];
  const waiting = [...runSeeds];
  const runWaitingSeeds = async (): Promise<void> => {
    for (let seed = waiting.shift(); seed !== undefined; seed = waiting.shift()) {
      const run = await runExample(bug, ['--seed', String(seed)]);
      if (!isExpected(run)) unexpected.push(seed);
      const result = isExpected(run) ? 'as expected' : `NOT as expected\n${run.stdout}`;
      console.log(`${bug?.name ?? 'the correct program'}, seed ${seed}: exit code ${run.code}, ${result}`);
    }
  };
  await Promise.all(Array.from({ length: runsAtOnce }, runWaitingSeeds));
  return unexpected;
}

test.for<PlantedBug>(Object.values(plantedBugs))('a default run finds $name', { timeout: timeoutMs }, async (bug) => {
  const missed = await findUnexpectedSeeds(bug, ({ code, findings }) => code === 16 && bug.symptom.test(findings));
  expect(missed.length, `missed with the seeds ${missed.join(', ')}`).toBeLessThanOrEqual(1);
});

// The figure is for two cores. On a larger machine, run this under `taskset -c 0,1`.
test('six runs at once find the read-modify-write with ten of twelve seeds', { timeout: timeoutMs }, async () => {
  const bug = plantedBugs.compare;
  const isFound = ({ code, findings }: ExampleRun): boolean => code === 16 && bug.symptom.test(findings);
  const missed = await findUnexpectedSeeds(bug, isFound, { runSeeds: [...seeds, 11, 12], runsAtOnce: 6 });
  expect(missed.length, `missed with the seeds ${missed.join(', ')}`).toBeLessThanOrEqual(2);
});

test('a default run passes the correct program', { timeout: timeoutMs }, async () => {
  expect(await findUnexpectedSeeds(undefined, ({ code }) => code === 0)).toEqual([]);
});
