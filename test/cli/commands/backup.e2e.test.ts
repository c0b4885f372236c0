// Online backups from the command line. A backup file is either complete or absent.

import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { BackupPart } from '../../../src/backup/decoder.js';
import { partsOf, versionsIn } from '../../backup/samples.js';
import { until } from '../../waiting.js';
import {
  cleanUpAll,
  pressCtrlC,
  runCommand,
  runUntilNodeResponds,
  startCluster,
  startCommand,
  temporaryDirectory,
  untilPrints,
  type CommandOptions,
  type CommandResult,
  type TestCluster,
} from '../../e2e/processes.js';

let shared: TestCluster;
/** The revision of the last write before the tests. */
let revision: number;
const keys = 6_000;

beforeAll(async () => {
  shared = await startCluster({ name: 'shop' });
  const value = 'v'.repeat(1_000);
  for (let at = 0; at < keys; at += 500) {
    const steps = Array.from({ length: 500 }, (_, i) => ({ put: `k${at + i}`, value: `${at + i} ${value}` }));
    ({ revision } = await shared.client.batch(steps));
  }
});

afterAll(cleanUpAll);

function kvorum(parts: readonly string[], options: CommandOptions = {}): Promise<CommandResult> {
  const environment = { ...shared.environment, ...options.environment };
  return runCommand(parts, { ...options, environment });
}

const headerOf = (parts: readonly BackupPart[]): unknown => parts[0]?.kind === 'header' && parts[0].header;

describe('kvorum backup save', () => {
  test('writes a complete file that only its owner can read, and prints a summary', async () => {
    const cwd = temporaryDirectory();
    const { code, stdout, stderr } = await kvorum(['backup', 'save', 'all.backup'], { cwd });
    expect([code, stderr]).toEqual([0, expect.stringContaining('of node') as string]);
    expect(stdout).toContain(`all.backup: revision ${revision} from node`);
    expect(readdirSync(cwd)).toEqual(['all.backup']);
    if (process.platform !== 'win32') expect(statSync(join(cwd, 'all.backup')).mode & 0o777).toBe(0o600);
    const parts = partsOf(readFileSync(join(cwd, 'all.backup')));
    expect(headerOf(parts)).toMatchObject({ clusterName: 'shop', revision, currentOnly: false });
    expect(versionsIn(parts)).toHaveLength(keys);
  });

  test('names the file after the cluster and date by default, and honours its options', async () => {
    const cwd = temporaryDirectory();
    const flags = ['--from', 'n2', '--current-only', '--json'];
    const { code, stdout } = await kvorum(['backup', 'save', ...flags], { cwd });
    const [name = ''] = readdirSync(cwd);
    expect([code, name]).toEqual([0, expect.stringMatching(/^shop-\d{4}-\d\d-\d\dT\d{6}Z\.backup$/) as string]);
    const output = JSON.parse(stdout) as unknown;
    expect(output).toMatchObject({ nodeId: 'n2', currentOnly: true, holds: { versions: keys } });
  });

  test('writes the backup to a pipe and keeps messages out of it', async () => {
    const result = await kvorum(['backup', 'save', '-']);
    expect(result.stderr).toContain(`stdout: revision ${revision}`);
    expect(versionsIn(partsOf(Buffer.from(result.stdout, 'latin1')))).toHaveLength(keys);
  });

  test.each([['backup save -'], ['export']])('fails when the reader closes the pipe: %s', async (command) => {
    const saving = startCommand(command.split(' '), { environment: shared.environment });
    saving.child.stdout?.destroy();
    const { code, stderr } = await saving.result;
    expect([code, stderr]).toEqual([1, expect.stringContaining('cannot write to stdout') as string]);
  });

  test.each(['stderr', 'stdout'] as const)('continues when its messages on %s are not read', async (stream) => {
    const cwd = temporaryDirectory();
    const saving = startCommand(['backup', 'save', 'all.backup'], { cwd, environment: shared.environment });
    saving.child[stream]?.destroy();
    expect([(await saving.result).code, readdirSync(cwd)]).toEqual([0, ['all.backup']]);
  });

  test('removes the partial file on Ctrl-C and keeps an existing backup', async () => {
    const cwd = temporaryDirectory();
    writeFileSync(join(cwd, 'all.backup'), 'the one of yesterday');
    // A partial file left by a killed run must not block the next run.
    writeFileSync(join(cwd, 'all.backup.partial'), 'half');
    const saving = startCommand(['backup', 'save', 'all.backup', '--rate-limit', '50kB'], {
      cwd,
      environment: shared.environment,
      ownGroup: true,
    });
    await untilPrints(saving, /of node/);
    pressCtrlC(saving);
    expect((await saving.result).code).toBe(130);
    expect(readdirSync(cwd)).toEqual(['all.backup']);
    expect(readFileSync(join(cwd, 'all.backup'), 'utf8')).toBe('the one of yesterday');
  });

  test('verification rejects a truncated or corrupt backup', async () => {
    const cwd = temporaryDirectory();
    await kvorum(['backup', 'save', 'all.backup'], { cwd });
    const verified = await kvorum(['backup', 'verify', 'all.backup'], { cwd });
    expect([verified.code, verified.stdout]).toEqual([0, expect.stringContaining(`${keys} versions`) as string]);
    const rehearsed = await kvorum(['backup', 'verify', '--rehearse', '.', 'all.backup'], { cwd });
    expect([rehearsed.code, rehearsed.stdout]).toEqual([0, expect.stringContaining('can be restored') as string]);
    expect(readdirSync(cwd)).toEqual(['all.backup']);
    const bytes = readFileSync(join(cwd, 'all.backup'));
    writeFileSync(join(cwd, 'cut.backup'), bytes.subarray(0, -1));
    bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] ?? 0) ^ 1;
    writeFileSync(join(cwd, 'rotten.backup'), bytes);
    for (const name of ['cut.backup', 'rotten.backup']) {
      const { code, stderr } = await kvorum(['backup', 'verify', name], { cwd });
      expect([code, stderr]).toEqual([1, expect.stringContaining(`${name}: the backup is corrupt`) as string]);
    }
    // With several files, the valid ones are still reported. The invalid ones look valid without a full
    // check.
    const names = ['cut.backup', 'all.backup', 'rotten.backup'];
    const several = await kvorum(['backup', 'verify', '--json', ...names], { cwd });
    expect([several.code, several.stdout.trim().split('\n').length]).toEqual([1, 1]);
    const { stdout } = await kvorum(['backup', 'inspect', ...names], { cwd });
    expect(stdout).toContain(`are equally up to date (log index`);
  });

  test('explains why it cannot save', async () => {
    const cwd = temporaryDirectory();
    const missing = await kvorum(['backup', 'save', 'none/all.backup'], { cwd });
    expect([missing.code, missing.stderr]).toEqual([2, expect.stringContaining('none/all.backup') as string]);
    const anonymous = ['backup', 'save', '--from', 'n9', '--timeout', '500ms'];
    // The timeout may expire between the handshake and the next attempt.
    const outsider = await until(async () => {
      const result = await runUntilNodeResponds(anonymous, { cwd, environment: shared.environment });
      return !result.stderr.includes(': connected to ') && result;
    }, 'a node to be asked');
    expect([outsider.code, outsider.stderr]).toEqual([6, expect.stringContaining('n1, n2, n3') as string]);
    expect((await kvorum(['backup', 'save', '--rate-limit', '5'], { cwd })).code).toBe(2);
    expect(readdirSync(cwd)).toEqual([]);
  });
});
