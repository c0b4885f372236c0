// Pastes printed commands into a real shell, and checks the arguments that arrive.

import { Buffer } from 'node:buffer';
import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { escapeControls, parseKey } from '../../src/base/escapes.js';
import { keyArgument, pathArgument, shellCommand } from '../../src/base/printed-command.js';

function paste(command: string, shell = 'sh'): string[] {
  const script = `kvorum() { printf '%s\\0' "$@"; }; ${escapeControls(command)}`;
  return execFileSync(shell, ['-c', script], { encoding: 'utf8' }).split('\0').slice(0, -1);
}

const texts = [
  ...['plain/', 'two words', `it's "so"`, '$(echo RAN)', '`echo RAN`', '*', '~', '#', 'a;b', '!!', '-rf', '--'],
  ...['a\\x41', 'a\\\\b', 'CORP\\ada', ' edge ', 'a\nb', '\t%s\\n', '-\u001b[31m', 'ü\u202e😀'],
];

test('each value arrives as one unchanged argument', () => {
  expect(paste(shellCommand`kvorum ${texts} ${''} ${7}`)).toEqual([...texts, '', '7']);
  expect(paste(shellCommand`kvorum ${'a\n\n'}`, 'bash')).toEqual(['a\n\n']);
});

test('a key arrives with its exact bytes, and is never taken for an option', () => {
  const keys = [...texts, 'nul\0', 'line\n', '\ufffd'].map((text) => Buffer.from(text));
  keys.push(Buffer.from([0x2d, 0xff, 0x27, 0xc3]));
  const words = paste(shellCommand`kvorum ${keys.map(keyArgument)}`);
  expect(words.map(parseKey)).toEqual(keys);
  expect(words.filter((word) => word.startsWith('-'))).toEqual([]);
});

test('placeholders stay, an empty list leaves no gap, and a file is not taken for an option', () => {
  expect(shellCommand`kvorum import ${[]} ${pathArgument('-a b')} --prefix <prefix> ${[]}`).toBe(
    "kvorum import './-a b' --prefix <prefix>",
  );
});
