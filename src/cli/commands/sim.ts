// `kvorum sim`: runs the production node in a deterministic simulation with injected faults, and checks every
// invariant. The seed alone determines a run, and a failure is saved as a plan that can be replayed.

import { availableParallelism } from 'node:os';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { InvalidArgumentError, Option, type Command } from 'commander';
import { shellCommand } from '../../base/printed-command.js';
import { decodeFileText } from '../../base/file-text.js';
import { membersMax } from '../../server/config/node-config.js';
import { fullCoverageSeedsMin } from '../../sim/run/coverage.js';
import { deriveStreamId } from '../../sim/world/hash-rng.js';
import { readPlan, writePlan } from '../../sim/plan/file.js';
import { familyNames } from '../../sim/plan/families.js';
import { planOf, type PlanOptions } from '../../sim/plan/generate.js';
import type { Plan } from '../../sim/plan/plan.js';
import { scenarioNames } from '../../sim/plan/scenarios.js';
import { planSize } from '../../sim/run/shrink.js';
import { exitCodes, UsageError } from '../terminal/exit-codes.js';
import { checkFile, checkDirectory, makeDirectory } from '../terminal/directories.js';
import { integerParser, choiceListParser, aliasedOption } from '../terminal/options.js';
import { printMessage, writeJson, writeLine } from '../terminal/output.js';
import { progressBar, Progress } from '../terminal/progress.js';
import { checkFlagCombinations, defaultSeedCount, type SimFlags } from '../sim/flags.js';
import type { RunReport } from '../sim/jobs.js';
import { SimPool } from '../sim/pool.js';
import { type Failure, SimReport } from '../sim/report.js';

/** One seed in this many runs twice to check determinism, even if it passes. */
const seedsPerDeterminismCheck = 50;
/** Time limit for shrinking the first failure. */
const shrinkSecondsMax = 60;

/** The default of `--out`. */
const defaultDirectory = 'kvorum-sim';

export function addSimCommand(program: Command): void {
  const command = program.command('sim');
  /**
   * Which of `--shrink` and `--no-shrink` were given. Both set the same option, so this is tracked
   * separately.
   */
  const shrinkFlags = new Set<string>();
  for (const name of ['shrink', 'no-shrink']) command.on(`option:${name}`, () => shrinkFlags.add(name));
  command
    .description('run deterministic simulations with injected faults, and check every invariant')
    .addOption(
      new Option('--seeds <count>', `number of seeds to run (default: ${defaultSeedCount})`).argParser(
        integerParser(1),
      ),
    )
    .addOption(
      new Option('--seed <seed>', 'first seed: a number, or any text, such as a commit hash')
        .argParser(parseSeed)
        .default(1),
    )
    .addOption(new Option('--minutes <count>', 'run seeds for this many minutes').argParser(parseMinutes))
    .addOption(
      new Option('--nodes <count>', 'number of nodes (default: chosen by the seed)').argParser(
        integerParser(1, membersMax),
      ),
    )
    .addOption(
      new Option('--faults <list>', 'inject only these faults: none, or some of the names below').argParser(
        parseFaults,
      ),
    )
    .addOption(new Option('--shape <name>', 'run only this scenario').choices(scenarioNames))
    .option('--replay <plan>', 'run a plan file, or the plan of a seed (a number), and print its trace')
    .option('--messages', 'with --replay: also print every network message')
    .option('--trace-json <file>', 'write the trace of the replay, or of the first failure, as JSON lines')
    .option('--shrink', 'minimize the failing plan; on by default for the first failing seed, off for --replay')
    .option('--no-shrink', 'do not minimize the failing plan')
    .addOption(
      aliasedOption(
        '--floors',
        '--min-coverage',
        `also fail if rare events occurred in too few seeds; needs at least ${fullCoverageSeedsMin} seeds`,
      ),
    )
    .option('--out <directory>', `directory for failing plans and their traces (default: "${defaultDirectory}")`)
    .addOption(
      new Option('--workers <count>', 'number of worker threads')
        .argParser(integerParser(1, 256))
        .default(availableParallelism(), 'one per CPU core'),
    )
    .option('--json', 'print one JSON document')
    .addHelpText('after', helpText)
    .action(async (flags: SimFlags) => {
      checkFlagCombinations(flags, (name) => command.getOptionValueSource(name) === 'cli', shrinkFlags);
      await runSim(flags);
    });
}

const helpText = `
Faults: ${familyNames.join(', ')}

Exit codes: 0 all seeds passed, 1 the command itself failed or --floors found too little coverage, 2 usage,
  ${exitCodes.safety} a safety invariant was violated,
  ${exitCodes.liveness} the cluster did not recover after faults, or a leader did not step down without a quorum,
  ${exitCodes.determinism} two runs of one plan differed, ${exitCodes.exception} an exception or unexpected stop,
  ${exitCodes.interrupted} Ctrl-C`;

async function runSim(flags: SimFlags): Promise<void> {
  const plan = flags.replay === undefined ? undefined : loadReplayPlan(flags.replay, flags);
  // Passing seeds write nothing, so check the directory up front only if it was given explicitly.
  if (flags.out !== undefined && (plan === undefined || flags.shrink === true)) checkDirectory('--out', flags.out);
  if (flags.traceJson !== undefined) checkFile('--trace-json', flags.traceJson);
  const pool = new SimPool();
  const onInterrupt = (): void => pool.stop();
  process.once('SIGINT', onInterrupt);
  process.once('SIGTERM', onInterrupt);
  try {
    if (plan === undefined) await runSeeds(flags, pool);
    else await replay(flags, plan, pool);
  } finally {
    pool.stop();
    process.off('SIGINT', onInterrupt);
    process.off('SIGTERM', onInterrupt);
  }
}

async function runSeeds(flags: SimFlags, pool: SimPool): Promise<void> {
  const report = new SimReport(flags.seed);
  report.enforcesMinCoverage = flags.floors === true;
  const firstPlans: Plan[] = [];
  await searchSeeds(flags, pool, report, firstPlans);
  report.stopClock();
  const [failure] = report.failures;
  const [plan] = firstPlans;
  if (failure !== undefined && plan !== undefined) {
    if (flags.shrink !== false) await shrinkFailure(flags, pool, failure, plan);
    await recordTrace(flags, pool, report, plan);
  }
  await printOutcome(flags, pool, report);
}

/** Runs the seeds on all workers. The plan of the first failure is put into `firstPlans`. */
async function searchSeeds(flags: SimFlags, pool: SimPool, report: SimReport, firstPlans: Plan[]): Promise<void> {
  const seedsMax = flags.seeds ?? (flags.minutes === undefined ? defaultSeedCount : Number.POSITIVE_INFINITY);
  const durationMs = (flags.minutes ?? Number.POSITIVE_INFINITY) * 60_000;
  const startedMs = performance.now();
  const options = planOptionsFromFlags(flags);
  let next = 0;
  const progress = new Progress('sim', () => {
    const share = Math.max(report.seedCount / seedsMax, (performance.now() - startedMs) / durationMs);
    return `${progressBar(share, 1)} ${report.progressText}`;
  });
  const work = async (): Promise<void> => {
    while (next < seedsMax && performance.now() - startedMs < durationMs) {
      const position = next++;
      const seed = (flags.seed + position) >>> 0;
      const verify = position % seedsPerDeterminismCheck === 0;
      const result = await pool.run({ kind: 'seed', seed, options, verify });
      if (result === undefined) return;
      if (result.kind === 'ran') {
        const failure = report.add(result.report, verify || result.report.violations.length > 0);
        if (failure === undefined) continue;
        if (result.report.plan !== undefined) firstPlans.push(result.report.plan);
        saveFailure(flags.out ?? defaultDirectory, failure, result.report, `seed-${seed}`);
        progress.printAbove(`seed ${seed}: ${failure.kind}, ${failure.promise}`);
      } else if (result.kind === 'error') {
        const failure = report.addError(seed, result.message);
        if (failure !== undefined) firstPlans.push(planOf(seed, options));
        progress.printAbove(`seed ${seed}: the simulator crashed`);
      }
    }
  };
  try {
    await Promise.all(Array.from({ length: Math.min(flags.workers, seedsMax) }, work));
  } finally {
    progress.end();
  }
}

async function shrinkFailure(flags: SimFlags, pool: SimPool, failure: Failure, plan: Plan): Promise<void> {
  // A nondeterministic failure cannot be reproduced reliably, so it cannot be shrunk.
  if (failure.kind === 'determinism' || pool.isStopped) return;
  let message = '';
  const progress = new Progress(`shrinking seed ${failure.seed}:`, () => message);
  const result = await pool.run({ kind: 'shrink', plan, secondsMax: shrinkSecondsMax }, ({ progress: now }) => {
    message = `${now.faults} faults and ${now.operations} operations after ${now.runs} runs (${now.phase})`;
  });
  progress.end();
  if (result?.kind === 'error') printMessage(`the plan could not be shrunk: ${result.message}`);
  if (result?.kind !== 'shrunk') return;
  const { plan: small, report } = result.shrunk;
  failure.events = planSize(small);
  saveFailure(flags.out ?? defaultDirectory, failure, { ...report, plan: small }, `seed-${failure.seed}.small`);
}

async function replay(flags: SimFlags, plan: Plan, pool: SimPool): Promise<void> {
  const report = new SimReport(plan.seed);
  const result = await pool.run({ kind: 'plan', plan, detail: flags.messages === true ? 'full' : 'words' });
  report.stopClock();
  if (result?.kind === 'ran') {
    const failure = report.add(result.report, true);
    if (!flags.json) for (const line of result.report.trace ?? []) await writeLine(line);
    await recordTrace(flags, pool, report, plan);
    if (failure !== undefined && flags.shrink === true) {
      await shrinkFailure(flags, pool, failure, plan);
    }
  } else if (result?.kind === 'error') {
    report.addError(plan.seed, result.message);
  }
  await printOutcome(flags, pool, report);
}

/** Writes the trace for `--trace-json`. The file was checked before the run, but the disk may be full. */
async function recordTrace(flags: SimFlags, pool: SimPool, report: SimReport, plan: Plan): Promise<void> {
  const { traceJson: path } = flags;
  if (path === undefined) return;
  const result = await pool.run({ kind: 'record', plan, path });
  if (result?.kind === 'ran') return;
  report.isOutputIncomplete = true;
  printMessage(`--trace-json ${path} is not complete: ${result?.kind === 'error' ? result.message : 'interrupted'}`);
}

async function printOutcome(flags: SimFlags, pool: SimPool, report: SimReport): Promise<void> {
  report.isInterrupted = pool.isStopped;
  process.exitCode = report.exitCode;
  if (flags.json) await writeJson(report.toJson());
  else
    for (const line of report.lines(process.stdout.isTTY ? process.stdout.columns : undefined)) await writeLine(line);
}

/** Saves a failure's plan and trace. A write error must not hide the failure. */
function saveFailure(directory: string, failure: Failure, { plan, trace }: RunReport, name: string): void {
  if (plan === undefined) return;
  try {
    makeDirectory('--out', directory);
    const planPath = join(directory, `${name}.json`);
    writeFileSync(planPath, writePlan(plan));
    writeFileSync(join(directory, `${name}.trace.txt`), `${(trace ?? []).join('\n')}\n`);
    failure.files.push(shellCommand`kvorum sim --replay ${planPath}`);
  } catch (error) {
    printMessage(`the plan of seed ${failure.seed} cannot be written to ${directory}: ${errorMessage(error)}`);
  }
}

/**
 * Generates the plan for a seed if `text` is a number and not an existing file. Otherwise reads the plan
 * file.
 */
function loadReplayPlan(text: string, flags: SimFlags): Plan {
  const isSeed = /^\d+$/.test(text) && Number(text) <= 0xffff_ffff && !existsSync(text);
  if (isSeed) return planOf(Number(text), planOptionsFromFlags(flags));
  const ignored = (['nodes', 'faults', 'shape'] as const).find((name) => flags[name] !== undefined);
  if (ignored !== undefined) {
    throw new UsageError(
      `--replay ${text} is a plan file, which defines the whole run, so it cannot be used with --${ignored}`,
    );
  }
  return planFromFile(text);
}

function planFromFile(path: string): Plan {
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw new UsageError(`cannot read ${path}: ${errorMessage(error)}`);
  }
  let text: string;
  try {
    text = decodeFileText(bytes);
  } catch (error) {
    throw new UsageError(`${path} ${errorMessage(error)}`);
  }
  try {
    return readPlan(text);
  } catch (error) {
    throw new UsageError(chaosPlanMessage(text, path) ?? `${path}: ${errorMessage(error)}`);
  }
}

/** The error message for a plan file of `kvorum chaos`, or `undefined` for any other file. */
function chaosPlanMessage(text: string, path: string): string | undefined {
  try {
    const { seed, nodes, durationMs } = JSON.parse(text) as Record<string, unknown>;
    if (typeof seed !== 'number' || typeof nodes !== 'number' || typeof durationMs !== 'number') return undefined;
    const command = shellCommand`kvorum chaos --seed ${seed} --nodes ${nodes} --seconds ${durationMs / 1_000}`;
    return `${path} is the plan of a chaos run on real processes; to repeat its faults, run ${command}`;
  } catch {
    return undefined;
  }
}

function planOptionsFromFlags({ nodes, faults, shape }: SimFlags): PlanOptions {
  return {
    ...(nodes === undefined ? {} : { nodes }),
    ...(faults === undefined ? {} : { families: faults }),
    ...(shape === undefined ? {} : { shape }),
  };
}

/** A 32-bit number is used as is. Any other text is hashed. */
export function parseSeed(text: string): number {
  if (text === '') throw new InvalidArgumentError('It must be a number or non-empty text.');
  const isNumber = /^\d+$/.test(text) && Number(text) <= 0xffff_ffff;
  return isNumber ? Number(text) : deriveStreamId(text);
}

function parseMinutes(text: string): number {
  const minutes = /^\d+(\.\d+)?$/.test(text) ? Number(text) : Number.NaN;
  if (!(minutes > 0 && minutes <= 100_000)) {
    throw new InvalidArgumentError('It must be a number above 0, at most 100000.');
  }
  return minutes;
}

function parseFaults(text: string): string[] {
  return text.trim() === 'none' ? [] : choiceListParser(familyNames)(text);
}

function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
