// After a slip, a command does what was typed or changes nothing. The commands run in this process, against one node.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { createProgram } from '../../src/cli/main.js';
import { formatGuard } from '../../src/cli/terminal/guard.js';
import { log, task } from '../../src/kit/index.js';
import { cleanUpAll, runCommand, startSingleNode, temporaryDirectory, type TestCluster } from '../e2e/processes.js';

let node: TestCluster;
let directory: string;
beforeAll(async () => {
  node = await startSingleNode();
  directory = temporaryDirectory();
});
beforeEach(() => {
  vi.stubEnv('KVORUM_ENDPOINTS', node.environment['KVORUM_ENDPOINTS']).stubEnv('KVORUM_TIMEOUT', '30s');
  for (const stream of [process.stdout, process.stderr]) {
    vi.spyOn(stream, 'write').mockImplementation((_data, done: unknown) => {
      if (typeof done === 'function') (done as () => void)();
      return true;
    });
  }
});
afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});
afterAll(cleanUpAll);

async function run(line: string): Promise<void> {
  const argv = line.split(' ');
  await (await createProgram(argv, true)).parseAsync(argv, { from: 'user' });
}

function fileWith(name: string, content: unknown): string {
  writeFileSync(join(directory, name), JSON.stringify(content));
  return join(directory, name);
}

const keys = async (prefix = '') => (await node.client.range({ prefix }).all()).map(({ keyText }) => keyText);

test('a delete needs --literal-prefix for a prefix that ends inside a name, and --all for every key', async () => {
  const all = ['t/1/a', 't/10/a', 't/2/a'];
  await node.client.batch(all.map((put) => ({ put, value: '' })));
  await expect(run('delete --prefix t/1')).rejects.toThrow(
    /covers t\/10\/; .* as in t\/1\/, .* run: kvorum delete --prefix t\/1 --literal-prefix$/,
  );
  await expect(run('delete --prefix t:é')).rejects.toThrow("as in 't:é:'");
  const nested = { failure: [{ transaction: { success: [{ delete: { prefix: 't/1' } }] } }] };
  await expect(run(`txn ${fileWith('prefix.json', nested)}`)).rejects.toThrow('--literal-prefix');
  const unset = { success: [{ delete: { start: '', end: 't/2' } }] };
  await expect(run(`txn ${fileWith('start.json', unset)}`)).rejects.toThrow('the start of a delete is empty');
  await expect(run('delete t/2/a --all')).rejects.toThrow('either a key or a range');
  expect(await keys()).toEqual(all);
  await run('delete --prefix t/1 --literal-prefix');
  expect(await keys()).toEqual(['t/2/a']);
  await run('delete --all');
  expect(await keys()).toEqual([]);
});

test('a new grant needs --literal-prefix for such a prefix, even if the role had more', async () => {
  await run('access role put one --read t/');
  await expect(run('access role put one --read t/1 --replace')).rejects.toThrow('as in t/1/');
  const file = fileWith('access.json', {
    users: [],
    roles: [{ name: 'one', grants: [{ prefix: 't/1', read: true }] }],
  });
  await expect(run(`access apply ${file}`)).rejects.toThrow('as in t/1/');
  expect(await node.client.access.roles()).toMatchObject([{ grants: [{ prefix: 't/' }] }]);
  await run(`access apply ${file} --literal-prefix`);
  await run(`access apply ${file}`);
  await expect(run('access role put one --read-write t/1')).rejects.toThrow('as in t/1/');
});

test('role put takes rights away only with --replace', async () => {
  const role = async () => (await node.client.access.roles()).find(({ name }) => name === 'r');
  await run('access role put r --read a/ --read b/x/ --verb backup');
  await expect(run('access role put r --read a/')).rejects.toThrow(
    /would lose the grant read prefix b\/x\/, the verb backup, .* kvorum access role put r --read a\/ --replace$/,
  );
  await run('access role put r --read-write a/ --read b/ --verb backup');
  await expect(run('access role put r --all-keys read --verb backup')).rejects.toThrow('lose the grant read-write');
  await run('access role put r --read a/ --replace');
  expect(await role()).toMatchObject({ grants: [{ prefix: 'a/', read: true, write: false }], verbs: [] });
});

test('a user keeps the limits that a command does not name, and loses roles only with --replace', async () => {
  const user = async () => {
    const { roles, limits } = (await node.client.access.users()).find(({ name }) => name === 'u') ?? {};
    return { roles, limits };
  };
  await node.client.access.putRole({ name: 'old' });
  await node.client.access.putUser({ name: 'u', roles: ['old'], limits: { streams: 5, leases: 6 } });
  await Promise.all([run('access user limit u leases=none'), run('access user put u --limit sessions=7')]);
  const limits = { streams: 5, sessions: 7 };
  await expect(run('access user put u --role root')).rejects.toThrow('the user u would lose the role old');
  await expect(run('access user put u')).rejects.toThrow('kvorum access user put u --replace');
  await expect(run('access user limit u streams=1 streams=2')).rejects.toThrow('streams was given different values');
  await expect(run('access user limit u streams=1 --if-version 1')).rejects.toMatchObject({ code: 'CONFLICT' });
  await expect(run('access user limit nobody streams=1')).rejects.toThrow('there is no user nobody');
  await expect(run('access user limit u stream=none')).rejects.toThrow('The name must be');
  expect(await user()).toEqual({ roles: ['old'], limits });
  await run('access user put u --role root --replace');
  expect(await user()).toEqual({ roles: ['root'], limits });
});

test('task limit keeps the limits that it does not name', async () => {
  const jobs = task(node.client, 'jobs/', { input: z.string() });
  const limitsAfter = async (flags: string) => {
    await run(`task limit jobs/ ${flags}`);
    const { running, starts, perMs } = await jobs.limits();
    return [running, starts, perMs];
  };
  await jobs.limit({ running: 3 });
  expect(await limitsAfter('--starts 5 --per-ms 100')).toEqual([3, 5, 100]);
  expect(await limitsAfter('--running none')).toEqual([undefined, 5, 100]);
  expect(await limitsAfter('--running 2')).toEqual([2, 5, 100]);
  expect(await limitsAfter('--starts none')).toEqual([2, undefined, undefined]);
  expect(await limitsAfter('--clear')).toEqual([undefined, undefined, undefined]);
});

test('no command writes a key after the lock of KVORUM_GUARD is lost', async () => {
  const kv = node.client;
  const { revision: first } = await kv.put('g/a', '1');
  const { revision: second } = await kv.put('g/a', '2');
  const lease = await kv.grantLease({ ttlMs: 600_000 });
  await kv.put('g/leased', '', { lease });
  const queue = task(kv, 'g/q/', { input: z.string() });
  await queue.start('', { id: 'one' });
  await queue.start('', { id: 'two', group: 'acme' });
  await queue.schedule('daily', { cron: '0 9 * * *', input: '' });
  const events = log(kv, 'g/log/', { Noted: z.string() });
  await events.publish({ type: 'Noted', data: '' });
  const lock = await kv.lock('g/lock');
  vi.stubEnv('KVORUM_GUARD', formatGuard(lock));
  const imported = `import --prefix g/ ${fileWith('data.json', { imported: 1 })}`;
  await run(imported);
  await kv.delete('g/imported');
  await lock.release();

  const before = await kv.range({ prefix: 'g/' }).all();
  for (const line of [
    ...['put g/a 3', 'put g/b 3 --ttl 1h', 'delete --prefix g/', 'ttl g/a --set 1h', `lease revoke ${lease}`],
    `txn ${fileWith('put.json', { success: [{ put: 'g/a', value: 3 }] })}`,
    ...[imported, `undo ${second}`, `revert --prefix g/ --from ${first} --to ${second} --yes`],
    ...['cancel g/q/ one', 'discard g/q/ one --force', 'send g/q/ one go', 'pause g/q/'].map((rest) => `task ${rest}`),
    'task purge g/q/ --group acme --force',
    ...['task limit g/q/ --running 1', 'task unschedule g/q/ daily', 'log retention g/log/ 90d --yes'],
  ]) {
    const error = { code: 'GUARD_FAILED', message: expect.not.stringContaining('guard: null') as string };
    expect(await run(line).catch((error: unknown) => error), line).toMatchObject(error);
  }
  await expect(run(`bench --endpoints ${node.environment['KVORUM_ENDPOINTS']}`)).rejects.toThrow('cannot guard');
  expect(await kv.range({ prefix: 'g/' }).all()).toEqual(before);
});

test('a write inside two kvorum lock commands needs both locks', async () => {
  const outer = await node.client.lock('outer');
  const kvorum = [process.execPath, join(import.meta.dirname, '../../bin/kvorum.js')];
  const environment = { ...node.environment, KVORUM_GUARD: formatGuard(outer) };
  const put = (value: string) =>
    runCommand(['lock', 'inner', '--', ...kvorum, 'put', 'nested', value], { environment });
  expect((await put('held')).code).toBe(0);
  await outer.release();
  expect((await put('lost')).code).toBe(4);
  expect((await node.client.get('nested'))?.text()).toBe('held');
});
