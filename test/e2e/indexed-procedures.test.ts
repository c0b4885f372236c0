// The documented procedures that move or remove records, with an indexed collection.
// test/cli/commands/revert.e2e.test.ts has `revert` and `undo`.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import { User } from '../client/indexes/fixture.js';
import { until } from '../waiting.js';
import { readPage, sectionOf } from './doc-examples.js';
import { cleanUpAll, runCommand, startSingleNode, temporaryDirectory, type TestCluster } from './processes.js';

let node: TestCluster;
let cwd: string;

beforeAll(async () => {
  [node, cwd] = [await startSingleNode(), temporaryDirectory()];
});
afterAll(cleanUpAll);

async function kvorum(line: string): Promise<void> {
  const { code, stderr } = await runCommand(line.split(' '), { cwd, environment: node.environment });
  expect(code, stderr).toBe(0);
}

const usersOf = (kv: Kvorum, name: string) =>
  kv.collection(`${name}/`, User).indexed(`${name}-by/`, { email: { key: (user) => [user.email], unique: true } });

/** Runs the procedure's `reindex`, and requires an index that holds exactly these addresses by id. */
async function expectIndexed(users: ReturnType<typeof usersOf>, emailById: Record<string, string>): Promise<void> {
  expect(await users.reindex()).toMatchObject({ duplicates: [], skipped: [] });
  const { entries } = await users.page('email');
  expect(Object.fromEntries(entries.map(({ id, value }) => [id, value.email]))).toEqual(emailById);
  const duplicate = users.put('copy', { email: Object.values(emailById)[0] });
  await expect(duplicate).rejects.toMatchObject({ details: { reason: 'duplicate' } });
}

test.for([
  ['guides/erasing.md', 'Rebuild the cluster from a backup'],
  ['operations/capacity.md', 'Split by prefix over several clusters'],
  ['operations/restore.md', 'Bring back one prefix'],
  ['operations/backup.md', 'Export and import'],
  ['guides/history.md', 'Reverting a period'],
  ['guides/history.md', 'Undoing a revision'],
])('%s, "%s" says what to do about indexes', ([path, title]) => {
  const section = sectionOf(readPage(path), title);
  expect(section).toMatch(/index\s+prefix|--invalidate-indexes/);
  expect(section).toContain('reindex()');
});

test('erasing leaves no indexed field in the clean backup', async () => {
  const kv = node.client;
  const users = usersOf(kv, 'erased');
  for (const id of ['kept', 'deleted']) await users.put(id, { email: `${id}@example.com` });
  await users.put('expired', { email: 'expired@example.com' }, { ttlMs: 1_000 });
  await kv.delete('erased/deleted');
  await until(async () => (await users.count()) === 1, 'the TTL');
  await users.reindex();
  await kv.compact((await kv.put('other', '')).revision);
  await kvorum('backup save clean.backup --current-only');
  await kvorum('export --from-backup clean.backup clean.ndjson');
  const addresses = readFileSync(join(cwd, 'clean.ndjson'), 'utf8').match(/(kept|deleted|expired)@example/g);
  expect(addresses).toEqual(['kept@example', 'kept@example']);
});

test('a collection that is split off has its index on the new cluster', async () => {
  const target = await startSingleNode();
  await usersOf(node.client, 'orders').put('1', { email: 'a' });
  await kvorum(`mirror --prefix orders/ --to ${target.cluster.endpoints[0]} --switch-over --quiet-period 100ms`);
  await expectIndexed(usersOf(target.client, 'orders'), { 1: 'a' });
  for (const prefix of ['orders/', 'orders-by/']) await node.client.delete({ prefix });
  expect(await node.client.count({ prefix: 'orders' })).toBe(0);
});

test('a prefix comes back from a backup with its index', async () => {
  const users = usersOf(node.client, 'lost');
  for (const id of ['1', '2']) await users.put(id, { email: id });
  await kvorum('backup save lost.backup');
  await users.delete('1');
  await users.put('2', { email: 'later' });
  await kvorum('export --from-backup lost.backup --prefix lost/ lost.ndjson');
  await kvorum('import --if-absent --invalidate-indexes lost.ndjson');
  await expectIndexed(users, { 1: '1', 2: 'later' });
  expect(await node.client.count({ prefix: 'lost-by/email/' })).toBe(2);
});

test('an import into an indexed collection is refused before its first write, unless it may invalidate the indexes', async () => {
  const users = usersOf(node.client, 'imported');
  await users.put('1', { email: 'old' });
  const lines = ['1', '2'].map((id) => JSON.stringify({ key: `imported/${id}`, value: `{"email":"new${id}"}` }));
  const others = Array.from({ length: 600 }, (_, id) => JSON.stringify({ key: `first/${id}`, value: '' }));
  writeFileSync(join(cwd, 'new.ndjson'), [...others, ...lines].join('\n'));
  const refused = await runCommand(['import', 'new.ndjson'], { cwd, environment: node.environment });
  expect(refused).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/records of imported\/.*--invalidate-indexes/),
  });
  expect(await node.client.count({ prefix: 'first/' })).toBe(0);
  await kvorum('import --invalidate-indexes new.ndjson');
  await expect(users.page('email')).rejects.toThrow('reindex()');
  expect(await users.reindex({ checkOnly: true })).toMatchObject({ added: 2, removed: 1 });
  await expectIndexed(users, { 1: 'new1', 2: 'new2' });
  await kvorum('import new.ndjson');
  expect((await users.page('email')).entries).toHaveLength(2);
});

test('an index that is imported with its records is not built until reindex', async () => {
  const users = usersOf(node.client, 'moved');
  await users.put('1', { email: 'a' });
  await kvorum('export --prefix moved moved.ndjson');
  await node.client.delete({ prefix: 'moved' });
  await node.client.put('moved/2', '{"email":"b"}');
  await kvorum('import moved.ndjson');
  await expect(users.page('email')).rejects.toThrow('reindex()');
  await expectIndexed(users, { 1: 'a', 2: 'b' });
});
