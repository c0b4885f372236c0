// Tests that a transaction file yields exactly the text it shows, or is rejected with a line number.

import { describe, expect, test } from 'vitest';
import { UsageError } from '../../src/cli/terminal/exit-codes.js';
import { parseTransaction } from '../../src/cli/transactions/transaction-file.js';

const parse = (text: string): unknown => parseTransaction(Buffer.from(text), 'txn.yaml');
const fileWith = (value: string): string => `success:\n  - put: k\n    value: ${value}\n`;

describe('an unquoted value', () => {
  test.each([
    '42',
    '007',
    '1.10',
    '1e3',
    '0x1F',
    '+4930123',
    '12345678901234567890',
    'true',
    'False',
    '.inf',
    'no',
    'a#1',
  ])('%s is kept as written', (value) => {
    expect(parse(fileWith(value))).toEqual({ success: [{ put: 'k', value }] });
  });

  test.each([
    '!urgent call Ada',
    '!!important note',
    '! careful',
    '&more to come',
    '*.example.com',
    '@ada',
    '#ff0000',
    'see issue #42',
    'null',
    '~',
    '',
    '{"a":1}',
    '[draft]',
    '[draft] title',
    'note: call',
    '> 5',
  ])('%j is rejected with the advice to quote it', (value) => {
    expect(() => parse(fileWith(value))).toThrow(UsageError);
    expect(() => parse(fileWith(value))).toThrow(/^txn.yaml, line 3, column \d+: .*put it in quotes$/);
    expect(parse(fileWith(`'${value}'`))).toEqual({ success: [{ put: 'k', value }] });
  });
});

test('keys and compared values are text, and amounts and revisions are numbers', () => {
  const text = `
    compare:
      - { key: 007, value: { '!=': 1.0 }, version: { '>': 2 } }
    success:
      - { increment: 1, by: 9007199254740993, min: 0, max: 9007199254740995 }
      - { max: 2, value: 5 }
      - delete: { prefix: 2024 }`;
  expect(parse(text)).toEqual({
    compare: [{ key: '007', value: { '!=': '1.0' }, version: { '>': 2 } }],
    success: [
      { increment: '1', by: 9007199254740993n, min: 0, max: 9007199254740995n },
      { max: '2', value: 5 },
      { delete: { prefix: '2024' } },
    ],
  });
});

test('a closing --- is accepted, and an unused anchor is not', () => {
  expect(parse(`${fileWith('a')}---\n`)).toEqual({ success: [{ put: 'k', value: 'a' }] });
  expect(() => parse(fileWith('&more text'))).toThrow('&more is a YAML anchor that no alias uses');
});

test('anchors, comments and binary values work', () => {
  const text = 'success:\n  - put: &key k # the key\n    value: !!binary AP8=\n  - get: *key';
  expect(parse(text)).toEqual({ success: [{ put: 'k', value: Buffer.from([0, 255]) }, { get: 'k' }] });
});

test.each([
  [fileWith('!!binary not base64!'), 'line 3, column 21: !!binary must be followed by base64'],
  ['&self\nsuccess:\n  - transaction: *self', 'line 3, column 18: the YAML alias *self is inside its own anchor'],
  [`${fileWith('a')}---\n${fileWith('b')}`, 'line 4, column 1: the file must hold one YAML document'],
])('%j is rejected', (text, message) => {
  expect(() => parse(text)).toThrow(message);
});

describe('the encoding', () => {
  const text = fileWith('Grüße');

  test.each([
    ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${text}`)],
    ['UTF-16', Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le')],
    ['UTF-8 with carriage returns', Buffer.from(text.replaceAll('\n', '\r'))],
  ])('may be %s', (_name, bytes) => {
    expect(parseTransaction(bytes, 'txn.yaml')).toEqual({ success: [{ put: 'k', value: 'Grüße' }] });
  });

  test('must not be Windows-1252', () => {
    expect(() => parseTransaction(Buffer.from(text, 'latin1'), 'txn.yaml')).toThrow('txn.yaml is not valid UTF-8 text');
  });
});

describe('JSON', () => {
  const parseJson = (text: string, name = 'txn.json'): unknown => parseTransaction(Buffer.from(text), name);

  test.each(['txn.json', 'stdin', 'txn.yaml'])('may have comments, which are no part of a value, in %s', (name) => {
    const text = `// raise the seats
      { "compare": [{ "key": 7, "value": { "!=": 1.0 }, "version": { ">": 2 } }], "success": [
        { "put": "a", "value": 25 // was 10
        },
        { "put": "b", "value": true /* until March */ },
        { "put": "c", "value": { "value": [1.10, null], "url": "a // b" } },
        { "increment": "d", "by": 9007199254740993, "min": 0, "max": 5 }, { "max": "e", "value": 5 }, { "delete": { "prefix": 2024 } },
      ] }`;
    expect(parseJson(text, name)).toEqual({
      compare: [{ key: '7', value: { '!=': '1.0' }, version: { '>': 2 } }],
      success: [
        { put: 'a', value: '25' },
        { put: 'b', value: 'true' },
        { put: 'c', value: '{"value":[1.10,null],"url":"a // b"}' },
        ...[
          { increment: 'd', by: 9007199254740993n, min: 0, max: 5 },
          { max: 'e', value: 5 },
          { delete: { prefix: '2024' } },
        ],
      ],
    });
  });

  test.each([
    ['```json\n{}\n```', 'line 1: remove the Markdown code fence'],
    ['{ "success": [\n{ "put": "a", "value": 1 2 }] }', 'line 2: invalid JSON'],
    ['{ "success": [\n{ "put": "a", "value": null }] }', 'line 2: value is null'],
    ['{ "success": [{ "get": "a" },\n\n{ "putt": "a" }] }', 'txn.json, line 3: '],
    ['{ "success": [], "success": [] }', 'duplicate key "success"'],
  ])('%j is rejected', (text, message) => {
    expect(() => parseJson(text)).toThrow(message);
  });

  test('that is valid only as YAML cannot store a comment', () => {
    expect(parseJson('{ success: [{ put: a, value: http://b }] }', 'stdin')).toBeDefined();
    expect(() => parseJson('{ success: [{ put: a, value: 25 /* ten */ }] }', 'stdin')).toThrow('looks like a comment');
  });
});
