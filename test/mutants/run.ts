// npm run mutants: runs every mutant and reports the simulator seed or test that killed it. Exits with 1 if a
// mutant survives, is stale or has a broken patch, or if the unmutated build fails a seed; with 2 for invalid arguments; and with
// 130 on Ctrl-C, after printing the results so far.
//
//   npm run mutants -- [--only M6,M9] [--since COMMIT [--also M6,M9]] [--seeds 2000] [--first 1] [--workers 2] [--json]
//     [--keep] [--anew] [--save-unkilled FILE]
//
// `--since` selects the mutants whose source, test or definition differs from that commit, and `--also` adds to them.
// After a complete run, `--save-unkilled` writes the mutants that made it fail to that file, as a value for `--also`.
// Each mutant runs against the test that it names, or else starts with its seed from known-seeds.json.
// `--keep` saves this run's seeds to that file. `--anew` ignores the file, to show how quickly new seeds kill
// each mutant.

import { readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { alignColumns } from '../../src/cli/terminal/output.js';
import { runMutant, type MutantResult, stopMutantRuns } from './runner.js';
import { filesChangedSince, mutantsDefinedIn, mutantsOfFiles } from './changed.js';
import { mutants } from './list.js';
import type { Mutant } from './mutant.js';
import { MutantBuilds } from './builds.js';

const values = readOptions();
const chosen = await keepChanged(choose(values.only), values.since);
const knownPath = new URL('known-seeds.json', import.meta.url);
/** The killing seed of each mutant. */
const known = JSON.parse(readFileSync(knownPath, 'utf8')) as Record<string, number>;
const results: MutantResult[] = [];
const running = new Map<string, number>();
let interrupted = false;

process.on('SIGINT', stop);
process.on('SIGTERM', stop);
const shown = setInterval(show, process.stderr.isTTY ? 200 : 30_000);
const builds = new MutantBuilds();
const queue = [...chosen];
await Promise.all(Array.from({ length: number(values.workers, 'workers') }, work));
clearInterval(shown);
report();

function readOptions() {
  const text = (preset: string) => ({ type: 'string', default: preset }) as const;
  try {
    return parseArgs({
      options: {
        only: { type: 'string' },
        since: { type: 'string' },
        also: text(''),
        'save-unkilled': { type: 'string' },
        seeds: text('2000'),
        first: text('1'),
        workers: text(String(Math.min(2, availableParallelism()))),
        json: { type: 'boolean', default: false },
        keep: { type: 'boolean', default: false },
        anew: { type: 'boolean', default: false },
      },
    }).values;
  } catch (error) {
    console.error((error as Error).message);
    process.exit(2);
  }
}

function choose(only: string | undefined): readonly Mutant[] {
  if (only === undefined) return mutants;
  return only.split(',').map((id) => {
    const mutant = mutants.find((candidate) => candidate.id.toLowerCase() === id.trim().toLowerCase());
    if (mutant !== undefined) return mutant;
    const known = mutants.map((candidate) => candidate.id).join(', ');
    console.error(`no mutant ${id}; there are ${known}`);
    process.exit(2);
  });
}

async function keepChanged(candidates: readonly Mutant[], since: string | undefined): Promise<readonly Mutant[]> {
  if (since === undefined) return candidates;
  try {
    const files = filesChangedSince(since);
    const changed = new Set([...mutantsOfFiles(candidates, files), ...(await mutantsDefinedIn(candidates, files))]);
    const added = new Set(values.also.split(','));
    return candidates.filter((mutant) => changed.has(mutant) || added.has(mutant.id));
  } catch {
    console.error(`--since must name a commit of this clone, not ${JSON.stringify(since)}`);
    process.exit(2);
  }
}

function number(text: string, option: string): number {
  const value = Number(text);
  if (Number.isSafeInteger(value) && value >= 1) return value;
  console.error(`--${option} must be a whole number of at least 1, not ${text}`);
  process.exit(2);
}

async function work(): Promise<void> {
  for (let mutant = queue.shift(); mutant !== undefined && !interrupted; mutant = queue.shift()) {
    running.set(mutant.id, 0);
    const result = await runMutant(mutant, {
      builds,
      firstSeed: number(values.first, 'first'),
      seedsMax: number(values.seeds, 'seeds'),
      knownSeed: values.anew ? undefined : known[mutant.id],
      killingTests: chosen.flatMap(({ test }) => test ?? []),
      onProgress: ({ id }, seeds) => running.set(id, seeds),
    });
    running.delete(mutant.id);
    if (interrupted) return;
    results.push(result);
    if (!values.json) clear(`${rowOf(result).join('  ')}\n`);
  }
}

function stop(): void {
  interrupted = true;
  stopMutantRuns();
}

function show(): void {
  const now = [...running].map(([id, seeds]) => (seeds === 0 ? id : `${id} (${seeds} seeds)`)).join(', ');
  const line = `${results.length} of ${chosen.length} mutants, now ${now}`;
  process.stderr.write(process.stderr.isTTY ? `\r\u001b[2K${line}` : `${line}\n`);
}

function clear(text: string): void {
  process.stderr.write(process.stderr.isTTY ? `\r\u001b[2K${text}` : text);
}

function rowOf({ id, name, verdict, seed, test, seeds, violation, seconds }: MutantResult): string[] {
  const message = verdict === 'killed' ? verdict : verdict.toUpperCase();
  const by = test ?? (seed === undefined ? '' : `seed ${seed}`);
  return [id, name, message, seconds.toFixed(1), String(seeds || ''), by, violation ?? ''];
}

function report(): void {
  clear('');
  const order = new Map(mutants.map(({ id }, position) => [id, position]));
  results.sort((a, b) => (order.get(a.id) ?? 0) - (order.get(b.id) ?? 0));
  const killed = results.filter(({ verdict }) => verdict === 'killed');
  const bad = results.filter(({ verdict }) => verdict !== 'killed');
  const unsoundSeeds = [...new Set(results.flatMap((result) => result.unsoundSeeds))].sort((a, b) => a - b);
  const median = medianOf(killed.flatMap(({ seed, seeds }) => (seed === undefined ? [] : [seeds])));
  const summary = {
    mutants: results.length,
    killed: killed.length,
    bad: bad.length,
    medianSeeds: median,
    unsoundSeeds,
  };
  if (values.json) {
    console.log(JSON.stringify({ results, ...summary, interrupted }));
  } else {
    const head = ['id', 'bug', 'verdict', 'seconds', 'seeds', 'killed by', 'violated invariant'];
    for (const line of alignColumns([head, ...results.map(rowOf)], [3, 4])) console.log(line);
    for (const { id, verdict, message } of results) {
      if (verdict !== 'killed' && message !== undefined) console.log(`${id} is ${verdict}: ${message}`);
    }
    if (unsoundSeeds.length > 0) {
      console.log(
        `the unmutated build violates an invariant on seeds ${unsoundSeeds.join(', ')}: see kvorum sim --seed`,
      );
    }
    const middle = median === undefined ? '' : `, median ${median} seeds`;
    console.log(`${killed.length} of ${results.length} killed${middle}; ${bad.length} need attention`);
  }
  if (values.keep) keepSeeds();
  const unkilled = results.filter((result) => result.verdict !== 'killed' || result.unsoundSeeds.length > 0);
  const unkilledPath = values['save-unkilled'];
  if (unkilledPath !== undefined && !interrupted) writeFileSync(unkilledPath, unkilled.map(({ id }) => id).join(','));
  process.exitCode = interrupted ? 130 : unkilled.length > 0 ? 1 : 0;
}

function keepSeeds(): void {
  for (const { id, seed } of results) if (seed !== undefined) known[id] = seed;
  const inOrder = mutants.flatMap(({ id }) => (known[id] === undefined ? [] : [[id, known[id]]]));
  writeFileSync(knownPath, `${JSON.stringify(Object.fromEntries(inOrder), undefined, 2)}\n`);
}

function medianOf(numbers: number[]): number | undefined {
  return numbers.sort((a, b) => a - b)[Math.floor((numbers.length - 1) / 2)];
}
