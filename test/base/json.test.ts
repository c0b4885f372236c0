// Errors in JSON that people edit are reported with their position.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseJsonStrictly } from '../../src/base/json.js';

test.each([
  ['{\n "a": 1,\n "b": 2,\n "a": 3\n}', 'line 4, column 2: duplicate key "a", first used on line 2'],
  ['[{ "id": 1, "\\u0069d": 2 }]', 'line 1, column 13: duplicate key "id", first used on line 1'],
  ['[\r\n 1,\r\n]', 'line 2, column 3: remove the comma before ]'],
  ['{ "a": 1\r "b": 2 }', 'line 2, column 2: expected a comma or }, found "b": 2 }'],
  ['{\n // why\n}', 'line 2, column 2: JSON does not allow comments'],
  ["{ 'a': 1 }", "line 1, column 3: expected a key in double quotes, found 'a': 1 }"],
  ['{ \u201ca\u201d: 1 }', 'line 1, column 3: expected a key in double quotes, found the character U+201C'],
  ['"C:\\certs"', 'line 1, column 4: invalid escape; write a backslash as \\\\'],
  ['"open\n', 'line 1, column 6: expected a closing double quote, found the end of the line'],
  ['[1_000]', 'line 1, column 2: expected a value, found 1_000]'],
  ['{} {}', 'line 1, column 4: expected the end of the file, found {}'],
  ['', 'line 1, column 1: expected a value, found the end of the file'],
  ['['.repeat(100), 'line 1, column 66: values are nested more than 64 levels deep'],
])('%j is refused', (text, message) => {
  expect(() => parseJsonStrictly(text)).toThrow(new SyntaxError(message));
});

test('valid JSON parses as with JSON.parse', async () => {
  await fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 4 }), fc.nat(2), (value, indent) => {
      const text = JSON.stringify(value, undefined, indent);
      expect(parseJsonStrictly(text)).toEqual(JSON.parse(text));
    }),
  );
});
