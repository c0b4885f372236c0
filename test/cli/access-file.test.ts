// The file of `kvorum access export` and `apply`.

import { expect, test } from 'vitest';
import { parseAccessFile, tableToJson, tableToYaml } from '../../src/cli/commands/access/file.js';
import { parseDefinitions } from '../../src/client/access/difference.js';
import type { AccessTable } from '../../src/client/index.js';

const parse = (text: string) => parseAccessFile(Buffer.from(text), 'a.yaml');
const withGrant = (grant: string): string =>
  `users: []\nroles:\n  - name: r\n    grants:\n      - read: true\n        ${grant}\n`;

test('an exported table reads back unchanged, as YAML and as JSON', () => {
  const bounds = ['', '007', 'null', 'a, b', 'a #1', '*', ' ', 'a\0', '\u202e', Uint8Array.of(255)];
  const grants = [
    ...bounds.map((prefix) => ({ prefix, read: true })),
    { start: 'a', end: 'b', write: true },
    { key: 'k', read: true, write: true },
  ];
  const table: AccessTable = {
    version: 0,
    isEnabled: true,
    roles: [
      { name: '1.10', grants, verbs: ['backup'] },
      { name: 'null', grants: [], verbs: [] },
    ],
    users: [{ name: 'true', roles: ['1.10', 'null'], limits: { leases: 3 }, hasPassword: true }],
  };
  for (const text of [tableToYaml(table), JSON.stringify(tableToJson(table))]) {
    const file = parse(text);
    expect([file.version, parseDefinitions(file)]).toEqual([0, parseDefinitions(table)]);
  }
});

test('names and bounds that look like numbers stay as written', () => {
  expect(
    parse('roles: [{name: 1.10, grants: [{key: 007, read: true}]}]\nusers: [{name: 42, roles: [1.10]}]'),
  ).toMatchObject({
    roles: [{ name: '1.10', grants: [{ key: '007' }] }],
    users: [{ name: '42', roles: ['1.10'] }],
  });
});

test('a bound that YAML would cut off is rejected', () => {
  expect(() => parse(withGrant('prefix: issue #42'))).toThrow('prefix would end before the #');
});

test.each([
  [withGrant('prefix:'), 'line 6, column 9: prefix is empty'],
  [withGrant('start: a\n        end: ~'), 'line 7, column 9: end is empty'],
  [withGrant('prefixBase64: "?"'), 'must be base64'],
  [withGrant('start: a\n        ende: b'), 'line 3, column 5: grant 1 of the role "r" has the unknown field "ende"'],
  ['roles: []\nusers:\n', 'to remove them all, write "users: []"'],
  ['roles: []\nusers: [{ name: a, roles: [b] }]', 'the role "b", which is not in the table'],
  ['roles: []\nusers: [{ name: a, password: b }]', 'unknown field "password"'],
  ['roles: []\nusers: []\nversion:', 'version must be an integer'],
  ['', 'the file must be an object'],
])('rejects %j', (text, message) => {
  expect(() => parse(text)).toThrow(message);
});
