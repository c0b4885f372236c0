// Measures how often `kvorum chaos`, with its default settings, finds each planted bug and passes the correct programs.
// A run takes about 80 s.
//
//   npm run bench:run -- chaos [--cases retry,event+handler,shop] [--seeds 10] [--at-once 3] [--package DIRECTORY]
//
// A case is a bug (retry, compare, fence, watch, event, handler) or a correct program (shop, bookings). Bugs of one
// program that are joined by + are planted together. `--package` names another built clone, such as a release.

import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { isFound, plantedBugs, programs, runPrograms } from '../test/chaos/planted-bugs.js';
import { cleanUpAll } from '../test/e2e/processes.js';
import { parseChoices } from './options.js';

const { values } = parseArgs({
  options: {
    cases: { type: 'string', default: Object.keys({ ...plantedBugs, ...programs }).join() },
    seeds: { type: 'string', default: '10' },
    'at-once': { type: 'string', default: '3' },
    package: { type: 'string' },
  },
});

function parseCount(flag: 'seeds' | 'at-once'): number {
  if (/^[1-9]\d?$/.test(values[flag])) return Number(values[flag]);
  throw new Error(`--${flag} must be a whole number from 1 to 99, not "${values[flag]}"`);
}

const seedCount = parseCount('seeds');
const waiting = values.cases.split(',').flatMap((name) => {
  const names = name in programs ? [] : parseChoices('--cases', name.replaceAll('+', ','), Object.keys(plantedBugs));
  const bugs = names.map((bug) => plantedBugs[bug as keyof typeof plantedBugs]);
  return Array.from({ length: seedCount }, (_, index) => ({ name, bugs, seed: index + 1 }));
});
const countByResult = new Map<string, number>();

async function runWaiting(): Promise<void> {
  for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
    const { name, bugs, seed } = next;
    const chosen = bugs[0]?.programs ?? programs[name as keyof typeof programs];
    const run = await runPrograms(chosen, bugs, ['--seed', String(seed)], values.package && resolve(values.package));
    const results = bugs.map((bug): [string, boolean] => [`${name}: finds ${bug.name}`, isFound(bug, run)]);
    if (bugs.length === 0) results.push([`${name}: passes`, run.code === 0]);
    for (const [result, holds] of results) {
      countByResult.set(result, (countByResult.get(result) ?? 0) + Number(holds));
      console.error(`seed ${seed}, ${result}: ${holds ? 'yes' : `no\n${run.stdout}`}`);
    }
  }
}

try {
  await Promise.all(Array.from({ length: parseCount('at-once') }, runWaiting));
  for (const [result, count] of countByResult) console.log(`${result} with ${count} of ${seedCount} seeds`);
} finally {
  await cleanUpAll();
}
