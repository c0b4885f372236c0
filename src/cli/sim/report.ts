// Aggregates the results of `kvorum sim` over all seeds: totals, coverage, failures and the exit code.

import { countOf } from '../../base/plural.js';
import { exitCodes } from '../terminal/exit-codes.js';
import { fullCoverageSeedsMin, findMissedCoverage } from '../../sim/run/coverage.js';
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
  private readonly startedAtMs = performance.now();
  private readonly firstSeed: number;
  private endedAtMs: number | undefined;
  seedCount = 0;
  failedSeedCount = 0;
  private eventCount = 0;
  private virtualMs = 0;
  private verifiedSeedCount = 0;
  isInterrupted = false;
  /** Requested output could not be written. */
  isOutputIncomplete = false;
  /** Whether insufficient coverage is a failure. Checked only with at least `fullCoverageSeedsMin` seeds. */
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
    this.seedCount++;
    this.eventCount += report.events;
    this.virtualMs += report.virtualMs;
    if (isVerified) this.verifiedSeedCount++;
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
    this.seedCount++;
    const facts = { promise: 'exception', where: 'simulator', message, families: [], nodes: 0, files: [] };
    return this.recordFailure('exception', { seed, kind: 'exception', ...facts });
  }

  /** Stops the clock used for the rates. */
  stopClock(): void {
    this.endedAtMs ??= performance.now();
  }

  /** One line for a progress display. */
  get progressText(): string {
    const { seedsPerSecond, eventsPerSecond, virtualSecondsPerSecond } = this.rates;
    const failed = this.failedSeedCount === 0 ? '' : `, ${this.failedSeedCount} failed`;
    const speed = `${seedsPerSecond} seeds/s, ${eventsPerSecond} events/s`;
    const seeds = countOf(this.seedCount, 'seed');
    return `${seeds}${failed}, ${speed}, ${virtualSecondsPerSecond} virtual s/s`;
  }

  get exitCode(): number {
    const worst = failureKinds.find((kind) => this.failureCountByKind.has(kind));
    if (worst !== undefined) return exitCodes[worst];
    if (this.missedCoveragePoints !== undefined && this.missedCoveragePoints.length > 0) return exitCodes.failure;
    if (this.isInterrupted) return exitCodes.interrupted;
    return this.isOutputIncomplete ? exitCodes.failure : exitCodes.ok;
  }

  /** The coverage points that occurred in too few seeds, or `undefined` if coverage was not checked. */
  private get missedCoveragePoints(): ReturnType<typeof findMissedCoverage> | undefined {
    if (!this.enforcesMinCoverage || this.seedCount < fullCoverageSeedsMin) return undefined;
    return findMissedCoverage(this.seedCount, (mark) => this.countSeedsAtCoveragePoint(mark));
  }

  private countSeedsAtCoveragePoint(mark: string): number {
    return this.coverage.get(mark)?.seeds ?? 0;
  }

  toJson(): Record<string, unknown> {
    const {
      firstSeed,
      seedCount,
      failedSeedCount,
      verifiedSeedCount,
      isInterrupted,
      eventCount,
      failures,
      failureCountByKind,
    } = this;
    return {
      firstSeed,
      seeds: seedCount,
      passed: seedCount - failedSeedCount,
      failed: failedSeedCount,
      verified: verifiedSeedCount,
      interrupted: isInterrupted,
      kinds: Object.fromEntries(failureCountByKind),
      events: eventCount,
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
    if (this.coverage.size > 0) lines.push(...coverageLines(this.coverage, this.seedCount, width), '');
    for (const failure of this.failures) lines.push(...failureLines(failure));
    if (this.failedSeedCount > this.failures.length)
      lines.push(`… ${this.failedSeedCount - this.failures.length} more failures`);
    if (this.enforcesMinCoverage && this.missedCoveragePoints === undefined)
      lines.push(`minimum coverage was not checked: only ${this.seedCount} of ${fullCoverageSeedsMin} seeds ran`);
    for (const { name, seedsMin } of this.missedCoveragePoints ?? []) {
      lines.push(
        `${colorize('red', 'too rare')}: ${name}: occurred in ${this.countSeedsAtCoveragePoint(name)} of ${this.seedCount} seeds, expected at least ${seedsMin}`,
      );
    }
    lines.push(`${this.outcomeText}${this.isInterrupted ? ', interrupted' : ''}`);
    lines.push(`${this.progressText}, ${this.verifiedSeedCount} run twice`);
    return lines;
  }

  private get outcomeText(): string {
    if (this.seedCount === 0) return 'no seed finished';
    const last = (this.firstSeed + this.seedCount - 1) >>> 0;
    const which = this.seedCount === 1 ? `seed ${this.firstSeed}` : `seeds ${this.firstSeed} to ${last}`;
    return `${which}: ${this.seedCount - this.failedSeedCount} passed, ${this.failedSeedCount} failed`;
  }

  private get rates(): Record<'seedsPerSecond' | 'eventsPerSecond' | 'virtualSecondsPerSecond', number> {
    const seconds = Math.max(0.001, ((this.endedAtMs ?? performance.now()) - this.startedAtMs) / 1000);
    return {
      seedsPerSecond: Math.round((10 * this.seedCount) / seconds) / 10,
      eventsPerSecond: Math.round(this.eventCount / seconds),
      virtualSecondsPerSecond: Math.round(this.virtualMs / 1000 / seconds),
    };
  }

  private recordFailure(kind: FailureKind, failure: Failure): Failure | undefined {
    this.failedSeedCount++;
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
