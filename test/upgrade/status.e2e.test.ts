// The status of a cluster that mixes this version with the previous release, which asks only for what a hello announces.

import { afterEach, expect, test } from 'vitest';
import type { ClusterStatus, NodeReport } from '../../src/client/index.js';
import { root } from '../e2e/doc-examples.js';
import { cleanUpAll, connectTo, onCleanup } from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { buildOf, connectOf, previousRelease, releases } from './builds.js';
import { MixedCluster } from './cluster.js';

afterEach(cleanUpAll);

/** The HTTP API relays the request to the other members. */
async function fetchStatus(address = ''): Promise<ClusterStatus> {
  return (await (await fetch(`http://${address}/v1/status`)).json()) as ClusterStatus;
}

async function readAllReports(read: () => Promise<ClusterStatus>): Promise<NodeReport[]> {
  const reports = await until(async () => {
    const found = (await read()).nodes;
    return found.filter(({ reachable }) => reachable).length === 3 && found;
  }, 'the status of all members');
  return reports.toSorted((a, b) => a.id.localeCompare(b.id));
}

test('clients and members of both versions get the whole status of every member', async () => {
  const earlier = await buildOf(releases[previousRelease]);
  const cluster = new MixedCluster(await freePorts(3));
  const { endpoints } = cluster;
  const nodes = [
    cluster.start('n1', earlier),
    cluster.start('n2', root, { KVORUM_PRIORITY: '2' }),
    cluster.start('n3', root),
  ];
  const kv = await connectTo(endpoints);
  const kvEarlier = await (await connectOf(earlier))({ endpoints, timeoutMs: waitTimeoutMs });
  onCleanup(() => kvEarlier.close());
  const readers = [kv, kvEarlier].map((client) => () => client.status());
  for (const read of [...readers, ...endpoints.map((address) => () => fetchStatus(address))]) {
    const reports = await readAllReports(read);
    expect(reports).toMatchObject([0, 2, 0].map((priority) => ({ priority, warnings: expect.any(Array) as unknown })));
  }
  for (const address of endpoints) {
    const readUsage = async (): Promise<string> => (await fetch(`http://${address}/v1/usage?windowMs=100`)).text();
    await until(async () => (await readUsage()).match(/"state":"counted"/g)?.length === 3, 'the usage of all members');
  }
  for (const node of nodes) expect(node.stderr()).not.toContain('PROTOCOL');
});
