// The console's pure functions: what it shows for any bytes can be typed back, and diffs are correct and bounded.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import * as bytes from '../../src/console/text/bytes.js';
import { deleteCommand, revertCommand } from '../../src/console/text/commands.js';
import { diffLines } from '../../src/console/text/diff.js';
import { dropSharedBeginning, indentJson } from '../../src/console/text/format.js';
import { findReadableSpan, prefixToSpan } from '../../src/console/text/spans.js';

const pieces = ['\\', 'x', '41', '%', '+', ' ', '\r', '\n', '\0', '\xff', '\xc3\xa9', '\xe2\x80\xae', '\xef\xbb\xbf'];
const anyBytes = fc.array(fc.constantFrom(...pieces)).map((parts) => parts.join(''));

test('keys, hex, URLs and JSON fields carry any bytes', async () => {
  await fc.assert(
    fc.property(anyBytes, (given) => {
      expect(bytes.formatKey(given)).not.toMatch(/[\0-\x1f\u202e\ufeff]/);
      expect(bytes.parseKey(bytes.formatKey(given))).toBe(given);
      expect(bytes.parseHex(bytes.toHex(given))).toBe(given);
      expect(bytes.percentDecode(bytes.percentEncode(given))).toBe(given);
      expect(bytes.readBytesField(bytes.toBytesField('key', given), 'key')).toBe(given);
    }),
  );
});

test('a value that a text field would change is not edited as text', () => {
  expect(['a\r\n', '\0', '\xff', '\xef\xbb\xbfa'].map(bytes.toEditableText)).toEqual(Array(4).fill(undefined));
  expect(bytes.toEditableText('\xc3\xa9\t\n')).toBe('é\t\n');
  expect(['0', '0 0', 'zz', '0x00'].map(bytes.parseHex)).toEqual(Array(4).fill(undefined));
});

test('a diff holds the lines of both texts', async () => {
  const text = fc.array(fc.constantFrom('a', 'b', ''), { maxLength: 7 }).map((lines) => lines.join('\n'));
  await fc.assert(
    fc.property(text, text, (before, after) => {
      const lines = diffLines(before, after);
      const without = (kind: string): string =>
        lines.flatMap((line) => (line.kind === kind ? [] : [line.text])).join('\n');
      expect([without('added'), without('removed')]).toEqual([before, after]);
    }),
  );
  expect(
    diffLines('a\nb\nc', 'x\nb\ny')
      .map(({ kind }) => kind)
      .join(),
  ).toBe('removed,added,same,removed,added');
});

test('a diff of large values is short, and shows where a long line differs', () => {
  expect(diffLines('a\n'.repeat(20_000), 'b\n'.repeat(20_000)).length).toBeLessThan(500);
  const long = 'x'.repeat(50_000);
  const [removed, added] = diffLines(`${long}old${long}`, `${long}new${long}`);
  expect(removed?.text).toMatch(/^…x{60}oldx{337}…$/);
  expect(added?.text).toMatch(/^…x{60}newx{337}…$/);
});

test('a diff shows every changed part of long lines, or says that it hides some', async () => {
  const filler = fc.constantFrom('x'.repeat(700), 'ab'.repeat(3_000), Array.from({ length: 300 }, (_, n) => n).join());
  const line = fc.array(fc.record({ filler, kind: fc.constantFrom('removed', 'added') }), {
    minLength: 1,
    maxLength: 5,
  });
  await fc.assert(
    fc.property(fc.array(line, { minLength: 1, maxLength: 3 }), (lines) => {
      const mark = (row: number, at: number): string => `<${row}.${at}>`;
      const [before, after] = ['removed', 'added'].map((side) =>
        lines
          .map((parts, row) =>
            parts.map((part, at) => part.filler + (part.kind === side ? mark(row, at) : '')).join(''),
          )
          .join('\n'),
      );
      const diff = diffLines(before, after);
      const shown = diff.some(({ hidesChanges }) => hidesChanges) ? diffLines(before, after, true) : diff;
      const text = shown.map((one) => one.text).join('\n');
      for (const [row, parts] of lines.entries()) parts.forEach((_, at) => expect(text).toContain(mark(row, at)));
    }),
  );
  const middle = 'x'.repeat(5_000);
  const [removed] = diffLines(`a${middle}b${middle}c`, `A${middle}B${middle}`);
  expect(removed).toMatchObject({ text: expect.stringMatching(/^ax+…x+bx+…x+c$/), hidesChanges: false });
  expect(diffLines('', middle).at(-1)?.text).toMatch(/^x{400}… \[4,540 more changed characters\] …x{60}$/);
});

test('only the bytes that are not UTF-8 are escaped, and a preview loses its cut character', () => {
  const cut = bytes.encodeUtf8('日本語').slice(0, -1);
  expect([cut, bytes.dropCutCharacter(cut)].map(bytes.toPrintable)).toEqual(['日本\\xe8\\xaa', '日本']);
});

test('names with a long shared beginning show where they differ', () => {
  const start = '😀'.repeat(30);
  expect(dropSharedBeginning([`${start}😁`, `${start}😂`])).toEqual(
    ['😁', '😂'].map((end) => `…${'😀'.repeat(6)}${end}`),
  );
  expect(dropSharedBeginning(['users/1', 'users/2'])).toEqual(['users/1', 'users/2']);
});

test('a recommended command takes any prefix as one argument', () => {
  expect(revertCommand("-it's $(x)\n/", 7)).toBe(`kvorum revert --prefix '\\x2dit'\\''s $(x)\\x0a/' --from 7`);
  expect(deleteCommand('big/')).toBe('kvorum delete --prefix big/');
});

test('indented JSON keeps large numbers, repeated names and strings', () => {
  expect(indentJson('{"a":12345678901234567890, "a":[],"b":"{,\\" }"}')).toBe(
    '{\n  "a": 12345678901234567890,\n  "a": [],\n  "b": "{,\\" }"\n}',
  );
  expect(indentJson('{')).toBeUndefined();
});

test("a prefix is narrowed to the user's grants", () => {
  const readable = [prefixToSpan('a/x/'), prefixToSpan('b\xff')];
  expect(findReadableSpan('', readable)).toEqual({ start: 'a/x/', end: 'a/x0' });
  expect(findReadableSpan('', readable, 'b\xff1')).toEqual({ start: 'b\xff', end: 'c' });
  expect(findReadableSpan('a/x/1', readable)).toEqual({ start: 'a/x/1', end: 'a/x/2' });
});
