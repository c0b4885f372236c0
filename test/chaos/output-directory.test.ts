// The output directory of a chaos run: its files, its summary, and the verdict when the disk is full.

import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { verdictToExitCode } from '../../src/cli/commands/chaos/chaos.js';
import { ChaosOutput } from '../../src/cli/commands/chaos/output.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { evaluateRun } from '../../src/chaos/verdict.js';
import { until } from '../waiting.js';
import { busyEvidence, evidence, fault, loadFromNs, operation, validOperations, staleOperations } from './evidence.js';

let root: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'kvorum-chaos-'));
});

afterEach(() => rmSync(root, { recursive: true, force: true }));

const { plan } = evidence();

describe('the output directory of a run', () => {
  test('contains the evidence and the verdict', async () => {
    const onIncomplete = vi.fn();
    const directory = new ChaosOutput(join(root, 'out'), plan, onIncomplete);
    directory.addOperations(validOperations());
    const verdict = evaluateRun(evidence());
    const file = await directory.finish(evidence(), verdict);
    expect(JSON.parse(readFileSync(join(root, 'out', 'verdict.json'), 'utf8'))).toEqual(
      JSON.parse(JSON.stringify(file)),
    );
    expect(file.incomplete).toBeUndefined();
    expect(onIncomplete).not.toHaveBeenCalled();
    const lines = readFileSync(join(root, 'out', 'history.jsonl'), 'utf8')
      .trimEnd()
      .split('\n');
    expect(lines).toHaveLength(validOperations().length);
    expect(verdictToExitCode(verdict, true, false)).toBe(exitCodes.ok);
    // Nine operations are too few for eight seconds.
    expect(verdictToExitCode(verdict, true, true)).toBe(exitCodes.failure);
    expect(verdictToExitCode(evaluateRun(busyEvidence()), true, true)).toBe(exitCodes.ok);
  });

  test('is rejected if its path is a file or it is not empty', () => {
    writeFileSync(join(root, 'file'), '');
    expect(() => new ChaosOutput(join(root, 'file'), plan, () => undefined)).toThrow(/is a file; give a new/);
    expect(() => new ChaosOutput(join(root, 'file', 'x'), plan, () => undefined)).toThrow(/which is a file/);
    expect(() => new ChaosOutput(root, plan, () => undefined)).toThrow(/is not empty/);
  });

  test('summarizes a pass in four lines, and adds only the checks that did not pass', () => {
    const processes = [{ fromNs: 0, toNs: 9e9, outcome: 'stopped', description: '' }] as const;
    const app = {
      id: 'app1',
      role: 'app',
      commandLine: 'a',
      processes,
      lines: [],
      omittedLineCount: 0,
      connectionCount: 1,
    } as const;
    const faults = [fault({ programs: ['app1'] })];
    const reachedPlan = { ...plan, faults: plan.faults.slice(0, 1) };
    const seen = busyEvidence({ plan: reachedPlan, programs: [app], faults, programChangeCount: 1_200 });
    const directory = new ChaosOutput(join(root, 'out'), plan, () => undefined);
    expect(directory.summaryLines(seen, evaluateRun(seen))).toEqual([
      'Your test passed.',
      'Your programs made 1,200 changes during 1 fault (1 kill).',
      expect.stringMatching(/^report: .*report\.html$/),
      `repeat: ${seen.repeatCommand}`,
    ]);
    const stale = evidence({ operations: staleOperations() });
    const text = directory.summaryLines(stale, evaluateRun(stale)).join('\n');
    expect(text).toContain('linearizable: violated: ');
    expect(text).not.toContain('nodes stay up');
  });

  test('formats all counts alike', () => {
    const many = Array.from({ length: 3_282 }, (_, i) =>
      operation('c1', { op: 'get', k: 'k' }, i, 1, { st: 'ok', v: null, ver: 0 }),
    );
    const seen = evidence({ operations: many });
    const directory = new ChaosOutput(join(root, 'out'), plan, () => undefined);
    const lines = directory.summaryLines(seen, evaluateRun(seen), true).join('\n');
    expect(lines).toContain('3,282 operations through');
    expect(lines).toContain('acknowledged: 3,282 get; 0 conflicts, 0 of unknown outcome');
  });

  test('reports coverage and names each leader change that no fault explains', () => {
    const directory = new ChaosOutput(join(root, 'out'), plan, () => undefined);
    const linesOf = (seen: ReturnType<typeof evidence>): string =>
      directory.summaryLines(seen, evaluateRun(seen), true).join('\n');
    const lines = linesOf(busyEvidence());
    expect(lines).toMatch(
      /^Every guarantee held: .*\nCoverage is sufficient: 44 writes and 42 reads acknowledged, 1 leader/,
    );
    expect(lines).toContain('leader changes: 1, not explained by a fault: 0\n');
    const warning = { node: 'n1', message: 'a slow\u001b[2J disk', fromNs: loadFromNs, toNs: loadFromNs + 5e8 };
    const reason = 'no fault was active on n1; n1 reported: a slow\\x1b[2J disk';
    const alone = linesOf(busyEvidence({ faults: [], warnings: [warning] }));
    expect(alone).toContain('leader changes: 1, not explained by a fault: 1\n');
    expect(alone).toContain(`from n1 to n2: ${reason}`);
  });
});

describe.runIf(existsSync('/dev/full'))('on a full disk', () => {
  test('the run is notified once and still gets its verdict', async () => {
    const path = join(root, 'out');
    const onIncomplete = vi.fn();
    const directory = new ChaosOutput(path, plan, onIncomplete);
    // This runs before the streams open their files.
    for (const name of ['history.jsonl', 'faults.jsonl', 'report.html', 'verdict.json'])
      symlinkSync('/dev/full', join(path, name));
    directory.addOperations(validOperations());
    await until(() => onIncomplete.mock.calls.length > 0, 'the first word about it');
    expect(directory.incompleteMessage).toMatch(/^ENOSPC/);
    directory.addOperations(validOperations());
    const cutShort = evidence({ isInterrupted: true });
    const verdict = evaluateRun(cutShort);
    const file = await directory.finish(cutShort, verdict);
    expect(file).toMatchObject({ verdict: 'interrupted', incomplete: directory.incompleteMessage });
    expect(directory.summaryLines(cutShort, verdict).join('\n')).toMatch(/the files in .* are not complete: ENOSPC/);
    expect(onIncomplete).toHaveBeenCalledTimes(1);
    expect(verdictToExitCode(verdict, false, false)).toBe(exitCodes.failure);
    const violated = evaluateRun(evidence({ operations: staleOperations() }));
    expect(verdictToExitCode(violated, false, false)).toBe(exitCodes.safety);
  });
});
