// Backups as an operator takes them: from a cluster that serves, whole or not there at all.

import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { BackupPart } from '../../src/backup/decoder.js';
import { partsOf, versionsIn } from '../backup/samples.js';
import { until } from '../waiting.js';
import {
  endAll,
  pressCtrlC,
  runCommand,
  runUntilHeard,
  startCluster,
  startCommand,
  temporaryFolder,
  untilSays,
  type CommandOptions,
  type CommandResult,
  type TestCluster,
} from './processes.js';

let shared: TestCluster;
/** Of the last write before the tests. */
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

afterAll(endAll);

function kvorum(parts: readonly string[], options: CommandOptions = {}): Promise<CommandResult> {
  const environment = { ...shared.environment, ...options.environment };
  return runCommand(parts, { ...options, environment });
}

const headerOf = (parts: readonly BackupPart[]): unknown => parts[0]?.kind === 'header' && parts[0].header;

describe('kvorum backup save', () => {
  test('writes a whole file that only its owner reads, and says what is in it', async () => {
    const cwd = temporaryFolder();
    const { code, stdout, stderr } = await kvorum(['backup', 'save', 'all.backup'], { cwd });
    expect([code, stderr]).toEqual([0, expect.stringContaining('of node') as string]);
    expect(stdout).toContain(`all.backup: revision ${revision} from node`);
    expect(readdirSync(cwd)).toEqual(['all.backup']);
    if (process.platform !== 'win32') expect(statSync(join(cwd, 'all.backup')).mode & 0o777).toBe(0o600);
    const parts = partsOf(readFileSync(join(cwd, 'all.backup')));
    expect(headerOf(parts)).toMatchObject({ clusterName: 'shop', revision, currentOnly: false });
    expect(versionsIn(parts)).toHaveLength(keys);
  });

  test('has a name by cluster and date where it is given none, and takes its options', async () => {
    const cwd = temporaryFolder();
    const flags = ['--from', 'n2', '--current-only', '--json'];
    const { code, stdout } = await kvorum(['backup', 'save', ...flags], { cwd });
    const [name = ''] = readdirSync(cwd);
    expect([code, name]).toEqual([
      0,
      expect.stringMatching(/^shop-\d{4}-\d\d-\d\dT\d{6}Z\.backup$/) as string,
    ]);
    const said = JSON.parse(stdout) as unknown;
    expect(said).toMatchObject({ nodeId: 'n2', currentOnly: true, holds: { versions: keys } });
  });

  test('goes to a pipe byte by byte, with its words beside it', async () => {
    const result = await kvorum(['backup', 'save', '-']);
    expect(result.stderr).toContain(`stdout: revision ${revision}`);
    expect(versionsIn(partsOf(Buffer.from(result.stdout, 'latin1')))).toHaveLength(keys);
  });

  test.each([['backup save -'], ['export']])('fails when its reader is gone: %s', async (command) => {
    const saving = startCommand(command.split(' '), { environment: shared.environment });
    saving.child.stdout?.destroy();
    const { code, stderr } = await saving.result;
    expect([code, stderr]).toEqual([1, expect.stringContaining('cannot write to stdout') as string]);
  });

  test.each(['stderr', 'stdout'] as const)('goes on when nobody reads its words on %s', async (stream) => {
    const cwd = temporaryFolder();
    const saving = startCommand(['backup', 'save', 'all.backup'], { cwd, environment: shared.environment });
    saving.child[stream]?.destroy();
    expect([(await saving.result).code, readdirSync(cwd)]).toEqual([0, ['all.backup']]);
  });

  test('leaves nothing behind at Ctrl-C, and what was there before', async () => {
    const cwd = temporaryFolder();
    writeFileSync(join(cwd, 'all.backup'), 'the one of yesterday');
    // What a run that was killed has left is of no use, and in nobody's way.
    writeFileSync(join(cwd, 'all.backup.partial'), 'half');
    const saving = startCommand(['backup', 'save', 'all.backup', '--rate-limit', '50kB'], {
      cwd,
      environment: shared.environment,
      ownGroup: true,
    });
    await untilSays(saving, /of node/);
    pressCtrlC(saving);
    expect((await saving.result).code).toBe(130);
    expect(readdirSync(cwd)).toEqual(['all.backup']);
    expect(readFileSync(join(cwd, 'all.backup'), 'utf8')).toBe('the one of yesterday');
  });

  test('is verified, and refused when a byte of it is missing or another', async () => {
    const cwd = temporaryFolder();
    await kvorum(['backup', 'save', 'all.backup'], { cwd });
    const verified = await kvorum(['backup', 'verify', 'all.backup'], { cwd });
    expect([verified.code, verified.stdout]).toEqual([
      0,
      expect.stringContaining(`${keys} versions`) as string,
    ]);
    const rehearsed = await kvorum(['backup', 'verify', '--rehearse', '.', 'all.backup'], { cwd });
    expect([rehearsed.code, rehearsed.stdout]).toEqual([
      0,
      expect.stringContaining('can be restored') as string,
    ]);
    expect(readdirSync(cwd)).toEqual(['all.backup']);
    const bytes = readFileSync(join(cwd, 'all.backup'));
    writeFileSync(join(cwd, 'cut.backup'), bytes.subarray(0, -1));
    bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] ?? 0) ^ 1;
    writeFileSync(join(cwd, 'rotten.backup'), bytes);
    for (const name of ['cut.backup', 'rotten.backup']) {
      const { code, stderr } = await kvorum(['backup', 'verify', name], { cwd });
      expect([code, stderr]).toEqual([
        1,
        expect.stringContaining(`${name}: the backup is corrupt`) as string,
      ]);
    }
    // Of several the whole ones are told all the same; at a glance the others look whole.
    const names = ['cut.backup', 'all.backup', 'rotten.backup'];
    const several = await kvorum(['backup', 'verify', '--json', ...names], { cwd });
    expect([several.code, several.stdout.trim().split('\n').length]).toEqual([1, 1]);
    const { stdout } = await kvorum(['backup', 'inspect', ...names], { cwd });
    expect(stdout).toContain(`are equally up to date: up to entry`);
  });

  test('says what is in its way', async () => {
    const cwd = temporaryFolder();
    const missing = await kvorum(['backup', 'save', 'none/all.backup'], { cwd });
    expect([missing.code, missing.stderr]).toEqual([2, expect.stringContaining('none/all.backup') as string]);
    const fromNobody = ['backup', 'save', '--from', 'n9', '--timeout', '500ms'];
    // Its time may be over between the greetings and the next try to ask.
    const stranger = await until(async () => {
      const result = await runUntilHeard(fromNobody, { cwd, environment: shared.environment });
      return !result.stderr.includes(': connected to ') && result;
    }, 'a node to be asked');
    expect([stranger.code, stranger.stderr]).toEqual([6, expect.stringContaining('n1, n2, n3') as string]);
    expect((await kvorum(['backup', 'save', '--rate-limit', '5'], { cwd })).code).toBe(2);
    expect(readdirSync(cwd)).toEqual([]);
  });
});
