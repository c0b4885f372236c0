// `kvorum chaos` from the command line: a short run with several faults, a restore, and invalid arguments.

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { checkLinearizability } from '../../src/sim/checkers/clients/linearizability.js';
import { parseHistory } from '../../src/sim/history/file.js';
import type { ChaosPlan } from '../../src/chaos/plan.js';
import { commandPath, cleanUpAll, runCommand, temporaryDirectory } from '../e2e/processes.js';
import { type FaultLine, linesOf } from './chaos-output.js';

afterEach(cleanUpAll);

interface Printed {
  readonly verdict: string;
  readonly seed: number;
  readonly figures: { readonly ok: number };
  readonly tested: {
    readonly isEnough: boolean;
    readonly leaderChanges: readonly { readonly faults: readonly number[] }[];
    readonly unexplainedLeaderChanges: number;
  };
}

describe('kvorum chaos', () => {
  test('injects kills, torn writes and partitions, and verifies the guarantees', async () => {
    const out = join(temporaryDirectory(), 'out');
    const faults = 'kill,pause,isolate,torn-tail,damage,reset';
    const result = await runCommand([
      'chaos',
      '--seconds',
      '20',
      '--seed',
      '12',
      '--faults',
      faults,
      '--round-trip',
      '30ms',
      '--out',
      out,
      '--json',
    ]);
    expect(result.code, `${result.stdout}\n${result.stderr}`).toBe(0);
    const printed = JSON.parse(result.stdout) as Printed;
    const repeatCommand: unknown = expect.stringContaining('--round-trip 30ms');
    expect(printed).toMatchObject({ verdict: 'holds', seed: 12, roundTripMs: 30, repeatCommand });
    const { isEnough, leaderChanges, unexplainedLeaderChanges } = printed.tested;
    const unexplained = leaderChanges.filter(({ faults: ids }) => ids.length === 0);
    expect(unexplained).toHaveLength(unexplainedLeaderChanges);
    // The output is complete enough for an independent check.
    const operations = parseHistory(readFileSync(join(out, 'history.jsonl'), 'utf8'));
    expect(operations.filter(({ out: { st } }) => st === 'ok')).toHaveLength(printed.figures.ok);
    expect(checkLinearizability(operations)).toEqual({ result: 'linearizable' });
    expect(operations.some(({ c }) => c.endsWith('.http'))).toBe(true);
    const writes = operations.filter(({ op, out: { st } }) => op === 'put' && st === 'ok');
    const shortestWriteNs = Math.min(...writes.map(({ call, ret }) => (ret ?? Infinity) - call));
    expect(shortestWriteNs).toBeGreaterThanOrEqual(30e6);
    const plan = JSON.parse(readFileSync(join(out, 'plan.json'), 'utf8')) as ChaosPlan;
    expect(plan).toMatchObject({ seed: 12, version: 1 });
    const lines = linesOf(join(out, 'faults.jsonl')) as FaultLine[];
    expect(lines.map(({ id }) => id).sort((a, b) => a - b)).toEqual(plan.faults.map(({ id }) => id));
    expect(lines.map(({ done }) => done)).toContain('done');
    const isolated = lines.filter(({ kind, done }) => kind === 'isolate' && done === 'done');
    for (const { pairs } of isolated) expect(pairs).toHaveLength(2);
    // A heavily loaded machine may complete too few operations in 20 seconds.
    const summary = isEnough ? 'Every guarantee held' : 'No violation was found, but coverage is low';
    expect(readFileSync(join(out, 'report.html'), 'utf8')).toContain(summary);
    expect(readdirSync(join(out, 'logs')).sort()).toEqual(['n1.log', 'n2.log', 'n3.log']);
    expect(existsSync(join(out, 'data'))).toBe(false);
  });

  test('loses the whole cluster, restores it from a backup and verifies the restored data', async () => {
    const out = join(temporaryDirectory(), 'out');
    const flags = ['--seconds', '8', '--seed', '3', '--clients', '1', '--faults', 'kill,loss', '--out', out];
    const { code, stdout, stderr } = await runCommand(['chaos', ...flags]);
    expect(code, `${stdout}\n${stderr}`).toBe(0);
    const { checks } = JSON.parse(readFileSync(join(out, 'verdict.json'), 'utf8')) as {
      checks: { name: string; result: string; words: string }[];
    };
    const restored = checks.find(({ name }) => name === 'restored');
    expect(restored?.result, restored?.words).toBe('holds');
    expect(restored?.words).toMatch(/each of [\d,]+ acknowledged writes? up to its revision/);
  });

  test.each([
    [['--faults', 'kill,meteor'], '"meteor" is not one of kill, restart, pause'],
    [['--nodes', '4'], 'It must be 3 or 5'],
    [['--minutes', '1', '--seconds', '10'], 'give --minutes or --seconds, not both'],
    [['--thorough'], '--thorough tests your programs, so it needs --app or a command'],
    [['--thorough', '--faults', 'kill', '--app', 'sleep 1'], 'give --thorough or --faults, not both'],
    [['--no-compaction', '--app', 'sleep 1'], '--no-compaction needs --thorough'],
    [['--endpoints', '127.0.0.1:1', '--faults', 'kill'], 'needs nodes that chaos has started itself'],
    [['--endpoints', '127.0.0.1:1', '--nodes', '3'], '--nodes applies to a cluster that chaos starts'],
    [['--seed', '-1'], 'It must be a whole number'],
    [['--out', '.'], 'is not empty'],
    [['--out', commandPath], 'kvorum.js is a file; give a new or empty directory'],
    [['--minutes', '0'], 'from 1 to 180; use --seconds for a shorter run'],
    [['--minutes', '181'], 'from 1 to 180: all operations are kept in memory'],
  ])('%j is rejected with a clear error', async (flags, summary) => {
    const result = await runCommand(['chaos', ...flags]);
    expect(result.code).toBe(2);
    expect(result.stderr).toContain(summary);
    expect(result.stdout).toBe('');
  });
});
