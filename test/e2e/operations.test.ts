// Runs the commands of docs/operations/backup.md in order in a temporary directory, and checks the import of an
// export under each condition.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { blocksOf, root } from './doc-examples.js';
import {
  cleanUpAll,
  runCommand,
  startCluster,
  temporaryDirectory,
  type CommandOptions,
  type CommandResult,
  type TestCluster,
} from './processes.js';

const page = readFileSync(join(root, 'docs/operations/backup.md'), 'utf8');
let shared: TestCluster;

beforeAll(async () => {
  shared = await startCluster();
});

afterAll(cleanUpAll);

function kvorum(parts: readonly string[], options: CommandOptions = {}): Promise<CommandResult> {
  return runCommand(parts, { ...options, environment: shared.environment });
}

/** The commands of a section of the page. */
function commandsOf(heading: string): string[][] {
  const section = page.split('\n## ').find((text) => text.startsWith(`${heading}\n`)) ?? '';
  const lines = (blocksOf(section, 'sh')[0] ?? '').trim().split('\n');
  expect(lines[0]).toMatch(/^kvorum /);
  return lines.map((line) => line.split(' ').slice(1));
}

describe('an export', () => {
  const cwd = temporaryDirectory();
  const read = async (key: string): Promise<string | undefined> => (await shared.client.get(key))?.text();

  test('restores text and bytes, and skips keys that were already imported', async () => {
    const { client } = shared;
    const odd = new Uint8Array([0, 255, 10, 34]);
    await client.batch([
      { put: 'x/a', value: 'Grüße\n"\\' },
      { put: odd, value: odd },
      { put: 'x/empty', value: '' },
    ]);
    const lease = await client.lease({ ttlMs: 60_000 });
    await client.put('x/leased', '1', { lease });
    const { revision } = await client.put('y', '1');
    const exported = await kvorum(['export', 'all.ndjson'], { cwd });
    const output = `4 keys at revision ${revision}; left out 1 on leases of running clients`;
    expect([exported.code, exported.stderr]).toEqual([0, expect.stringContaining(output) as string]);
    await lease.revoke();
    await client.delete({ start: '' });
    const lines = readFileSync(join(cwd, 'all.ndjson'), 'utf8');
    expect((await kvorum(['import', 'all.ndjson'], { cwd })).stdout).toBe(
      'wrote 4 keys, 0 already had the same value\n',
    );
    expect(await read('x/a')).toBe('Grüße\n"\\');
    expect([...((await client.get(odd))?.value ?? [])]).toEqual([...odd]);
    const again = await kvorum(['import', '-', '--json'], { input: lines });
    expect(JSON.parse(again.stdout)).toEqual({ written: 0, same: 4, left: 0 });
    expect((await kvorum(['export', '--prefix', 'x/e', '--json'])).stdout).toContain('"key":"x/empty"');
  });

  test('is imported only for keys where the condition holds', async () => {
    const { client } = shared;
    await client.batch(['a', 'b', 'c'].map((key) => ({ put: `c/${key}`, value: '1' })));
    await kvorum(['export', '--prefix', 'c/', 'c.ndjson'], { cwd });
    const edited = readFileSync(join(cwd, 'c.ndjson'), 'utf8').replaceAll('"value":"1"', '"value":"2"');
    writeFileSync(join(cwd, 'c.ndjson'), edited);
    await client.put('c/b', 'by somebody else');
    await client.delete('c/c');
    const unchanged = await kvorum(['import', 'c.ndjson'], { cwd });
    expect([unchanged.code, unchanged.stdout]).toEqual([4, expect.stringContaining('wrote 2 keys, 0') as string]);
    expect(unchanged.stderr).toContain('skipped: c/b');
    expect([await read('c/a'), await read('c/b'), await read('c/c')]).toEqual(['2', 'by somebody else', '2']);
    const absent = await kvorum(['import', '--if-absent', 'c.ndjson'], { cwd });
    expect([absent.code, absent.stdout]).toEqual([0, expect.stringContaining('wrote 0 keys, 2 already had') as string]);
    expect(await read('c/b')).toBe('by somebody else');
    expect((await kvorum(['import', '--overwrite', 'c.ndjson'], { cwd })).code).toBe(0);
    expect(await read('c/b')).toBe('2');
  });

  test('with an error is rejected entirely, with line and column', async () => {
    const lines = [...Array.from({ length: 600 }, (_, i) => `{"key":"m/${i}","value":"1"}`), '{"key":"m/x"'];
    writeFileSync(join(cwd, 'm.ndjson'), lines.join('\n'));
    const { code, stderr } = await kvorum(['import', 'm.ndjson'], { cwd });
    expect([code, stderr]).toEqual([2, expect.stringContaining('m.ndjson, line 601, column 13') as string]);
    expect(await shared.client.count({ prefix: 'm/' })).toBe(0);
    // Piped input is imported up to the first error, and the import can resume from there.
    const piped = await kvorum(['import', '-'], { input: lines.join('\n') });
    expect([piped.code, piped.stderr]).toEqual([2, expect.stringContaining('stopped after line 500') as string]);
    expect(await shared.client.count({ prefix: 'm/' })).toBe(500);
    const rest = await kvorum(['import', '-'], { input: lines.slice(0, -1).join('\n') });
    expect(rest.stdout).toBe('wrote 100 keys, 500 already had the same value\n');
  });
});

test('the commands of docs/operations/backup.md work as documented', async () => {
  const cwd = temporaryDirectory();
  await shared.client.put('users/42', 'Ada');
  for (const heading of ['Make a backup', 'Check a backup', 'Export and import']) {
    for (const parts of commandsOf(heading)) {
      const { code, stderr } = await kvorum(parts, { cwd });
      expect([parts, code, stderr]).toEqual([parts, 0, expect.anything()]);
    }
  }
  expect(readdirSync(cwd)).toEqual(['monday.backup', 'users.ndjson']);
  const lines = blocksOf(page.slice(page.indexOf('## Export and import')), 'json')[0] ?? '';
  expect((await kvorum(['import', '-'], { input: lines })).stdout).toContain('wrote 1 key, 1 already had');

  await shared.cluster.stopAll();
  // Substitutes the test's data directories for those on the page.
  const placed = (part: string): string =>
    shared.cluster.nodes.find(({ id }) => part === `/var/lib/kvorum/${id}`)?.dataDirectory ?? part;
  let last = '';
  for (const parts of commandsOf('Back up a stopped node')) {
    const { code, stdout, stderr } = await kvorum(parts.map(placed), { cwd });
    expect([parts, code, stderr]).toEqual([parts, 0, expect.anything()]);
    last = stdout;
  }
  expect(last).toMatch(/are equally up to date|is the most up to date/);
});
