// Tests the argument parsing and reports of `kvorum sim`.

import { describe, expect, test } from 'vitest';
import { createProgram } from '../../src/cli/main.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { parseSeed } from '../../src/cli/commands/sim.js';
import { classifyFailure, type RunReport } from '../../src/cli/sim/jobs.js';
import { keptFailuresMax, SimReport } from '../../src/cli/sim/report.js';
import { coverageLines } from '../../src/cli/sim/coverage.js';
import { planOf } from '../../src/sim/plan/generate.js';
import { coveragePoints, groupCounterNames, fullCoverageSeedsMin } from '../../src/sim/run/coverage.js';
import { runSimulation } from '../../src/sim/run/simulator.js';
import type { InvariantId, Violation } from '../../src/sim/checkers/violations.js';

function run(seed: number, ...ids: InvariantId[]): RunReport {
  const violations = ids.map((id): Violation => ({ id, timeUs: 1, where: 'n1', message: 'first\nsecond' }));
  const facts = { seed, hash: 'abc', events: 1_000, virtualMs: 2_000, families: ['kill'], nodes: 3 };
  return { ...facts, violations, coverage: { kill: seed % 2, elections: 3 } };
}

describe('a seed', () => {
  test('is itself when it is a number, and a hash of any other text', () => {
    expect(parseSeed('0')).toBe(0);
    expect(parseSeed('4294967295')).toBe(4_294_967_295);
    const hashed = ['831ef5e', '99999999999', 'a text', '-1', '1.5'].map(parseSeed);
    for (const seed of hashed) {
      expect(Number.isInteger(seed) && seed >= 0 && seed <= 0xffff_ffff).toBe(true);
    }
    expect(new Set(hashed).size).toBe(hashed.length);
    expect(parseSeed('831ef5e')).toBe(parseSeed('831ef5e'));
    expect(() => parseSeed('')).toThrow();
  });
});

describe('the kind of a failure', () => {
  test.each<[InvariantId, string]>([
    ['electionSafety', 'safety'],
    ['realTimeOrder', 'safety'],
    ['acknowledgedWriteLost', 'safety'],
    ['convergence', 'liveness'],
    ['availability', 'liveness'],
    ['deadline', 'liveness'],
    ['unexpectedStop', 'exception'],
    ['exception', 'exception'],
  ])('of %s is %s', (id, kind) => {
    expect(classifyFailure(run(1, id))).toBe(kind);
  });

  test('is undefined for a passing run, and determinism if two runs differed', () => {
    expect(classifyFailure(run(1))).toBeUndefined();
    const divergence = { eventsEqual: 3, first: undefined, hashes: ['a', 'b'] as const };
    expect(classifyFailure({ ...run(1), divergence })).toBe('determinism');
    expect(classifyFailure({ ...run(1, 'logMatching'), divergence })).toBe('safety');
  });
});

describe('the report', () => {
  test('fails on insufficient coverage over many seeds, if enabled', () => {
    const report = new SimReport(1);
    report.enforcesMinCoverage = true;
    const coverage = Object.fromEntries(coveragePoints.map(({ name }) => [name, 1]));
    for (let seed = 1; seed < fullCoverageSeedsMin; seed++) report.add({ ...run(seed), coverage }, false);
    expect(report.exitCode).toBe(exitCodes.ok);
    report.add({ ...run(fullCoverageSeedsMin), coverage: {} }, false);
    expect(report.exitCode).toBe(exitCodes.ok);
    const poor = new SimReport(1);
    for (let seed = 1; seed <= fullCoverageSeedsMin; seed++) poor.add({ ...run(seed), coverage: {} }, false);
    expect(poor.exitCode).toBe(exitCodes.ok);
    poor.enforcesMinCoverage = true;
    expect(poor.exitCode).toBe(exitCodes.failure);
    expect(poor.lines().filter((line) => line.includes('too rare'))).toHaveLength(coveragePoints.length);
  });

  test('counts, adds up and gives the exit code of the worst failure', () => {
    const report = new SimReport(1);
    expect(report.add(run(1), true)).toBeUndefined();
    expect(report.exitCode).toBe(exitCodes.ok);
    expect(report.add(run(2, 'convergence'), true)?.kind).toBe('liveness');
    expect(report.exitCode).toBe(exitCodes.liveness);
    report.addError(3, 'fell over');
    expect(report.exitCode).toBe(exitCodes.exception);
    report.add(run(4, 'logMatching', 'stateMachineSafety'), true);
    report.isInterrupted = true;
    expect(report.exitCode).toBe(exitCodes.safety);
    const json = report.toJson();
    expect(json).toMatchObject({ firstSeed: 1, seeds: 4, passed: 1, failed: 3, interrupted: true });
    expect(json['coverage']).toEqual({ kill: { sum: 1, seeds: 1 }, elections: { sum: 9, seeds: 3 } });
    const text = report.lines().join('\n');
    expect(text).toContain('seeds 1 to 4: 1 passed, 3 failed, interrupted');
    expect(text).toContain('safety, violates logMatching on n1: first');
    expect(text).toContain('fell over');
  });

  test('says that it was interrupted when nothing failed', () => {
    const report = new SimReport(1);
    report.isInterrupted = true;
    expect(report.exitCode).toBe(exitCodes.interrupted);
    expect(report.lines()[0]).toBe('no seed finished, interrupted');
    report.add(run(1), false);
    expect(report.lines().join('\n')).toContain('seed 1: 1 passed, 0 failed, interrupted\n1 seed, ');
  });

  test('fails if requested output could not be written', () => {
    const report = new SimReport(1);
    report.isOutputIncomplete = true;
    expect(report.exitCode).toBe(exitCodes.failure);
    report.add(run(1, 'convergence'), true);
    expect(report.exitCode).toBe(exitCodes.liveness);
  });

  test('keeps the first failures only', () => {
    const report = new SimReport(1);
    for (let seed = 1; seed <= 2 * keptFailuresMax; seed++) report.add(run(seed, 'logMatching'), true);
    expect(report.failures).toHaveLength(keptFailuresMax);
    expect(report.failedSeedCount).toBe(2 * keptFailuresMax);
    expect(report.lines().join('\n')).toContain(`${keptFailuresMax} more failures`);
  });
});

describe('the coverage table', () => {
  const counts = new Map([
    ['failed with TIMEOUT, unknown', { sum: 3, seeds: 2 }],
    ['fault: reset', { sum: 7, seeds: 10 }],
    ['torn tails', { sum: 12, seeds: 4 }],
    ['elections', { sum: 1_234, seeds: 1_000 }],
  ]);

  test('lists the groups in order, and describes every row', () => {
    const lines = coverageLines(counts, 1_000).map((line) => line.trim());
    expect(lines).toEqual([
      'times  of seeds  at least  what happened',
      '',
      'elections',
      '1234     100 %            elections: terms that had a leader',
      '',
      'disks',
      '12     0.4 %       1 %  torn tails: a crash had left half a write at the end of the log',
      '',
      'faults',
      '7       1 %            fault: reset: connections are reset',
      '',
      'errors that clients got',
      '3     0.2 %            failed with TIMEOUT, unknown: it may have taken effect',
    ]);
  });

  test('fits the terminal, and loses no word', () => {
    const wide = coverageLines(counts, 1_000).join(' ').split(/\s+/);
    for (const width of [80, 60]) {
      const lines = coverageLines(counts, 1_000, width);
      expect(Math.max(...lines.map(({ length }) => length))).toBeLessThanOrEqual(width);
      expect(lines.join(' ').split(/\s+/)).toEqual(wide);
    }
  });

  test('has a row for errors of each outcome', () => {
    const names = ['none', 'unknown', 'applied'].map((outcome) => `failed with TIMEOUT, ${outcome}`);
    const shown = groupCounterNames(new Set(names)).flatMap(({ points }) => points.map(({ name }) => name));
    expect(shown.sort()).toEqual(names.sort());
  });

  test('includes every counter that runs produce', () => {
    const counted = new Set<string>();
    for (const seed of [3, 24, 31, 40, 41, 42]) {
      const { coverage } = runSimulation(planOf(seed, { safetyMs: 3_000 }));
      for (const name of Object.keys(coverage)) counted.add(name);
    }
    const shown = groupCounterNames(counted).flatMap(({ points }) => points.map(({ name }) => name));
    expect(shown.sort()).toEqual([...counted].sort());
    expect(counted.size).toBeGreaterThan(20);
  });
});

describe('the help', () => {
  test('lists the faults and the exit codes', async () => {
    const sim = (await createProgram(['sim'])).commands.find((command) => command.name() === 'sim');
    let text = '';
    sim?.configureOutput({ writeOut: (part) => (text += part) }).outputHelp();
    for (const message of ['--seeds', '--replay', '--no-shrink', 'partition', 'clientPause', '10 a safety invariant']) {
      expect(text).toContain(message);
    }
    for (const line of text.split('\n')) expect(line).not.toMatch(/undefined/);
  });
});
