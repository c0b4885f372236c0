// What the console's editor shows for a value, what it saves, and when it warns.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { diffValues } from '../../src/console/text/diff.js';
import { findJsonError, fromEditable, toEditable } from '../../src/console/text/editable.js';

test.each([
  ['a=1\r\nb=2\r\n', 'a=1\nb=2\n', 'a=7\r\nb=2\r\n'],
  ['\xef\xbb\xbfa=1\r\n', 'a=1\n', '\xef\xbb\xbfa=7\r\n'],
  ['\0kv\x02{"a":1}', '{\n  "a": 1\n}', '\0kv\x02{"a":7}'],
  ['\0kv\n"1"', '"1"', '\0kv\n"7"'],
  ['{"a": 1, "b c": 2.50}\r\n', '{\n  "a": 1,\n  "b c": 2.50\n}', '{"a":7,"b c":2.50}\r\n'],
  ['{\n\t"a": 1\n}', '{\n\t"a": 1\n}', '{\n\t"a": 7\n}'],
  ['[section 1]', '[section 1]', '[section 7]'],
])('%j is edited as %j, and keeps its layout', (value, text, saved) => {
  const editable = toEditable(value)!;
  expect(editable.text).toBe(text);
  expect(fromEditable({ ...editable, text: text.replace('1', '7') })).toBe(saved);
});

test('a value that is not edited is saved unchanged', async () => {
  const parts = fc.constantFrom(
    '\r',
    '\n',
    '\r\n',
    '\0kv\x02',
    '\xef\xbb\xbf',
    '{',
    '}',
    '[',
    ']',
    '"a"',
    ':',
    ' ',
    '1',
  );
  await fc.assert(
    fc.property(fc.array(parts, { maxLength: 7 }), (chosen) => {
      const value = chosen.join('');
      const editable = toEditable(value);
      expect(editable ? fromEditable(editable) : value).toBe(value);
    }),
    { numRuns: 3_000 },
  );
});

test('mixed line ends, control characters and binary data stay hex', () => {
  expect(['a\r\nb\n', 'a\rb', '\0', '\xff', '\0kv\x02\x81'].map(toEditable)).toEqual(Array(5).fill(undefined));
});

test.each([
  ['{"a":1}', '{"a":1,}', true],
  ['\0kv\x02{"a":1}', '\0kv\x02{a:1}', true],
  ['true', 'ture', true],
  ['[1]', '', true],
  [undefined, '{"a" 1}', true],
  ['\xef\xbb\xbf{"a":1}', '\xef\xbb\xbf{"a":2}', false],
  ['[section]', '[other]', false],
  [undefined, '[section]', false],
])('replacing %j with %j warns: %s', (before, after, warns) => {
  expect(findJsonError(before, after) !== undefined).toBe(warns);
});

test('a difference shows the changed field, and changes that the editor hides', () => {
  const changed = (before: string, after: string): string[] =>
    diffValues(before, after).flatMap(({ kind, text }) => (kind === 'same' ? [] : text.trim()));
  expect(changed('{"a":1,"b":2}', '{"a":1,"b":3}')).toEqual(['"b": 2', '"b": 3']);
  expect(changed('a\r\n', 'a\n')).toEqual(['CRLF line ends → plain text']);
  expect(changed('{"a":1}', '{"a": 1}')).toEqual(['{"a":1}', '{"a": 1}']);
});
