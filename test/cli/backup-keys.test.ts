// The key options of the backup commands: every repeated file counts, and a file named `*.age` is encrypted.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { generateHybridIdentity, generateX25519Identity, identityToRecipient } from 'age-encryption';
import { Command } from 'commander';
import { afterAll, afterEach, expect, test, vi } from 'vitest';
import { runInspect, runVerify } from '../../src/cli/backups/inspection.js';
import { identityOption, recipientOption, recipientsFileOption } from '../../src/cli/backups/key-options.js';
import type { IdentityFlags } from '../../src/cli/backups/key-options.js';
import { readIdentities, readRecipients, type RecipientFlags } from '../../src/cli/backups/keys.js';
import { backupOf, emptyHeader } from '../backup/samples.js';

const directory = mkdtempSync(join(tmpdir(), 'kvorum-keys-'));
const [oldKey, newKey] = [await generateX25519Identity(), await generateX25519Identity()];
const [oldRecipient, newRecipient] = [await identityToRecipient(oldKey), await identityToRecipient(newKey)];

afterAll(() => rmSync(directory, { recursive: true }));
afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});

function fileOf(name: string, content: string | Uint8Array): string {
  writeFileSync(join(directory, name), content);
  return join(directory, name);
}

function parse(...args: string[]): IdentityFlags & RecipientFlags {
  return new Command()
    .addOption(identityOption())
    .addOption(recipientOption('--recipient <key>', 'encrypt'))
    .addOption(recipientsFileOption())
    .parse(args, { from: 'user' })
    .opts();
}

test('a repeated --identity gives the keys of every file, and replaces the variable', async () => {
  const [first, second] = [fileOf('old.key', oldKey), fileOf('new.key', newKey)];
  vi.stubEnv('KVORUM_BACKUP_IDENTITY', second);
  expect(await readIdentities(parse('--identity', first, '--identity', second))).toEqual([oldKey, newKey]);
  expect(await readIdentities(parse('--identity', first))).toEqual([oldKey]);
  expect(await readIdentities(parse())).toEqual([newKey]);
  const invalid = parse('--identity', fileOf('public.key', oldRecipient), '--identity', second);
  await expect(readIdentities(invalid)).rejects.toThrow('public.key is not an age identity file');
});

test('a repeated --recipients-file gives the keys of every file, up to the limit', async () => {
  const flags = (first: string) =>
    parse('--recipients-file', fileOf('a.txt', first), '--recipients-file', fileOf('b.txt', newRecipient));
  expect(await readRecipients('a.age', flags(oldRecipient))).toEqual([oldRecipient, newRecipient]);
  await expect(readRecipients('a.age', flags('# no key yet'))).rejects.toThrow('a.txt: give 1 to 32 public keys');
  await expect(readRecipients('a.age', flags(`${oldRecipient}\n`.repeat(32)))).rejects.toThrow('keys, not 33');
});

test('post-quantum keys are not mixed with ordinary ones, wherever each is given', async () => {
  const hybrid = await identityToRecipient(await generateHybridIdentity());
  const file = ['--recipients-file', fileOf('hybrid.txt', hybrid)];
  expect(await readRecipients('a.age', parse('--recipient', hybrid, ...file))).toEqual([hybrid, hybrid]);
  for (const others of [['--recipient', hybrid], file])
    await expect(readRecipients('a.age', parse('--recipient', oldRecipient, ...others))).rejects.toThrow(
      'post-quantum',
    );
});

test('a name that ends with .age needs a recipient', async () => {
  for (const name of ['nightly.backup.age', 'NIGHTLY.AGE', '.age']) {
    await expect(readRecipients(name, parse())).rejects.toThrow(`${name} would not be encrypted`);
  }
  for (const name of [undefined, '-', 'storage', 'keys.age/nightly.backup']) {
    expect(await readRecipients(name, parse())).toBeUndefined();
  }
});

test.each([runVerify, runInspect])('a readable backup that is named *.age gets a warning: %#', async (run) => {
  const printed = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const files = ['plain.backup.age', 'plain.backup'].map((name) => fileOf(name, backupOf([], emptyHeader)));
  await run(files, { json: true });
  expect(printed.mock.calls).toEqual([[`warning: ${files[0]} is not encrypted, although its name ends with .age\n`]]);
});
