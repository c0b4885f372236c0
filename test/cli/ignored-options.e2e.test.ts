// Writing commands warn when they do something other than what was typed.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { cleanUpAll, runCommand, startSingleNode, type TestCluster } from '../e2e/processes.js';
import { repeatIfSkipped } from '../e2e/skipped-checks.js';

let node: TestCluster;
const directory = mkdtempSync(join(tmpdir(), 'kvorum-ignored-'));
beforeAll(async () => {
  node = await startSingleNode();
});
afterAll(async () => {
  await cleanUpAll();
  rmSync(directory, { recursive: true });
});

const run = (line: string, environment = {}, input = '') =>
  runCommand(line.split(' '), { input, environment: { ...node.environment, ...environment } });
const warned = (text: string) => ({ code: 0, stderr: expect.stringContaining(`warning: ${text}`) as string });
const quiet = { code: 0, stderr: '' };

test('a repeated option warns if a value is lost, and a mirror refuses two prefixes', async () => {
  await node.client.batch(['a/1', 'b/1'].map((key) => ({ put: key, value: '' })));
  expect(await run('delete --prefix a/ --prefix b/')).toMatchObject(warned('--prefix was given more than once'));
  expect((await node.client.range().all()).map(({ keyText }) => keyText)).toEqual(['a/1']);
  expect(await run('delete --prefix a/ --prefix a/')).toMatchObject(quiet);
  const refused = await run(`mirror --prefix a/ --prefix b/ --to ${node.environment['KVORUM_ENDPOINTS']}`);
  expect(refused).toMatchObject({ code: 2, stderr: expect.stringContaining('mirror copies one range') as string });
});

test('an option without effect warns', async () => {
  const { stderr } = await run(
    'import --format env --prefix= --etcd-password secret -',
    { KVORUM_GUARD: 'l@1' },
    'A=1\n',
  );
  expect(stderr).toMatch(/warning: --prefix is empty.*\nwarning: --etcd-password is ignored without --etcd-user\n/);
  expect(stderr).toContain('warning: KVORUM_GUARD is ignored');
  const lost = await run(`mirror --source-lost --prefix a/ --to ${node.environment['KVORUM_ENDPOINTS']}`);
  expect(lost.stderr).toMatch(/^warning: --prefix is ignored with --source-lost/);
});

test('a cluster name warns if the endpoints are those of another cluster', async () => {
  mkdirSync(join(directory, 'kvorum'));
  const clusters = JSON.stringify({ staging: { endpoints: ['127.0.0.1:1'] } });
  writeFileSync(join(directory, 'kvorum/clusters.json'), clusters, { mode: 0o600 });
  const result = await run('put k v', { XDG_CONFIG_HOME: directory, KVORUM_CLUSTER_NAME: 'staging' });
  expect(result).toMatchObject(warned(`connecting to ${node.environment['KVORUM_ENDPOINTS']} from KVORUM_ENDPOINTS`));
});

test('user limit changes only limits, and put names what it removes', async () => {
  const user = async () => (await node.client.access.users())[0];
  const putWider = () => run('access role put r --read a/ --read b/ --verb backup');
  expect(await repeatIfSkipped(putWider)).toMatchObject(quiet);
  const narrower = await repeatIfSkipped(() => putWider().then(() => run('access role put r --read a/')));
  expect(narrower).toMatchObject(warned('the role r loses the grant read prefix b/, the verb backup;'));

  await node.client.access.putUser({ name: 'u', roles: ['r'], limits: { streams: 5, leases: 6 } });
  expect((await run('access user limit u requestsPerSecond=200 leases=none')).code).toBe(0);
  expect(await user()).toEqual({
    name: 'u',
    roles: ['r'],
    hasPassword: false,
    limits: { streams: 5, requestsPerSecond: 200 },
  });
  const failing = ['u streams=1 --if-version 1', 'nobody streams=1', 'u stream=none'];
  expect((await Promise.all(failing.map((rest) => run(`access user limit ${rest}`)))).map(({ code }) => code)).toEqual([
    4, 3, 2,
  ]);

  const replaced = await repeatIfSkipped(async () => {
    await node.client.access.putUser({ name: 'u', roles: ['r'], limits: { streams: 5, requestsPerSecond: 200 } });
    return run('access user put u --limit requestsPerSecond=100');
  });
  expect(replaced).toMatchObject(warned('the user u loses the role r, the limit streams=5;'));
});

test('task limit names the limit that it removes', async () => {
  const replace = () => run('task limit jobs/ --running 3').then(() => run('task limit jobs/ --starts 5 --per-ms 100'));
  expect(await repeatIfSkipped(replace)).toMatchObject(warned('the limit --running 3 is removed'));
});
