// The status of a cluster that mixes this version with 0.3.0, which knows neither priorities nor `kvorum top`.

import { afterEach, expect, test } from 'vitest';
import type { ClusterStatus } from '../../src/client/index.js';
import { root } from '../e2e/doc-examples.js';
import { cleanUpAll, connectTo, onCleanup, runCommand } from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { buildOf, connectOf, releases } from './builds.js';
import { MixedCluster } from './cluster.js';

afterEach(cleanUpAll);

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
  // The HTTP API relays the request to the other members.
  const fetchStatus = async (address = ''): Promise<ClusterStatus> =>
    (await (await fetch(`http://${address}/v1/status`)).json()) as ClusterStatus;
  const readPriorities = async (read: () => Promise<ClusterStatus>): Promise<(number | undefined)[]> => {
    const reports = await until(async () => {
      const found = (await read()).nodes;
      return found.filter(({ reachable }) => reachable).length === 3 && found;
    }, 'the status of all members');
    return reports.toSorted((a, b) => a.id.localeCompare(b.id)).map(({ priority }) => priority);
  };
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
