// The output directory of `kvorum chaos`. plan.json, history.jsonl, orders.jsonl and faults.jsonl are written
// during the run, and the verdict and report at its end. The files are always sufficient to check the run
// with another tool.

import { createWriteStream, existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import type { WriteStream } from 'node:fs';
import { join, resolve } from 'node:path';
import type { FaultRecord } from '../../../chaos/faults/injector.js';
import type { OrderRecord } from '../../../chaos/order-check.js';
import type { ChaosPlan } from '../../../chaos/plan.js';
import { computeStats, type ChaosStats } from '../../../chaos/report/stats.js';
import { renderReport } from '../../../chaos/report/report.js';
import type { ChaosEvidence } from '../../../chaos/run.js';
import type { Check, Verdict } from '../../../chaos/verdict.js';
import type { Coverage } from '../../../chaos/coverage.js';
import { describeExercise, type ProgramExposure } from '../../../chaos/program-check.js';
import { formatCommand, formatCount, formatNumber, formatElapsedTime, formatPercent } from '../../../chaos/format.js';
import { formatHistory, type HistoryOperation } from '../../../sim/history/file.js';
import { escapeControls } from '../../../base/escapes.js';
import { formatDuration } from '../../../base/units.js';
import { UsageError } from '../../terminal/exit-codes.js';
import { makeDirectory } from '../../terminal/directories.js';
import { colorize } from '../../terminal/output.js';
import { displayPath } from '../../../local/paths.js';

/** The content of verdict.json, which `--json` also prints. */
export interface ChaosVerdictFile {
  readonly verdict: Verdict['result'];
  readonly words: string;
  readonly seed: number;
  readonly nodes: number;
  /** The round trip that was added between the nodes. */
  readonly roundTripMs: number;
  readonly report: string;
  /** The command line that repeats the fault plan. */
  readonly repeatCommand: string;
  readonly checks: readonly Check[];
  /** The connections and faults of each of the user's programs. */
  readonly programs: readonly ProgramExposure[];
  /** How many changes the programs made during the faults. Absent without programs, or if it is unknown. */
  readonly programChanges?: number | undefined;
  readonly warnings: readonly string[];
  /** The command that opens the nodes' data. Absent if the data was not kept. */
  readonly openDataCommand?: string;
  readonly tested: Coverage;
  readonly figures: ChaosStats;
  /** Why the output files are incomplete. Absent if they are complete. */
  readonly incomplete?: string;
}

const colorByResult = {
  holds: 'green',
  violated: 'red',
  failed: 'red',
  undecided: 'yellow',
  interrupted: 'yellow',
} as const satisfies Record<Verdict['result'], string>;

export class ChaosOutput {
  readonly directory: string;
  readonly plan: ChaosPlan;
  private readonly historyStream: WriteStream;
  private readonly ordersStream: WriteStream;
  private readonly faultsStream: WriteStream;
  /** The nodes' data directory, if this run started the nodes. */
  private readonly nodeDataDirectory: string;
  private incompleteReason: string | undefined;
  private readonly onOutputFailure: () => void;

  /**
   * Creates the directory, by default a new one under .kvorum/chaos. Throws `UsageError` if it is not empty
   * or cannot be created. `onOutputFailure` is called once, at the first write error, such as a full disk.
   */
  constructor(path: string | undefined, plan: ChaosPlan, onOutputFailure: () => void) {
    this.directory = path ?? defaultOutputDirectory(plan.seed);
    this.nodeDataDirectory = join(this.directory, 'data');
    this.plan = plan;
    this.onOutputFailure = onOutputFailure;
    makeDirectory('--out', this.directory);
    if (readdirSync(this.directory).length > 0) {
      throw new UsageError(`--out ${this.directory} is not empty: give a new directory, or empty this one`);
    }
    writeFileSync(join(this.directory, 'plan.json'), `${JSON.stringify(plan, undefined, 2)}\n`);
    this.historyStream = createWriteStream(join(this.directory, 'history.jsonl'));
    this.ordersStream = createWriteStream(join(this.directory, 'orders.jsonl'));
    this.faultsStream = createWriteStream(join(this.directory, 'faults.jsonl'));
    for (const stream of this.streams) stream.on('error', (error) => this.recordWriteError(error));
  }

  private get streams(): WriteStream[] {
    return [this.historyStream, this.ordersStream, this.faultsStream];
  }

  /** Why the output files are incomplete, or `undefined` if they are complete. */
  get incompleteMessage(): string | undefined {
    return this.incompleteReason;
  }

  /** Records a failure to write an output file. */
  recordWriteError(error: Error): void {
    if (this.incompleteReason !== undefined) return;
    this.incompleteReason = error.message;
    this.onOutputFailure();
  }

  addOperations(operations: readonly HistoryOperation[]): void {
    if (!this.historyStream.destroyed) this.historyStream.write(formatHistory(operations));
  }

  addOrders(orders: readonly OrderRecord[]): void {
    if (!this.ordersStream.destroyed)
      this.ordersStream.write(orders.map((order) => `${JSON.stringify(order)}\n`).join(''));
  }

  addFault(record: FaultRecord): void {
    if (!this.faultsStream.destroyed) this.faultsStream.write(`${JSON.stringify(record)}\n`);
  }

  /**
   * Writes the verdict and report, and removes the nodes' data if every guarantee held. A write error must
   * not hide the verdict.
   */
  async finish(evidence: ChaosEvidence, verdict: Verdict, scenarioHtml?: string): Promise<ChaosVerdictFile> {
    await Promise.all(this.streams.map((stream) => endStream(stream)));
    const report = join(this.directory, 'report.html');
    const isDataKept = verdict.result !== 'holds' && existsSync(this.nodeDataDirectory);
    const openDataCommand = isDataKept ? formatOpenDataCommand(resolve(this.nodeDataDirectory)) : undefined;
    this.write(report, renderReport(evidence, verdict, scenarioHtml, openDataCommand));
    const file = (): ChaosVerdictFile => ({
      verdict: verdict.result,
      words: verdict.summary,
      seed: this.plan.seed,
      nodes: this.plan.nodes,
      roundTripMs: evidence.roundTripMs ?? 0,
      report,
      repeatCommand: evidence.repeatCommand,
      checks: verdict.checks,
      programs: verdict.programs,
      programChanges: evidence.programChangeCount,
      warnings: verdict.warnings,
      ...(openDataCommand === undefined ? {} : { openDataCommand }),
      tested: verdict.coverage,
      figures: computeStats(evidence),
      ...(this.incompleteReason === undefined ? {} : { incomplete: this.incompleteReason }),
    });
    this.write(join(this.directory, 'verdict.json'), `${JSON.stringify(file(), undefined, 2)}\n`);
    if (verdict.result === 'holds') rmSync(this.nodeDataDirectory, { recursive: true, force: true, maxRetries: 5 });
    return file();
  }

  private write(path: string, text: string): void {
    try {
      writeFileSync(path, text);
    } catch (error) {
      this.recordWriteError(error as Error);
    }
  }

  /** The text summary for stdout. */
  summaryLines(evidence: ChaosEvidence, verdict: Verdict, isVerbose = false): string[] {
    const { coverage, result, summary, headline } = verdict;
    const isInconclusive = result === 'holds' && !coverage.isEnough;
    const dataPath = displayPath(this.nodeDataDirectory);
    return [
      colorize(isInconclusive ? 'yellow' : colorByResult[result], escapeControls(isVerbose ? summary : headline)),
      ...(verdict.programs.length === 0 ? [] : [describeExercise(evidence)]),
      ...verdict.warnings.map((warning) => colorize('yellow', escapeControls(`Warning: ${warning}`))),
      ...(isVerbose ? detailLines(evidence, verdict) : findingLines(verdict)),
      `report: ${join(displayPath(this.directory), 'report.html')}`,
      `repeat: ${escapeControls(evidence.repeatCommand)}`,
      ...(isVerbose ? [`history: ${join(displayPath(this.directory), 'history.jsonl')}, one operation per line`] : []),
      ...(this.incompleteReason === undefined
        ? []
        : [colorize('red', `the files in ${displayPath(this.directory)} are not complete: ${this.incompleteReason}`)]),
      ...(existsSync(this.nodeDataDirectory)
        ? [
            ...(isVerbose ? [`data of the nodes: ${dataPath}`] : []),
            `open the data: ${escapeControls(formatOpenDataCommand(dataPath))}`,
          ]
        : []),
    ];
  }
}

function formatOpenDataCommand(directory: string): string {
  return formatCommand(['kvorum', 'dev', '--data-dir', directory]);
}

function formatCheck({ name, about, result, words }: Check): string {
  const label = about === 'programs' && result === 'violated' ? 'failed' : result;
  return `${name}: ${label === 'holds' ? '' : `${label}: `}${words}`;
}

function indent(line: string): string {
  return `  ${escapeControls(line)}`;
}

function formatCoverage({ coverage, programs }: Verdict): string {
  const line = escapeControls(`${programs.length === 0 ? '' : 'Built-in load: '}${coverage.words}`);
  return coverage.isEnough ? line : colorize('yellow', line);
}

/** The checks that did not pass. Beside programs, the coverage is shown only if it puts a pass in doubt. */
function findingLines(verdict: Verdict): string[] {
  const { checks, programs, coverage } = verdict;
  const findings = checks
    .filter(({ result }) => result === 'violated' || result === 'undecided')
    .flatMap((check) => {
      const lastLines = programs.find(({ id }) => id === check.name)?.lastLines ?? [];
      return [formatCheck(check), ...lastLines.map((line) => `  | ${line}`)];
    });
  const showsCoverage = programs.length === 0 || (verdict.result === 'holds' && !coverage.isEnough);
  return [...findings.map(indent), ...(showsCoverage ? [formatCoverage(verdict)] : [])];
}

/** Every program and check, and the statistics of the built-in load. */
function detailLines(evidence: ChaosEvidence, verdict: Verdict): string[] {
  const ofCluster = verdict.checks.filter(({ about }) => about !== 'programs').map(formatCheck);
  return [
    ...programLines(verdict).map(indent),
    formatCoverage(verdict),
    ...[...ofCluster, ...coverageLines(evidence, verdict.coverage)].map(indent),
  ];
}

/** The result, connections and faults of each program, and the last output of one that failed. */
function programLines({ checks, programs }: Verdict): string[] {
  return programs.flatMap(({ id, words, lastLines }) => [
    ...checks.filter(({ about, name }) => about === 'programs' && name === id).map(formatCheck),
    `  ${words}`,
    ...lastLines.map((line) => `  | ${line}`),
  ]);
}

/** The summary lists at most this many unexplained leader changes. The report lists more. */
const unexplainedChangesShownMax = 10;

/** Summarizes the run's coverage and its unexplained events. */
function coverageLines(evidence: ChaosEvidence, tested: Coverage): string[] {
  const stats = computeStats(evidence);
  const { ledShare, leaderChanges, nodes } = tested;
  const at = (ns: number): string => formatElapsedTime((ns - evidence.loadFromNs) / 1e6);
  const kinds = (counts: readonly (readonly [string, number])[]): string =>
    counts.map(([kind, count]) => `${formatNumber(count)} ${kind}`).join(', ') || 'none';
  const unexplained = leaderChanges.filter(({ faults }) => faults.length === 0);
  return [
    `acknowledged: ${kinds(Object.entries(stats.acknowledgedByKind))}; ${formatCount(stats.conflicts, 'conflict')}, ${formatNumber(stats.unknown)} of unknown outcome, ${formatNumber(stats.carriedOver)} retried across a leader change`,
    `faults: ${kinds(stats.faultsByKind)}`,
    `the cluster had a leader ${formatPercent(ledShare)} of the time; longest time without an acknowledged write: ${formatDuration(stats.longestGapMs)}`,
    `leader changes: ${leaderChanges.length}, not explained by a fault: ${unexplained.length}`,
    ...unexplained
      .slice(0, unexplainedChangesShownMax)
      .map(({ atNs, from, to, reason }) => `  at ${at(atNs)} from ${from} to ${to}: ${reason}`),
    ...nodes.filter(({ words: message }) => message !== '').map(({ id, words: message }) => `${id}: ${message}`),
  ];
}

function defaultOutputDirectory(seed: number): string {
  const stamp = new Date().toISOString().replace(/[-:]/g, '').replace('T', '-').slice(0, 15);
  return join('.kvorum', 'chaos', `${stamp}-${seed}`);
}

/** Also resolves for a failed stream, whose error listener has already reported the failure. */
function endStream(stream: WriteStream): Promise<void> {
  return new Promise((done) => stream.end(() => done()));
}
