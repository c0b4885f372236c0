// Three real node processes and the built CLI: put and get, the loss of the leader, and a network partition.

import { afterAll, beforeAll, expect, test } from 'vitest';
import { ProxiedLinks } from '../../src/chaos/links.js';
import { LocalCluster } from '../../src/local/local-cluster.js';
import type { KvorumClient } from '../../src/client/index.js';
import {
  agreedStatus,
  connectTo,
  currentLeader,
  cleanUpAll,
  onCleanup,
  runCommand,
  temporaryDirectory,
  untilAllCaughtUp,
} from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { until, untilMetricsExpire } from '../waiting.js';

let cluster: LocalCluster;
let links: ProxiedLinks;
let client: KvorumClient;

beforeAll(async () => {
  const ports = await freePorts(3);
  const nodes = ports.map((port, index) => ({ id: `n${index + 1}`, address: `127.0.0.1:${port}` }));
  links = new ProxiedLinks(
    nodes,
    nodes.map(({ id }) => id),
    1,
  );
  onCleanup(() => links.close());
  await links.listen();
  cluster = new LocalCluster({
    directory: temporaryDirectory(),
    ports,
    logLevel: 'error',
    addressSeenBy: (from, to) => links.addressSeenBy(from, to.id),
  });
  onCleanup(() => cluster.stopAll());
  cluster.startAll();
  client = await connectTo(cluster.endpoints);
  await untilAllCaughtUp(cluster, client);
});

afterAll(cleanUpAll);

async function metric(nodeId: string, name: string): Promise<number> {
  const address = cluster.nodes.find(({ id }) => id === nodeId)?.address;
  const text = await (await fetch(`http://${address}/metrics`)).text();
  return Number(new RegExp(`^${name} (\\d+)$`, 'm').exec(text)?.[1]);
}

test('the CLI puts and gets a key', async () => {
  const environment = { KVORUM_ENDPOINTS: cluster.endpoints.join(',') };
  expect(await runCommand(['put', 'users/42', 'Ada'], { environment })).toMatchObject({ code: 0 });
  expect(await runCommand(['get', 'users/42'], { environment })).toMatchObject({ code: 0, stdout: 'Ada' });
});

test('acknowledged writes survive a killed leader, and the cluster keeps serving', async () => {
  await client.put('failover', 'before');
  const leader = await currentLeader(client);
  await cluster.kill(leader);
  expect((await client.get('failover'))?.text()).toBe('before');
  await client.put('failover', 'after');
  cluster.start(leader);
  await untilAllCaughtUp(cluster, client);
  expect(await client.get('failover')).toMatchObject({ version: 2 });
});

test('the majority serves during a partition, and the isolated leader catches up afterwards', async () => {
  const isolated = await currentLeader(client);
  links.addRule({ trafficShape: (from, to) => (from === isolated || to === isolated ? { mode: 'drop' } : undefined) });
  await until(async () => (await metric(isolated, 'kvorum_raft_is_leader')) === 0, 'the isolated leader to step down');
  const { revision } = await client.put('partition', 'majority');
  await untilMetricsExpire();
  expect(await metric(isolated, 'kvorum_revision')).toBeLessThan(revision);
  links.heal();
  await until(async () => (await metric(isolated, 'kvorum_revision')) === revision, 'the node to catch up');
  const { nodes } = await agreedStatus(client);
  expect(new Set(nodes.map(({ stateHash }) => stateHash)).size).toBe(1);
});
