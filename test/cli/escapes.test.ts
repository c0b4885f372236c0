// Tests the escaping of bytes, and that untrusted text cannot control a terminal.

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { hasJsonFlag, checkArguments } from '../../src/cli/terminal/arguments.js';
import { normalizeEnvironment } from '../../src/cli/terminal/environment.js';
import {
  escapeBytes,
  escapeKey,
  escapeForTerminal,
  toJsonLine,
  parseKey,
  escapeControls,
  escapeLines,
} from '../../src/base/escapes.js';

const anyText = fc.string({ unit: 'binary' });
const anyBytes = fc.oneof(
  fc.uint8Array(),
  anyText.map((text) => Buffer.from(text)),
  // Characters that shells and option parsers treat specially, at both ends.
  fc
    .array(fc.constantFrom('-', '--', ' ', '\\', 'x41', '\n', 'ä', '\ufeff', '\ufffd', '\u202e', '\u00a0', '\u3000'))
    .map((parts) => {
      return Buffer.from(parts.join(''));
    }),
);
const controls = /[\u0000-\u001f\u007f-\u009f\u200e\u200f\u2028-\u202e\u2066-\u2069]/;

describe('a key', () => {
  test('parses back to the same bytes after printing', async () => {
    await fc.assert(
      fc.property(anyBytes, (bytes) => {
        const printed = escapeKey(bytes);
        expect(Buffer.from(parseKey(printed)).equals(Buffer.from(bytes))).toBe(true);
        // Neither the shell's `read` nor the next command may alter it.
        expect(printed).not.toMatch(controls);
        expect(printed.trim()).toBe(printed);
        expect(printed).not.toMatch(/^-/);
        checkArguments([printed]);
      }),
      { numRuns: 1_000 },
    );
  });

  test('is text, bytes as \\xNN and backslashes as \\\\', () => {
    expect(escapeKey(Buffer.from('users/42 Grüße 東京'))).toBe('users/42 Grüße 東京');
    expect(escapeKey(Buffer.from([0x61, 0xff, 0x0a, 0x5c]))).toBe('a\\xff\\x0a\\\\');
    expect([...parseKey('a\\xFf\\\\x41')]).toEqual([0x61, 0xff, 0x5c, 0x78, 0x34, 0x31]);
  });

  test.each(['CORP\\ada', 'C:\\new', 'a\\', '\\x4', '\\xg0', '\\\\\\', '\\\\host\\share', 'C:\\x64\\bin'])(
    'with another backslash is taken literally: %s',
    (text) => {
      expect(Buffer.from(parseKey(text)).toString()).toBe(text);
    },
  );
});

describe('an argument', () => {
  test.each(['case/\ufffd', '\ufffd', 'a\ud800'])('with invalid UTF-8 is rejected: %j', (text) => {
    expect(() => checkArguments(['get', text])).toThrow(/contains bytes that are not UTF-8.*\\xNN.*stdin/);
  });

  test('with any other text is accepted', async () => {
    await fc.assert(fc.property(anyText, (text) => text.includes('\ufffd') || checkArguments([text]) === undefined));
  });
});

test('--json counts as an option, but not as a key after --', () => {
  expect(
    [
      ['get', 'a', '--json'],
      ['get', '--', '--json'],
      ['get', 'a'],
    ].map(hasJsonFlag),
  ).toEqual([true, false, false]);
});

test('a variable from a file with Windows line endings loses its carriage return', () => {
  const environment = { KVORUM_TIMEOUT: '5s\r', KVORUM_NODE: 'n1', OTHER: 'x\r' };
  normalizeEnvironment(environment);
  expect(environment).toEqual({ KVORUM_TIMEOUT: '5s', KVORUM_NODE: 'n1', OTHER: 'x\r' });
});

describe('printed output', () => {
  /** The bytes that an escaped line stands for. */
  const unescape = (line: string): Buffer => {
    const short = new Map([
      ['\\n', '\\x0a'],
      ['\\r', '\\x0d'],
      ['\\t', '\\x09'],
    ]);
    return Buffer.from(parseKey(line.replace(/\\[^x]/g, (part) => short.get(part) ?? part)));
  };

  test('represents the exact bytes of a value on one line', async () => {
    await fc.assert(
      fc.property(anyBytes, (bytes) => {
        const line = escapeBytes(bytes);
        expect(unescape(line).equals(Buffer.from(bytes))).toBe(true);
        expect(line).not.toMatch(controls);
      }),
    );
    expect(escapeBytes(Buffer.from('\u001b[2J\n'))).toBe('\\x1b[2J\\n');
  });

  test('contains no control characters except line feeds, tabs and colours', async () => {
    await fc.assert(
      fc.property(anyText, (text) => {
        expect(escapeControls(text)).not.toMatch(controls);
        expect(escapeLines(text).replace(/[\n\t]/g, '')).not.toMatch(controls);
        expect(escapeForTerminal(text).replace(/\u001b\[(?:[012]|3[123])m|[\n\t]/g, '')).not.toMatch(controls);
      }),
    );
    const hostile = 'n1\u001b]0;title\u0007\u009b2J\r\u202e';
    expect(escapeForTerminal(`\u001b[31m${hostile}\u001b[39m\n`)).toBe(
      '\u001b[31mn1\\x1b]0;title\\x07\\xc2\\x9b2J\\x0d\\xe2\\x80\\xae\u001b[39m\n',
    );
    expect(escapeControls('a\nb')).toBe('a\\nb');
    expect(escapeLines('a\n\tb\\ \u001b[31m')).toBe('a\n\tb\\ \\x1b[31m');
  });

  test('as JSON keeps its meaning without control characters', async () => {
    await fc.assert(
      fc.property(anyText, (text) => {
        expect(toJsonLine({ text })).not.toMatch(controls);
        expect(JSON.parse(toJsonLine({ text }))).toEqual({ text });
      }),
    );
  });
});
