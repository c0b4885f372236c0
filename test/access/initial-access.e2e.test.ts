// A cluster that starts closed: founding, restarts, restores, and the command line.

import { writeFile } from 'node:fs/promises';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import type { InitialAccess } from '../../src/embedded/index.js';
import { until } from '../waiting.js';
import { adminToken, adminTokenHash, initialAccess, planNodes } from '../e2e/closed-nodes.js';
import { cleanUpAll, runCommand, startCommand, untilPrints } from '../e2e/processes.js';

afterEach(cleanUpAll);

/** Sends requests without credentials from now on, and resolves with their statuses once all paths give 401. */
async function probeUntilClosed(address: string): Promise<number[]> {
  const statuses = new Set<number>();
  const send = async (path: string, init?: RequestInit): Promise<number> => {
    const response = await fetch(`http://${address}${path}`, init);
    await response.arrayBuffer();
    statuses.add(response.status);
    return response.status;
  };
  const etcdRange = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"key": "YQ==", "serializable": true}',
  };
  await until(async () => {
    const paths = ['/v1/kv/a?consistency=serializable', '/metrics'];
    const [, ...others] = await Promise.all([send('/v3/kv/range', etcdRange), ...paths.map((path) => send(path))]);
    return others.every((status) => status === 401);
  }, `${address} to refuse requests`);
  // etcd reports missing credentials as 400.
  return [...statuses].filter((status) => ![400, 401, 503, 504].includes(status));
}

test('a cluster is closed from its first request, and the initial access applies only once', async () => {
  const nodes = await planNodes(3);
  const servers = [await nodes.start(0, { initialAccess }), await nodes.start(1, { initialAccess })];
  const probes = nodes.endpoints.slice(0, 2).map(probeUntilClosed);
  // A member without the file gets it with the bootstrap entry.
  servers.push(await nodes.start(2));
  expect(await Promise.all(probes)).toEqual([[], []]);
  await expect(nodes.connect({ endpoints: nodes.endpoints.slice(2), endpointsOnly: true })).rejects.toMatchObject({
    code: 'DENIED',
  });

  const first = await nodes.connect({ token: adminToken });
  const { token } = await first.access.createToken('admin');
  const admin = await nodes.connect({ token });
  await admin.access.revokeToken(adminToken.slice(4, 20));
  await admin.access.removeUser('orders');
  await Promise.all(servers.map((server) => server.stop()));
  for (const index of [0, 1]) await nodes.start(index, { initialAccess });
  expect(await probeUntilClosed(nodes.endpoints[0] ?? '')).toEqual([]);
  expect((await admin.access.table()).users.map(({ name }) => name)).toEqual(['admin']);
  await expect(nodes.connect({ token: adminToken })).rejects.toMatchObject({ code: 'DENIED' });
});

test('a restore replaces the users of the backup, keeps passwords, and is closed on every node', async () => {
  const source = await planNodes(1);
  await source.start(0);
  const open = await source.connect({});
  await open.put('orders/1', 'paid');
  await open.access.putUser({ name: 'anonymous', roles: ['root'] });
  await open.access.putUser({ name: 'orders', roles: ['root'], password: 'secret' });

  const nodes = await planNodes(2);
  await nodes.start(1, { initialAccess });
  const probe = probeUntilClosed(nodes.endpoints[1] ?? '');
  await nodes.start(0, { initialAccess, restore: await open.backup() });
  expect(await Promise.all([probe, probeUntilClosed(nodes.endpoints[0] ?? '')])).toEqual([[], []]);
  const admin = await nodes.connect({ token: adminToken });
  expect((await admin.get('orders/1'))?.text()).toBe('paid');
  expect((await admin.access.table()).users).toMatchObject([
    { name: 'admin', roles: ['root'] },
    { name: 'orders', roles: ['orders'], hasPassword: true },
  ]);
});

test('a node with initial access does not join a cluster that was founded open', async () => {
  const nodes = await planNodes(2);
  await nodes.start(0);
  const server = await nodes.start(1, { initialAccess });
  let error: Error | undefined;
  void server.stopped.then((reason) => (error = reason));
  await until(() => error !== undefined || server.status().leaderId !== undefined, 'the node to stop or join');
  expect(error?.message).toContain('n1 has founded the cluster without access control');
});

test('initial access that cannot work is rejected before the node starts', async () => {
  const nodes = await planNodes(1);
  const root = { name: 'admin', roles: ['root'] };
  const many = Array.from({ length: 1_000 }, (_, index) => ({ name: `${index}`.padStart(64, 'u'), roles: [] }));
  const cases: [InitialAccess['users'], string][] = [
    [[], 'has no user with the role "root"'],
    [[root], 'gives no root user a way to authenticate'],
    [[{ ...root, tokenHashes: [adminToken] }], 'never tokens'],
    [[{ ...root, tokenHashes: [adminTokenHash, adminTokenHash] }], 'lists a token twice'],
    [[{ ...root, name: 'anonymous', tokenHashes: [adminTokenHash] }], 'has no password or token'],
    [[...initialAccess.users.slice(0, 1), ...many], 'the limit is 57344'],
  ];
  for (const [users, message] of cases)
    await expect(nodes.start(0, { initialAccess: { roles: [], users } })).rejects.toThrow(message);
});

test('the commands generate a token offline, start closed, and read the token from a file', async () => {
  const { directory, endpoints } = await planNodes(1);
  const write = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };
  const generated = await runCommand(['access', 'token', 'generate']);
  const access = write('access.yaml', `roles: []\nusers:\n  - name: admin\n    roles: [root]\n    ${generated.stderr}`);
  const cluster = write('cluster.json', JSON.stringify({ members: [{ id: 'n1', address: endpoints[0] }] }));
  const start = [
    'start',
    '--cluster',
    cluster,
    '--node',
    'n1',
    '--data-dir',
    join(directory, 'n1'),
    '--initial-access',
    access,
  ];
  const node = startCommand(start);
  await untilPrints(node, /listens on/);
  const environment = { KVORUM_ENDPOINTS: endpoints.join(), KVORUM_TOKEN_FILE: write('token', generated.stdout) };
  expect(await runCommand(['access', 'apply', access], { environment })).toMatchObject({
    stdout: 'no changes (version 1)\n',
    stderr: expect.stringContaining('tokenHashes is ignored') as string,
  });
  node.child.kill('SIGKILL');
  await node.result;
  rmSync(access);
  await untilPrints(startCommand(start), /listens on/);
  expect(await probeUntilClosed(endpoints[0] ?? '')).toEqual([]);
  expect(await runCommand(['put', 'a', '1'], { environment })).toMatchObject({ code: 0 });
});

test('an offline restore applies the initial access beside an empty closed node, and cannot be closed later', async () => {
  const source = await planNodes(1);
  await source.start(0);
  const nodes = await planNodes(2);
  const at = (name: string): string => join(nodes.directory, name);
  await writeFile(at('backup'), await (await source.connect({})).backup());
  const members = nodes.endpoints.map((address, index) => ({ id: `n${index + 1}`, address }));
  writeFileSync(at('cluster.json'), JSON.stringify({ members }));
  writeFileSync(at('access.json'), JSON.stringify(initialAccess));
  const node = (directory: string): string[] => [
    '--cluster',
    at('cluster.json'),
    '--node',
    'n1',
    '--data-dir',
    at(directory),
  ];
  const closed = ['--initial-access', at('access.json')];

  await runCommand(['backup', 'restore', at('backup'), ...node('open')]);
  expect((await runCommand(['start', ...node('open'), ...closed])).stderr).toContain(
    'was restored without --initial-access',
  );

  await nodes.start(1, { initialAccess });
  expect(
    await runCommand(['backup', 'restore', at('backup'), ...node('n1'), ...closed, '--once', at('done')]),
  ).toMatchObject({ code: 0 });
  await nodes.start(0);
  expect(await probeUntilClosed(nodes.endpoints[0] ?? '')).toEqual([]);
  expect((await (await nodes.connect({ token: adminToken })).access.whoami()).user).toBe('admin');
});
