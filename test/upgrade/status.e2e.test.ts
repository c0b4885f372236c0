// The status of a cluster that mixes this version with 0.3.0, which knows neither priorities nor `kvorum top`, or with
// 0.8.0, whose warnings have no kinds.

import { afterEach, expect, test } from 'vitest';
import type { ClusterStatus, NodeReport } from '../../src/client/index.js';
import { root } from '../e2e/doc-examples.js';
import { cleanUpAll, connectTo, onCleanup, runCommand } from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { buildOf, connectOf, releases } from './builds.js';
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

test('clients and members of both versions get the status of every member', async () => {
  const earlier = await buildOf(releases['0.3.0']);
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
  const readPriorities = async (read: () => Promise<ClusterStatus>): Promise<(number | undefined)[]> =>
    (await readAllReports(read)).map(({ priority }) => priority);
  const none = [undefined, undefined, undefined];
  expect(await readPriorities(() => kv.status())).toEqual([undefined, 2, 0]);
  expect(await readPriorities(() => fetchStatus(endpoints[2]))).toEqual([undefined, 2, 0]);
  expect(await readPriorities(() => kvEarlier.status())).toEqual(none);
  expect(await readPriorities(() => fetchStatus(endpoints[0]))).toEqual(none);
  // The older member is named, whether it is asked directly or through another member.
  const coverages = [
    async () => (await runCommand(['top', '--json', '--interval', '100ms', '--endpoints', endpoints.join()])).stdout,
    async () => (await fetch(`http://${endpoints[2]}/v1/usage?windowMs=100`)).text(),
  ];
  for (const read of coverages)
    await until(async () => /"n1","state":"tooOld".*"n2","state":"counted"/.test(await read()), 'the usage');
  for (const node of nodes) expect(node.stderr()).not.toContain('PROTOCOL');
});

test('only members and clients that know the kinds of warnings exchange them', async () => {
  const earlier = await buildOf(releases['0.8.0']);
  const cluster = new MixedCluster(await freePorts(3));
  const { endpoints } = cluster;
  const nodes = [cluster.start('n1', earlier), cluster.start('n2', root), cluster.start('n3', root)];
  const kv = await connectTo(endpoints);
  const kvEarlier = await (await connectOf(earlier))({ endpoints, timeoutMs: waitTimeoutMs });
  onCleanup(() => kvEarlier.close());
  const readListing = async (read: () => Promise<ClusterStatus>): Promise<string[]> =>
    (await readAllReports(read)).filter(({ warnings }) => warnings !== undefined).map(({ id }) => id);
  expect(await readListing(() => kv.status())).toEqual(['n2', 'n3']);
  expect(await readListing(() => fetchStatus(endpoints[2]))).toEqual(['n2', 'n3']);
  expect(await readListing(() => kvEarlier.status())).toEqual([]);
  expect(await readListing(() => fetchStatus(endpoints[0]))).toEqual([]);
  for (const node of nodes) expect(node.stderr()).not.toContain('PROTOCOL');
});
