// Measures how often `explore` finds each bug of the sample services in explore/services, and what a search of their correct
// forms costs. It uses the default settings, but adds unequal clocks for the bug no-clock-leeway. It exits with 1 if a bug
// is missed or a correct service fails.
//
//   npm run bench:run -- explore [--cases wiki,stale-read] [--seeds 20] [--first-seed 1] [--narrow] [--thorough] [--stories]
//
// A case is the id of a bug, or the name of a service for its correct form: box-office, wiki, dns-controller, accounts,
// image-studio or print-shop. `--stories` prints each result in full. `--thorough` sets the option of that name.
// `--narrow` searches for each bug with only the kinds of fault that it needs.

import { parseArgs } from 'node:util';
import { cases, narrowOptions, searchCase, type CaseResult } from './explore/cases.js';
import { parseChoices } from './options.js';

const { values } = parseArgs({
  options: {
    cases: { type: 'string' },
    seeds: { type: 'string', default: '20' },
    'first-seed': { type: 'string', default: '1' },
    narrow: { type: 'boolean', default: false },
    thorough: { type: 'boolean', default: false },
    stories: { type: 'boolean', default: false },
  },
});

function parseCount(flag: 'seeds' | 'first-seed'): number {
  if (/^[1-9]\d{0,3}$/.test(values[flag])) return Number(values[flag]);
  throw new Error(`--${flag} must be a whole number from 1 to 9999, not "${values[flag]}"`);
}

function formatRange(numbers: readonly number[], digits: number): string {
  const sorted = numbers.toSorted((a, b) => a - b);
  return `median ${sorted[sorted.length >> 1]?.toFixed(digits)}, at most ${sorted.at(-1)?.toFixed(digits)}`;
}

const seeds = Array.from({ length: parseCount('seeds') }, (_, index) => parseCount('first-seed') + index);
const names = parseChoices(
  '--cases',
  values.cases,
  cases.map(({ name }) => name),
);

for (const searched of cases.filter(({ name }) => names.includes(name))) {
  const results: CaseResult[] = [];
  const cpuSeconds: number[] = [];
  for (const seed of seeds) {
    const before = process.cpuUsage();
    const result = await searchCase(searched, {
      seed,
      thorough: values.thorough,
      ...(values.narrow && narrowOptions(searched)),
    });
    const { user, system } = process.cpuUsage(before);
    results.push(result);
    cpuSeconds.push((user + system) / 1e6);
    if (values.stories || !result.isRight) console.error(`${searched.name}, seed ${seed}: ${result.text}\n`);
  }
  const rightCount = results.filter(({ isRight }) => isRight).length;
  if (rightCount < seeds.length) process.exitCode = 1;
  const runs = results.map((result) => result.runs);
  console.log(
    `${searched.name}: ${searched.hasBug ? 'found' : 'passes'} with ${rightCount} of ${seeds.length} seeds; ` +
      `runs: ${formatRange(runs, 0)}; CPU seconds: ${formatRange(cpuSeconds, 1)}`,
  );
}
