// `kvorum start --join-token-file`: when an empty node joins, and that a bad file never leads to a bootstrap.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { joinFromTokenFile } from '../../src/cli/commands/start/join-token-file.js';
import { resolveStartConfig } from '../../src/cli/commands/start/config.js';
import { exitCodeForError } from '../../src/cli/terminal/exit-codes.js';
import { KvorumError, type ErrorCode } from '../../src/client/index.js';
import { removedError } from '../../src/server/cluster/identity.js';
import { parseClusterConfig } from '../../src/server/config/cluster-file.js';
import { replaceOrAdd } from '../../src/server/lifecycle/join.js';

const token = `kvorum-join.${'0'.repeat(16)}.1.${'A'.repeat(43)}`;

async function joinOf(prepare: (path: string) => void, memberCount = 3): Promise<unknown> {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-token-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const members = [1, 2, 3].slice(0, memberCount).map((n) => ({ id: `n${n}`, address: `127.0.0.1:${n}` }));
  prepare(join(directory, 'token'));
  return joinFromTokenFile(join(directory, 'token'), 'n1', parseClusterConfig({ members }, 'test'));
}

const holding = (text: string) => (path: string) => writeFileSync(path, text);

test('a token makes the node replace its namesake through the other members', async () => {
  expect(await joinOf(holding(`${token}\r\n`))).toEqual({
    join: '127.0.0.1:2,127.0.0.1:3',
    token,
    replace: 'n1',
  });
});

test('a missing or blank file means no join', async () => {
  expect(await joinOf(() => undefined)).toBeUndefined();
  expect(await joinOf(holding('\n'))).toBeUndefined();
});

test('an unusable token file is an error, not a bootstrap', async () => {
  await expect(joinOf(mkdirSync)).rejects.toThrow(/cannot read --join-token-file .*EISDIR/);
  await expect(joinOf(holding(token.slice(0, -1)))).rejects.toThrow(/token: the token is malformed/);
  await expect(joinOf(holding(token), 1)).rejects.toThrow('lists no other member');
});

test.each([{}, { cluster: 'c', join: '127.0.0.1:1', token }, { cluster: 'c', restore: 'r' }])(
  '--join-token-file with %j is a usage error',
  async (flags) => {
    const config = resolveStartConfig({ ...flags, joinTokenFile: 't' }, new AbortController().signal);
    await expect(config).rejects.toThrow('--join-token-file needs --cluster');
  },
);

describe('an optional replacement', () => {
  const outcomeOf = (asReplacement?: ErrorCode, asAddition?: ErrorCode): Promise<string> =>
    replaceOrAdd(async (replaces) => {
      const [kind, code] = replaces === undefined ? ['addition', asAddition] : ['replacement', asReplacement];
      if (code !== undefined) throw new KvorumError(code, `${kind} failed`);
      return kind;
    }, 'n1').catch((error: Error) => error.message);

  test.each([
    [undefined, undefined, 'replacement'],
    ['INVALID_ARGUMENT', undefined, 'addition'],
    ['INVALID_ARGUMENT', 'OVERLOADED', 'addition failed'],
    ['CONFLICT', undefined, 'addition'],
    ['CONFLICT', 'CONFLICT', 'replacement failed'],
    ['DENIED', undefined, 'replacement failed'],
  ] as const)('with the errors %s and %s: %s', async (first, second, expected) => {
    expect(await outcomeOf(first, second)).toBe(expected);
  });
});

test('only a removed member exits with 9', () => {
  expect(exitCodeForError(removedError('n1'))).toBe(9);
  expect(exitCodeForError(new KvorumError('IDENTITY', 'wrong directory'))).toBe(1);
});
