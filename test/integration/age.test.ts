// Encrypted backups through the commands, with keys and decryption by the age program.

import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import {
  cleanUpAll,
  connectTo,
  runCommand,
  startCommand,
  startProgram,
  temporaryDirectory,
  untilPrints,
  type CommandResult,
  type RunningCommand,
} from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import { describeWithProgram } from './programs.js';

afterAll(cleanUpAll);

describeWithProgram('age', 'encrypted backups', (age) => {
  let cwd: string;
  let address: string;
  let recipient: string;
  let node: RunningCommand;

  const kvorum = (line: string): Promise<CommandResult> =>
    runCommand(line.split(' '), { cwd, environment: { KVORUM_ENDPOINTS: address } });
  const start = 'start --cluster cluster.json --node n1 --data-dir';

  async function succeeds(running: Promise<CommandResult>): Promise<string> {
    const { code, stdout, stderr } = await running;
    expect(code, stderr).toBe(0);
    return stdout;
  }

  async function startNode(flags: string): Promise<void> {
    node = startCommand(`${start} ${flags}`.split(' '), { cwd });
    await untilPrints(node, /listens on/);
  }

  beforeAll(async () => {
    cwd = temporaryDirectory();
    address = `127.0.0.1:${(await freePorts(1))[0]}`;
    writeFileSync(join(cwd, 'cluster.json'), JSON.stringify({ members: [{ id: 'n1', address }] }));
    for (const name of ['key.txt', 'other.txt']) {
      await succeeds(startProgram(join(dirname(age), 'age-keygen'), ['-o', name], { cwd }).result);
    }
    recipient = /age1\w+/.exec(readFileSync(join(cwd, 'key.txt'), 'utf8'))?.[0] ?? '';
    await startNode(`data --backup-dir scheduled --backup-recipient ${recipient}`);
    await (await connectTo([address])).put('card', 'secret-value');
    await succeeds(kvorum(`backup save manual.age --recipient ${recipient}`));
  });

  test('age decrypts a manual and a scheduled backup', async () => {
    const findScheduled = (): string | undefined =>
      readdirSync(join(cwd, 'scheduled')).find((name) => name.endsWith('.backup.age'));
    const files = ['manual.age', join('scheduled', await until(findScheduled, 'a scheduled backup'))];
    for (const [at, file] of files.entries()) {
      await succeeds(startProgram(age, ['--decrypt', '-i', 'key.txt', '-o', `${at}.backup`, file], { cwd }).result);
    }
    expect(await succeeds(kvorum('backup verify 0.backup 1.backup'))).toContain('these backups are intact');
    expect(readFileSync(join(cwd, '0.backup'), 'latin1')).toContain('secret-value');
    expect(readFileSync(join(cwd, 'manual.age'), 'latin1')).not.toContain('secret-value');
  });

  test('verify and inspect read a backup that age has encrypted', async () => {
    await succeeds(startProgram(age, ['-r', recipient, '-o', 'by-age.age', '0.backup'], { cwd }).result);
    expect(await succeeds(kvorum('backup verify by-age.age --rehearse . --identity key.txt'))).toContain('restored');
    const inspected = await succeeds(kvorum('backup inspect by-age.age --identity key.txt --json'));
    expect(JSON.parse(inspected)).toMatchObject({ encrypted: true, revision: 1 });
  });

  test.each([
    ['manual.age --identity other.txt', 'wrong key'],
    ['truncated.age --identity key.txt', 'is truncated'],
  ])('a restore of %s is refused and leaves no data directory', async (flags, cause) => {
    writeFileSync(join(cwd, 'truncated.age'), readFileSync(join(cwd, 'manual.age')).subarray(0, -1));
    const { code, stderr } = await kvorum(`${start} refused --restore ${flags}`);
    expect(stderr).toContain(cause);
    expect(code).not.toBe(0);
    expect(existsSync(join(cwd, 'refused'))).toBe(false);
  });

  test("a stopped node's encrypted backup is restored", async () => {
    node.child.kill('SIGTERM');
    await node.result;
    writeFileSync(join(cwd, 'recipients.txt'), `# operations\n${recipient}\n`);
    await succeeds(kvorum('backup save stopped.age --data-dir data --recipients-file recipients.txt'));
    await startNode('restored --restore stopped.age --identity key.txt');
    expect((await (await connectTo([address])).get('card'))?.text()).toBe('secret-value');
  });
});
