// The client library and the command line reach a cluster with TLS only through a TCP load balancer, which
// chooses another node for each connection.

import { mkdirSync, statSync, writeFileSync } from 'node:fs';
import { connect as dial, createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect, type KvorumClient } from '../../src/client/index.js';
import { parseClusterConfig, startServer, type RunningServer } from '../../src/embedded/index.js';
import { caOf, issued } from '../certificates/helpers.js';
import { freePorts } from '../ports.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { cleanUpAll, onCleanup, runCommand, temporaryDirectory } from '../e2e/processes.js';

const ids = ['n1', 'n2', 'n3'];
const ca = caOf();
const servers: RunningServer[] = [];
const sockets = new Set<Socket>();
let directory: string;
let endpoint: string;
/** The nodes among which the balancer rotates. */
let isInPool: (server: RunningServer) => boolean = () => true;

beforeAll(async () => {
  directory = temporaryDirectory();
  const folder = join(directory, 'certs');
  mkdirSync(folder);
  writeFileSync(join(folder, 'ca.crt'), ca.pem);
  for (const name of [...ids.map((id) => `node/${id}`), 'user/admin']) {
    const { cert, key } = issued(ca, name);
    writeFileSync(join(folder, `${name.replace('/', '-')}.crt`), cert);
    writeFileSync(join(folder, `${name.replace('/', '-')}.key`), key, { mode: 0o600 });
  }
  const ports = await freePorts(3);
  const members = ids.map((id, i) => ({ id, address: `localhost:${ports[i]}` }));
  const cluster = parseClusterConfig({ name: 'shop', tls: { folder }, members }, 'test');
  for (const nodeId of ids)
    servers.push(await startServer({ nodeId, cluster, dataDirectory: join(directory, nodeId), logLevel: 'silent' }));
  onCleanup(() => Promise.all(servers.map((server) => server.stop())));
  await until(() => servers.every((server) => server.status().leaderId !== undefined), 'a leader');
  endpoint = await startBalancer();
});
afterAll(cleanUpAll);

async function startBalancer(): Promise<string> {
  let round = 0;
  const balancer = createServer((client) => {
    const pool = servers.filter(isInPool);
    const port = Number(pool[round++ % pool.length]?.address.split(':')[1]);
    const node = dial(port, 'localhost');
    for (const socket of [client, node]) {
      sockets.add(socket);
      socket.on('error', () => undefined).on('close', () => [client, node].forEach((each) => each.destroy()));
    }
    client.pipe(node).pipe(client);
  });
  await new Promise<void>((resolve) => balancer.listen(0, '127.0.0.1', resolve));
  onCleanup(() => {
    balancer.close();
    resetConnections();
  });
  return `127.0.0.1:${(balancer.address() as AddressInfo).port}`;
}

function resetConnections(): void {
  for (const socket of sockets) socket.destroy();
  sockets.clear();
}

function connectAs(user: string): Promise<KvorumClient> {
  const tls = issued(ca, `user/${user}`);
  return connect({ endpoints: [endpoint], endpointsOnly: true, tls, timeoutMs: waitTimeoutMs });
}

const isFollower = (server: RunningServer): boolean => server.status().role !== 'leader';

test('writes are applied once while connections move from node to node', async () => {
  await using kv = await connectAs('orders');
  for (let round = 0; round < 6; round++) {
    const batch = Array.from({ length: 20 }, () => kv.increment('moved'));
    await Promise.race(batch);
    resetConnections();
    await Promise.all(batch);
  }
  expect((await kv.get('moved'))?.text()).toBe('120');
});

test("a relayed write acts as the user of its connection's certificate", async () => {
  isInPool = isFollower;
  await using ada = await connectAs('ada');
  await using bob = await connectAs('bob');
  const lease = await ada.grantLease({ ttlMs: 3_600_000 });
  await ada.put('owned', 'x', { lease });
  await expect(bob.revokeLease(lease)).rejects.toMatchObject({ code: 'DENIED' });
  isInPool = () => true;
  resetConnections();
  expect(await ada.revokeLease(lease)).toBe(1);
});

test("the command line works although the members' names do not resolve", async () => {
  isInPool = isFollower;
  const preload = join(directory, 'no-names.cjs');
  writeFileSync(
    preload,
    `require('node:dns').lookup = (host, ...rest) =>
      process.nextTick(rest.at(-1), Object.assign(new Error('ENOTFOUND ' + host), { code: 'ENOTFOUND' }));`,
  );
  const environment = {
    NODE_OPTIONS: `--require ${JSON.stringify(preload)}`,
    KVORUM_ENDPOINTS: endpoint,
    KVORUM_CA: join(directory, 'certs/ca.crt'),
    KVORUM_CERT: join(directory, 'certs/user-admin.crt'),
    KVORUM_CERT_KEY: join(directory, 'certs/user-admin.key'),
  };
  const file = join(directory, 'saved.kvb');
  for (const command of [
    ['put', 'a', '1'],
    ['member', 'list'],
    ['backup', 'save', file],
  ])
    expect(await runCommand(command, { environment }), command.join(' ')).toMatchObject({ code: 0 });
  expect(statSync(file).size).toBeGreaterThan(0);
  await until(async () => {
    const { stdout } = await runCommand(['status', '--json'], { environment });
    const { nodes, hasQuorum } = JSON.parse(stdout) as {
      nodes: { reachable: boolean }[];
      hasQuorum: boolean;
    };
    return hasQuorum && nodes.filter(({ reachable }) => reachable).length === 3;
  }, 'the status of all three nodes');
});
