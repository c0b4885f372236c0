// Aggregates the results of `kvorum sim` over all seeds: totals, coverage, failures and the exit code.

import { exitCodes } from '../terminal/exit-codes.js';
import { seedsForAllMinimums, missedCoverage } from '../../sim/run/coverage.js';
import { colorize } from '../terminal/output.js';
import { coverageLines } from './coverage.js';
import { classifyFailure, failureKinds, type FailureKind, type RunReport } from './jobs.js';

/** A failed run. */
export interface Failure {
  readonly seed: number;
  readonly kind: FailureKind;
  /** The violated invariant, `determinism` if two runs differed, or `exception` if the simulator crashed. */
  readonly promise: string;
  readonly where: string;
  readonly message: string;
  readonly families: readonly string[];
  readonly nodes: number;
  /** The commands that replay the saved plan files. */
  readonly files: string[];
  /** The number of faults and operations in the shrunk plan. */
  events?: number;
}

/** Failures beyond this number are only counted. */
export const keptFailuresMax = 20;

export class SimReport {
  private readonly startedMs = performance.now();
  private readonly firstSeed: number;
  private endedMs: number | undefined;
  seeds = 0;
  failedSeeds = 0;
  private events = 0;
  private virtualMs = 0;
  private verifiedSeeds = 0;
  interrupted = false;
  /** Requested output could not be written. */
  isIncomplete = false;
  /** Whether insufficient coverage is a failure. Checked only with at least `seedsForAllMinimums` seeds. */
  enforcesMinCoverage = false;
  readonly failures: Failure[] = [];
  /** For each coverage point, its total count and the number of seeds in which it occurred. */
  private readonly coverage = new Map<string, { sum: number; seeds: number }>();
  private readonly failureCountByKind = new Map<FailureKind, number>();

  constructor(firstSeed: number) {
    this.firstSeed = firstSeed;
  }

  /** Adds a run. Returns its failure, unless it passed or `keptFailuresMax` is reached. */
  add(report: RunReport, isVerified: boolean): Failure | undefined {
    this.seeds++;
    this.events += report.events;
    this.virtualMs += report.virtualMs;
    if (isVerified) this.verifiedSeeds++;
    for (const [mark, count] of Object.entries(report.coverage)) {
      const seen = this.coverage.get(mark) ?? { sum: 0, seeds: 0 };
      seen.sum += count;
      if (count > 0) seen.seeds++;
      this.coverage.set(mark, seen);
    }
    const kind = classifyFailure(report);
    return kind === undefined ? undefined : this.recordFailure(kind, buildFailure(report, kind));
  }

  /** Adds a seed in which the simulator crashed. */
  addError(seed: number, message: string): Failure | undefined {
    this.seeds++;
    const facts = { promise: 'exception', where: 'simulator', message, families: [], nodes: 0, files: [] };
    return this.recordFailure('exception', { seed, kind: 'exception', ...facts });
  }

  /** Stops the clock used for the rates. */
  end(): void {
    this.endedMs ??= performance.now();
  }

  /** One line for a progress display. */
  get progress(): string {
    const { seedsPerSecond, eventsPerSecond, virtualSecondsPerSecond } = this.rates;
    const failed = this.failedSeeds === 0 ? '' : `, ${this.failedSeeds} failed`;
    const speed = `${seedsPerSecond} seeds/s, ${eventsPerSecond} events/s`;
    const seeds = this.seeds === 1 ? '1 seed' : `${this.seeds} seeds`;
    return `${seeds}${failed}, ${speed}, ${virtualSecondsPerSecond} virtual s/s`;
  }

  get exitCode(): number {
    const worst = failureKinds.find((kind) => this.failureCountByKind.has(kind));
    if (worst !== undefined) return exitCodes[worst];
    if (this.missedCoveragePoints !== undefined && this.missedCoveragePoints.length > 0) return exitCodes.failure;
    if (this.interrupted) return exitCodes.interrupted;
    return this.isIncomplete ? exitCodes.failure : exitCodes.ok;
  }

  /** The coverage points that occurred in too few seeds, or `undefined` if coverage was not checked. */
  private get missedCoveragePoints(): ReturnType<typeof missedCoverage> | undefined {
    if (!this.enforcesMinCoverage || this.seeds < seedsForAllMinimums) return undefined;
    return missedCoverage(this.seeds, (mark) => this.seedsReaching(mark));
  }

  private seedsReaching(mark: string): number {
    return this.coverage.get(mark)?.seeds ?? 0;
  }

  toJson(): Record<string, unknown> {
    const { firstSeed, seeds, failedSeeds, verifiedSeeds, interrupted, events, failures, failureCountByKind } = this;
    return {
      firstSeed,
      seeds,
      passed: seeds - failedSeeds,
      failed: failedSeeds,
      verified: verifiedSeeds,
      interrupted,
      kinds: Object.fromEntries(failureCountByKind),
      events,
      virtualSeconds: this.virtualMs / 1000,
      ...this.rates,
      failures,
      coverage: Object.fromEntries(this.coverage),
      tooRare: this.missedCoveragePoints?.map(({ name }) => name) ?? null,
    };
  }

  /** `width` is the terminal's width, if there is a terminal. */
  lines(width?: number): string[] {
    const lines: string[] = [];
    if (this.coverage.size > 0) lines.push(...coverageLines(this.coverage, this.seeds, width), '');
    for (const failure of this.failures) lines.push(...failureLines(failure));
    if (this.failedSeeds > this.failures.length)
      lines.push(`… ${this.failedSeeds - this.failures.length} more failures`);
    if (this.enforcesMinCoverage && this.missedCoveragePoints === undefined)
      lines.push(`minimum coverage was not checked: only ${this.seeds} of ${seedsForAllMinimums} seeds ran`);
    for (const { name, seedsMin } of this.missedCoveragePoints ?? []) {
      lines.push(
        `${colorize('red', 'too rare')}: ${name}: occurred in ${this.seedsReaching(name)} of ${this.seeds} seeds, expected at least ${seedsMin}`,
      );
    }
    lines.push(`${this.outcome}${this.interrupted ? ', interrupted' : ''}`);
    lines.push(`${this.progress}, ${this.verifiedSeeds} run twice`);
    return lines;
  }

  private get outcome(): string {
    if (this.seeds === 0) return 'no seed finished';
    const last = (this.firstSeed + this.seeds - 1) >>> 0;
    const which = this.seeds === 1 ? `seed ${this.firstSeed}` : `seeds ${this.firstSeed} to ${last}`;
    return `${which}: ${this.seeds - this.failedSeeds} passed, ${this.failedSeeds} failed`;
  }

  private get rates(): Record<'seedsPerSecond' | 'eventsPerSecond' | 'virtualSecondsPerSecond', number> {
    const seconds = Math.max(0.001, ((this.endedMs ?? performance.now()) - this.startedMs) / 1000);
    return {
      seedsPerSecond: Math.round((10 * this.seeds) / seconds) / 10,
      eventsPerSecond: Math.round(this.events / seconds),
      virtualSecondsPerSecond: Math.round(this.virtualMs / 1000 / seconds),
    };
  }

  private recordFailure(kind: FailureKind, failure: Failure): Failure | undefined {
    this.failedSeeds++;
    this.failureCountByKind.set(kind, (this.failureCountByKind.get(kind) ?? 0) + 1);
    if (this.failures.length >= keptFailuresMax) return undefined;
    this.failures.push(failure);
    return failure;
  }
}

function buildFailure(report: RunReport, kind: FailureKind): Failure {
  const { seed, families, nodes, divergence } = report;
  const [violation] = report.violations;
  const facts = { seed, kind, families, nodes, files: [] };
  if (violation !== undefined) {
    const { id: promise, where, message } = violation;
    return { ...facts, promise, where, message };
  }
  const first = divergence?.first;
  const differ = first === undefined ? 'at a different point each time' : `first ${first.one}, then ${first.other}`;
  const message = `two runs of the plan diverge after event ${divergence?.eventsEqual}: ${differ}`;
  return { ...facts, promise: 'determinism', where: 'simulator', message };
}

/** Describes a failure, with the commands that reproduce it. */
function failureLines({ seed, kind, promise, where, message, families, nodes, files, events }: Failure): string[] {
  const [head = '', ...rest] = message.split('\n');
  return [
    `${colorize('red', `seed ${seed}`)}: ${kind}, violates ${promise} on ${where}: ${head}`,
    ...rest.slice(0, 8).map((line) => `  ${line}`),
    `  ${nodes} nodes; faults: ${families.join(', ') || 'none'}`,
    ...(events === undefined ? [] : [`  shrunk to ${events} faults and operations`]),
    ...files.map((file) => `  ${file}`),
    '',
  ];
}
