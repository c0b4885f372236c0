// Tests the file formats of `kvorum import`: what each reads, which it refuses, and how a format is chosen.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, test, vi } from 'vitest';
import { exportEntries } from '../../src/cli/backups/export.js';
import { importEntries } from '../../src/cli/backups/import.js';
import { openSource, type ImportSourceOptions } from '../../src/cli/import/source.js';
import { printMessage, writeLine } from '../../src/cli/terminal/output.js';
import { testCluster } from '../../src/testing/index.js';

vi.mock('../../src/cli/terminal/output.js', async (original) => ({
  ...(await original<object>()),
  printMessage: vi.fn(),
  writeLine: vi.fn(),
}));

const directory = mkdtempSync(join(tmpdir(), 'kvorum-import-'));
afterAll(() => rmSync(directory, { recursive: true }));
afterEach(() => void vi.clearAllMocks());

function save(
  name: string,
  content: string | Uint8Array,
  more: Partial<ImportSourceOptions> = {},
): ImportSourceOptions {
  const file = join(directory, name);
  writeFileSync(file, content);
  const keyColumn = name.endsWith('.csv') ? 'id' : undefined;
  return { file, keyColumn, signal: new AbortController().signal, ...more };
}

async function read(...parameters: Parameters<typeof save>): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  for await (const { key, value } of (await openSource(save(...parameters))).entries()) {
    found[Buffer.from(key).toString()] = Buffer.from(value).toString();
  }
  return found;
}

const rows = { '007': '{"id":"007","name":"é, \\"x\\"\\ny"}', b: '{"id":"b","name":"1.10"}' };
const samples: [name: string, content: string, expected: Record<string, string>][] = [
  [
    '.env.local',
    `# note\nA=007 # why\n\nexport B="é #\\n"\nC='x\nD=y'\nE=\nF=\${A}\nG='C:\\'\n`,
    { A: '007', B: 'é #\n', C: 'x\nD=y', E: '', F: '${A}', G: 'C:\\' },
  ],
  [
    'a.json',
    '{\n"a": {"b": 1.10, "c": {}}, // note\n"big": 12345678901234567890, "l": [1.0, {"x": "é"}], "n": null}',
    { 'a/b': '1.10', 'a/c': '{}', big: '12345678901234567890', l: '[1.0,{"x":"é"}]', n: 'null' },
  ],
  [
    'b.yml',
    'a: !!omap\n  - x: 007\n  - y: é\nb:\n#old: 1\nc:\n  #old: 1\nd: 1\n',
    { a: '[{"x":"007"},{"y":"é"}]', b: '', c: '', d: '1' },
  ],
  [
    'a.yml',
    'a: &a\n  007: 007\n  7: no\nb:\n  <<: *a\n  7: 1.10\nl: [007, 1.10, no, "1"]\nt: |\n  é\n  y\ne:\nd: !!binary aGk=\n',
    {
      'a/007': '007',
      'a/7': 'no',
      'b/007': '007',
      'b/7': '1.10',
      l: '["007",1.10,"no","1"]',
      t: 'é\ny\n',
      e: '',
      d: 'hi',
    },
  ],
  ['a.csv', 'id,name\n007,"é, ""x""\ny"\nb,1.10\n', rows],
  [
    'c.json',
    '[\n{"key":"a/","flags":0,"value":""},\n{"key":"a/b","flags":0,"value":"MDA3"}]',
    { 'a/': '', 'a/b': '007' },
  ],
  ['a.ndjson', '{"key":"a","value":{"b":[1.10,"}"]}}\n{"key":"b","value":1.0}\n', { a: '{"b":[1.10,"}"]}', b: '1.0' }],
];

describe.each(samples)('%s', (name, content, expected) => {
  test.each([
    ['as it is', content],
    ['with a byte order mark and CRLF', `\ufeff${content.replaceAll('\n', '\r\n')}`],
    ['with empty lines', `\n\n${content}\n\n`],
    ['as UTF-16', Buffer.from(`\ufeff${content}`, 'utf16le')],
  ])('is read %s', async (_, given) => expect(await read(name, given)).toEqual(expected));
});

test.each([
  'id;name\n007;"é, ""x""\ny"\n;\nb;1.10\n',
  'id\tname\n007\t"é, ""x""\ny"\nb\t1.10',
  'sep=;\nThe 5" list, by id\n\nid;name\n007;"é, ""x""\ny"\nb;1.10\n',
  'id,,\n,,\n,id,name,\n,007,"é, ""x""\ny",\n,id,name,\n,b,1.10,\n',
  'id, name\n007, "é, ""x""\ny"\nb, 1.10\n',
])('the CSV %j gives the same rows as a clean file', async (content) => {
  expect(await read('a.csv', content)).toEqual(rows);
});

const laughs = Array.from({ length: 20 }, (_, at) => `k${at + 1}: &k${at + 1} [*k${at}, *k${at}]`).join('\n');

test.each([
  ['a.env', 'A=1\n\nA=2', 'line 3: duplicate key "A", first on line 1'],
  ['a.env', 'A=1\nB 2', 'line 2: expected NAME=value'],
  ['a.env', 'A=a#b', 'line 1: the # in the value of "A"'],
  ['a.env', 'A="x\nB=2', 'line 1: the value of "A" has no closing "'],
  ['a.env', 'A="x\nB="2"', 'line 2: text follows the closing " of "A"'],
  ['a.env', Buffer.from('A=1\nB=\xe9', 'latin1'), 'line 2: the file is not valid UTF-8'],
  ['a.env', `A=1\n${'K'.repeat(5_000)}=1`, /line 2: .*4096/],
  ['a.json', '{"a": {"x": 1},\n"a": {"y": 1}}', 'line 2: duplicate key "a"'],
  ['a.json', '{"a": {"b": 1},\n"a/b": 2}', 'line 2: duplicate key "a/b"'],
  ['a.json', '{\n"a": NaN}', 'line 2: invalid JSON at column 6, near "NaN"'],
  ['a.json', '```json\n{}\n```', 'line 1: remove the Markdown code fence'],
  ['a.json', '[1]', 'line 1: expected an object'],
  ['a.json', '['.repeat(100_000), 'nested more than 100 levels'],
  ['a.json', '{"a": "\\ud800"}', 'unpaired surrogate'],
  ['a.json', '{\n"key": "a", "value": "b"}', 'may be an entry of an export'],
  ['a.json', '[{"key": "a", "value": "abcd"}]', 'may be text or base64'],
  ['a.json', '[{"key": "a", "flags": 0,\n"value": "x y"}]', 'line 2: expected base64'],
  ['a.yaml', 'a: 1\nb: 2\na: 3', 'line 3: duplicate key "a"'],
  ['a.yaml', 'a: 1\nb: #ff0000', 'line 2: the value would end before a #'],
  ['a.yaml', 'a: # none\n#old: 1\nb: #ops\nc: 1', 'line 3: the value would end before a #'],
  ['a.yaml', 'a: 1\n---\na: 2', /line 2.*one YAML document/],
  ['a.yaml', 'a:\u00a01\nb: 2', /line 1.*no-break space/],
  ['a.yaml', 'a: {{ name }}', 'line 1: a key must be text'],
  ['a.yaml', `k0: &k0 ${'x'.repeat(10_000)}\n${laughs}`, 'expands to more than'],
  ['a.csv', 'Title\n\nid,n\na,"1\n2"\n\na,3', 'line 7: duplicate key "a", first on line 4'],
  ['a.csv', 'sku;n\na;1', 'line 1: no column is named "id"; the columns are "sku", "n"'],
  ['a.csv', 'id,n,n\na,1,2', 'line 1: two columns are named "n"'],
  ['a.csv', 'id,n\na,1,5', 'line 2: column 3 has a value, but no name'],
  ['a.csv', 'id,n\na', "line 2: the row has 1 of the header's 2 cells"],
  ['a.csv', 'id,n\n,1', 'line 2: the key column "id" is empty'],
  ['a.csv', 'id,n\na,1\nb,"2\nc,3', 'line 3: a quote is not closed'],
  ['a.csv', 'id,m,n\na,x,1\nTotal,,1\n', 'line 3: the last row looks like a row of totals'],
  ['a.csv', 'id,a;id\n1,2;3', 'line 1: the delimiter could be "," or ";"'],
  ['a.csv', 'id,n\na,"unclosed\nb,27" wide\nc,3', 'line 2: a quote is misplaced'],
  ['a.csv', 'id,m,n\na,"unclosed,27" wide,x', 'line 2: a quote is misplaced'],
  ['a.csv', 'id,n\né,é\na,"27" wide"', 'line 3: a quote is misplaced'],
  ['a.csv', 'id,n\na,"x" ', 'line 2: a quote is misplaced'],
  ['a.csv', 'id,m,n\na, "x,y"', 'line 2: a quote is misplaced'],
  ['a.csv', 'id,n\na,"x ""y"" z" w', 'line 2: a quote is misplaced'],
  ['a.yaml', 'a: 1\npassword: &secret\nb: 2', /line 2.*&secret is a YAML anchor that no alias uses;/],
  ['a.yaml', 'a: 1\n---\n]', 'line 3, column 1: Unexpected'],
  ['a.jsonl', '```jsonl\n{"key":"a","value":"1"}\n```', 'remove the Markdown code fence'],
  ['a.jsonl', '[\n{"key":"a","value":"1"}\n]', 'one object per line instead of a list'],
  ['a.jsonl', '// users\n{"key":"a","value":"1"}', 'cannot have comments'],
  ['a.jsonl', '{"key":"a","value":"1"}\r{"key":"b","value":"1"}', 'the lines end with carriage returns'],
  ['a.jsonl', '{"key":"a","value":"1", }', 'remove the comma after the last field'],
  ['a.jsonl', '{"key":"a","value":"1"},', 'remove the comma at the end of the line'],
  ['a.jsonl', '{"key":"a","value":"1","modRevision":"3"}', 'at least 1, without quotes'],
  ['a.txt', 'A=1', 'if this is not an export, give --format'],
])('case %# of %s is refused', async (name, content, message) => {
  await expect(read(name, content)).rejects.toThrow(message);
});

const messages = (): string[] => vi.mocked(printMessage).mock.calls.map(([text]) => text.replace(directory, ''));

test.each([
  ['[true, True, TRUE, false, False, FALSE]', '[true,true,true,false,false,false]'],
  ['[null, Null, NULL, ~, {a}, {b: }]', '[null,null,null,null,{"a":null},{"b":null}]'],
  ['\n  -\n  - True: False\n    ~:', '[null,{"True":false,"~":null}]'],
  ['["True", \'~\', "", !!str FALSE, tRUE, nULL, yes, off]', '["True","~","","FALSE","tRUE","nULL","yes","off"]'],
  ['[0x1F, +1, .5, .inf, 007, 1.10, 1e3]', '["0x1F","+1",".5",".inf","007",1.10,1e3]'],
  ['True', 'True'],
  ['~', '~'],
])('the YAML value %j is stored as %s', async (value, stored) => {
  expect(await read('a.yaml', `a: ${value}\n`)).toEqual({ a: stored });
});

test('a file that declares YAML 1.1 keeps yes and no as text', async () => {
  expect(await read('a.yaml', '%YAML 1.1\n---\na: [yes, No, True]')).toEqual({ a: '["yes","No",true]' });
});

test.each([
  ['Monitor 27" wide', 'Monitor 27" wide'],
  ['27"', '27"'],
  ['The "Pro" model', 'The "Pro" model'],
  ['"Best" monitor', '"Best" monitor'],
  ['"""Best"""', '"Best"'],
])('the cell %s is read as %s', async (cell, text) => {
  for (const delimiter of [',', '\t']) {
    const content = `id|size"\né|é\na|${cell}\nb|${cell}`.replaceAll('|', delimiter);
    const row = (id: string, size: string): string => JSON.stringify({ id, 'size"': size });
    expect(await read('a.csv', content)).toEqual({ é: row('é', 'é'), a: row('a', text), b: row('b', text) });
  }
});

test.each(['a: 1\n---\n', 'a: 1\n---', '---\n# none\n---\na: 1\n...\n--- # end\n'])(
  'the empty documents of %j are ignored',
  async (content) => expect(await read('a.yaml', content)).toEqual({ a: '1' }),
);

test('one of several YAML documents can be chosen, whatever the others hold', async () => {
  const content = 'port: 80\n---\n---\nprofile: prod\nport: 443\n---\nversion: @version@\n---\n';
  expect(await read('a.yml', content, { documentNumber: 1 })).toEqual({ port: '80' });
  expect(await read('unnamed', content, { documentNumber: 2 })).toEqual({ profile: 'prod', port: '443' });
  await expect(read('a.yml', content, { documentNumber: 3 })).rejects.toThrow('line 7, column 10');
  await expect(read('a.yml', content, { documentNumber: 4 })).rejects.toThrow('holds 3 YAML documents with data');
  await expect(read('a.yml', content)).rejects.toThrow('start on lines 1, 3, 6; choose one with --document 1 to 3');
  await expect(read('a.json', '{}', { documentNumber: 1 })).rejects.toThrow('--document is for YAML');
});

test('an unused anchor before a value is dropped with a warning, and the warnings are bounded', async () => {
  expect(await read('a.yaml', 'a: &used 1\nb: *used\nport: &port 5432')).toEqual({ a: '1', b: '1', port: '5432' });
  expect(messages()).toEqual([expect.stringMatching(/a\.yaml: line 3, .*&port is a YAML anchor that no alias uses/)]);
  await read('a.yaml', Array.from({ length: 50 }, (_, at) => `k${at}: &k${at} ""\n`).join(''));
  expect(messages()).toHaveLength(12);
  expect(messages().at(-1)).toContain('50 YAML anchors are unused');
});

test.each([
  ['app', 'a.env', 'port=1\nhost=2', 'appport'],
  ['app/v1', 'a.ndjson', '{"key":"a","value":"1"}\n{"key":"b","value":"1"}', 'app/v1a'],
  ['app/', 'a.env', 'port=1', undefined],
  ['app:', 'a.env', 'port=1', undefined],
  ['', 'a.env', 'port=1', undefined],
  ['app', 'a.json', '{"/port": 1}', undefined],
])('the prefix %j for %s warns only if nothing separates it from a key', async (prefix, name, content, key) => {
  await read(name, content, { prefix: Buffer.from(prefix) });
  const warning = `--prefix "${prefix}" does not end with a separator, which gives keys such as "${key}"; you may want "${prefix}/"`;
  expect(messages()).toEqual(key === undefined ? [] : [warning]);
});

test('an export warns of a name that suggests another format', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const { signal } = new AbortController();
  const run = async (name: string, json = false): Promise<string> => {
    vi.clearAllMocks();
    const file = join(directory, name);
    await exportEntries(kv, {
      range: {},
      revision: undefined,
      file,
      json,
      timeoutMs: 5_000,
      signal,
    });
    return messages().join('\n');
  };
  for (const name of ['x.csv', 'x.YAML', 'x.json', '.env', 'x.xlsx', 'x.ndjson.gz']) {
    expect(await run(name)).toContain(`${name} suggests another format`);
  }
  for (const name of ['x.ndjson', 'x.env.jsonl', 'x.txt', 'x']) expect(await run(name)).not.toContain('suggests');
  expect(JSON.parse(await run('x.csv', true))).toMatchObject({
    keys: 0,
    warning: expect.stringContaining('x.csv') as string,
  });
});

test('an export is read as one under any name, and its last duplicate wins', async () => {
  const lines = '\n{"key":"a","value":"1"}\n{"key":"a","value":"2"}\n';
  for (const name of ['x.json', 'x.yaml', 'x.env', 'x.csv', 'x']) {
    expect(await read(name, lines, { keyColumn: undefined, prefix: Buffer.from('p/') })).toEqual({ 'p/a': '2' });
  }
  expect(await read('x', '{"key":"a","value":"1"}', { format: 'json' })).toEqual({ key: 'a', value: '1' });
});

test('a dry run and a refused file write nothing, and an import writes under the prefix', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await kv.put('app/A', 'old');
  const run = (content: string, more = {}): Promise<void> =>
    importEntries(kv, {
      ...save('.env', content),
      writeCondition: 'unchanged',
      prefix: Buffer.from('app/'),
      json: false,
      timeoutMs: 5_000,
      ...more,
    });
  const stored = async (): Promise<string[]> => (await kv.range({}).all()).map((one) => `${one.keyText}=${one.text()}`);

  await run('A=1\nB=2', { isDryRun: true, writeCondition: 'absent' });
  expect(vi.mocked(writeLine).mock.calls).toEqual([['app/B\t2']]);
  expect(printMessage).toHaveBeenCalledWith('dry run: would import 1 key; nothing was written');
  const many = Array.from({ length: 600 }, (_, at) => `K${at}=1\n`).join('');
  await expect(run(`${many}K0=2`)).rejects.toThrow('line 601: duplicate key');
  expect(await stored()).toEqual(['app/A=old']);
  await run('A=1\nB=2');
  expect(await stored()).toEqual(['app/A=1', 'app/B=2']);
});

describe('rows in JSON', () => {
  const options = { keyColumn: 'id' };
  const [first, second] = ['{"id":9007199254740993,"key":"}","value":[1.10,null]}', '{"id":"b","admin":false}'];

  test.each([
    ['a.json', `[${first},\r\n ${second}]`],
    ['a.json', `${first}\n${second}`],
    ['a.jsonl', `\ufeff${first}\r\n\r\n${second}\r\n`],
    ['a.ndjson', `${first}\n${JSON.stringify(JSON.parse(second), undefined, 2)}\n`],
  ])('keep their types in %s: %j', async (name, text) => {
    expect(await read(name, text, options)).toEqual({ '9007199254740993': first, b: second });
  });

  test.each([
    ['{"ID":1}', 'the row has no field "id"; its fields are "ID"'],
    ['{"id":null}', 'the key column "id" must be text or a number'],
    ['{"id":""}', 'the key column "id" is empty'],
    ['{"id":"b"}', 'duplicate key "b", first on line 2'],
    ['[7]', 'a row must be an object'],
    ['{"id":1', 'invalid JSON'],
  ])('are refused with the line of %s', async (row, message) => {
    await expect(read('a.jsonl', `${first}\n${second}\n${row}`, options)).rejects.toThrow(`line 3: ${message}`);
  });
});
