// A node that is restarted with other flags, or from another working directory, stays what it was or refuses to start.

import { cpSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { resolveStartConfig } from '../../../src/cli/commands/start/config.js';
import { loadClusterFile } from '../../../src/embedded/index.js';
import { adminToken, initialAccess, planNodes, type Nodes } from '../../e2e/closed-nodes.js';
import { cleanUpAll, runCommand, startCommand, untilPrints } from '../../e2e/processes.js';
import { freePorts } from '../../ports.js';

afterEach(cleanUpAll);

const { signal } = new AbortController();

function writeClusterFile({ directory, endpoints }: Nodes, fields: object = {}): string {
  const file = join(directory, 'cluster.json');
  writeFileSync(file, JSON.stringify({ members: [{ id: 'n1', address: endpoints[0] }], ...fields }));
  return file;
}

/** Starts the only node, waits until it serves, and stops it. */
async function runOnce(nodes: Nodes, options?: Parameters<Nodes['start']>[1]): Promise<void> {
  const server = await nodes.start(0, options);
  await (await nodes.connect({})).close();
  await server.stop();
}

test('a member remembers its cluster file, and does not start without it', async () => {
  const nodes = await planNodes(1);
  const file = writeClusterFile(nodes, { history: { keepMs: 86_400_000 } });
  await runOnce(nodes, { cluster: loadClusterFile(file) });
  const dataDir = join(nodes.directory, 'n1');
  const keepMs = async (dropSettings = false): Promise<number> =>
    (await resolveStartConfig({ dataDir, dropSettings }, signal)).readCluster().node.history.keepMs;
  expect(await keepMs()).toBe(86_400_000);
  await expect(nodes.start(0)).rejects.toThrow('last ran with history.keepMs');
  rmSync(file);
  await expect(keepMs()).rejects.toThrow(`the cluster file ${file}, which is gone`);
  expect(await keepMs(true)).toBe(4_500_000);

  await runOnce(nodes, { dropSettings: true });
  await runOnce(nodes);
  // This is what an earlier release leaves behind, first without TLS and then with it.
  rmSync(join(dataDir, 'start.json'));
  expect(await keepMs()).toBe(4_500_000);
  rmSync(join(dataDir, 'anonymous.json'));
  await expect(keepMs()).rejects.toThrow('last ran with TLS');
});

test("a copy of a data directory does not adopt the original's cluster file, but a moved one does", async () => {
  const nodes = await planNodes(1);
  const file = writeClusterFile(nodes);
  await runOnce(nodes, { cluster: loadClusterFile(file) });
  const [original = '', dataDir = ''] = ['n1', 'copy'].map((name) => join(nodes.directory, name));
  cpSync(original, dataDir, { recursive: true });
  await expect(resolveStartConfig({ dataDir }, signal)).rejects.toThrow(`is a copy of ${original}`);
  expect((await resolveStartConfig({ dataDir, dropSettings: true }, signal)).readCluster().file).toBeUndefined();
  renameSync(original, `${original}.old`);
  expect((await resolveStartConfig({ dataDir }, signal)).readCluster().file).toBe(file);
});

test('a node that has its data elsewhere does not start empty without --data-dir', async () => {
  const nodes = await planNodes(1);
  const cluster = writeClusterFile(nodes);
  await runOnce(nodes, { cluster: loadClusterFile(cluster) });
  await expect(resolveStartConfig({ cluster, node: 'n1' }, signal)).rejects.toThrow(
    `give --data-dir ${join(nodes.directory, 'n1')} or`,
  );
});

test('a node finds its data from any working directory, also if an earlier release put it below one', async () => {
  const nodes = await planNodes(1);
  const file = writeClusterFile(nodes);
  const [first = '', second = ''] = ['first', 'second'].map((name) => join(nodes.directory, name));
  for (const directory of [first, second]) mkdirSync(directory);
  const start = ['start', '--cluster', file, '--node', 'n1'];
  const dataDirectoryFrom = async (cwd: string): Promise<string | undefined> => {
    const node = startCommand(start, { cwd });
    await untilPrints(node, /listens on/);
    node.child.kill('SIGKILL');
    return /data in (.*), process/.exec((await node.result).stdout)?.[1];
  };
  const earlier = join(first, '.kvorum/n1');
  await runOnce(nodes, { dataDirectory: earlier });
  expect(await dataDirectoryFrom(first)).toBe('.kvorum/n1');
  expect(await dataDirectoryFrom(second)).toBe(earlier);
  expect(await runCommand([...start, '--data-dir', '.kvorum/n1'], { cwd: second })).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(`give --data-dir ${earlier}`) as string,
  });
  rmSync(earlier, { recursive: true });
  expect(await dataDirectoryFrom(second)).toBe(join(nodes.directory, '.kvorum/n1'));
});

test('initial access stops a member of a cluster that was never closed, before it serves anything', async () => {
  const single = await planNodes(1);
  await runOnce(single);
  await expect(single.start(0, { initialAccess })).rejects.toThrow('closes only a new cluster');

  const nodes = await planNodes(3);
  const [, , third] = await Promise.all([0, 1, 2].map((index) => nodes.start(index)));
  await (await nodes.connect({ endpoints: nodes.endpoints.slice(2), endpointsOnly: true })).put('a', '1');
  await third?.stop();
  const open = await nodes.start(2, { initialAccess });
  const status = fetch(`http://${open.address}/v1/kv/a?consistency=serializable`).then(
    ({ status }) => status,
    () => 503,
  );
  expect(await open.stopped).toMatchObject({ code: 'CONFIG' });
  expect(await status).toBe(503);

  // The node was down while access control was enabled.
  const kv = await nodes.connect({});
  await kv.access.putUser({ name: 'admin', roles: ['root'] });
  const { token } = await kv.access.createToken('admin');
  const admin = await nodes.connect({ token });
  await admin.access.enable();
  const readsThroughThird = async (options: object): Promise<void> => {
    const server = await nodes.start(2, { initialAccess });
    const client = await nodes.connect({ ...options, endpoints: [server.address], endpointsOnly: true });
    expect((await client.get('a'))?.text()).toBe('1');
    await server.stop();
  };
  await readsThroughThird({ token });
  await admin.access.disable();
  await readsThroughThird({});
});

test('a cluster that started closed restarts with its initial access after an operator has opened it', async () => {
  const nodes = await planNodes(1);
  const server = await nodes.start(0, { initialAccess });
  await (await nodes.connect({ token: adminToken })).access.disable();
  await server.stop();
  await nodes.start(0, { initialAccess });
  await expect((await nodes.connect({})).put('a', '1')).resolves.toBeDefined();
});

test('a member stops if another cluster responds at an address that it was told to join', async () => {
  const [nodes, other] = [await planNodes(1), await planNodes(1)];
  await runOnce(nodes);
  await other.start(0, { initialAccess });
  await other.connect({ token: adminToken });
  const [unusedPort] = await freePorts(1);
  await runOnce(nodes, { joinAddresses: [`127.0.0.1:${unusedPort}`, ...nodes.endpoints] });
  const flags = ['--data-dir', join(nodes.directory, 'n1'), '--join', `ws://${other.endpoints.join()}`];
  expect(await runCommand(['start', ...flags], { environment: { KVORUM_JOIN_TOKEN: 'used' } })).toMatchObject({
    code: 17,
    stderr: expect.stringContaining('belongs to another cluster') as string,
  });
});
