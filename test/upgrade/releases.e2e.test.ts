// The current build together with the nodes and clients of earlier releases, which are built from git.

import { afterEach, expect, test } from 'vitest';
import { formatLevels } from '../../src/kv/format-level.js';
import { freePorts } from '../ports.js';
import { buildOf, connectOf, previousRelease, releases } from './builds.js';
import { MixedCluster } from './cluster.js';
import { rollingUpgrade } from './rolling-upgrade.js';
import { waitTimeoutMs } from '../waiting.js';
import { root } from '../e2e/doc-examples.js';
import { connectTo, cleanUpAll, onCleanup } from '../e2e/processes.js';

afterEach(cleanUpAll);

test('a cluster of the previous release is upgraded under load, with its client library still connected', async () => {
  const result = await rollingUpgrade(await buildOf(releases[previousRelease]));
  expect(result).toMatchObject({ fromLevel: 13, toLevel: formatLevels.max, refusedBefore: [] });
});

test('a cluster of 0.6.0, which has no session reserve, is upgraded under load', async () => {
  const result = await rollingUpgrade(await buildOf(releases['0.6.0']));
  expect(result).toMatchObject({ fromLevel: 12, toLevel: formatLevels.max, refusedBefore: [] });
});

test('a cluster of 0.4.0, which has no TTL leases, is upgraded under load', async () => {
  const result = await rollingUpgrade(await buildOf(releases['0.4.0']));
  expect(result).toMatchObject({
    fromLevel: 10,
    toLevel: formatLevels.max,
    refusedBefore: ['increment step with a TTL'],
  });
});

test('a cluster of 0.1.0 is upgraded under load, with its client library still connected', async () => {
  const result = await rollingUpgrade(await buildOf(releases['0.1.0']));
  expect(result).toMatchObject({ fromLevel: 6, toLevel: formatLevels.max });
  expect(result.refusedBefore).toEqual(expect.arrayContaining(['raiseRevision', 'large value']));
});

test('between the first release and this version, a call fails with the side to upgrade', async () => {
  const oldBuild = await buildOf(releases.first);
  const [oldCluster, newCluster] = (await freePorts(2)).map((port) => new MixedCluster([port])) as [
    MixedCluster,
    MixedCluster,
  ];
  oldCluster.start('n1', oldBuild);
  newCluster.start('n1', root);
  const rejection = (advice: string): object => ({
    retryable: false,
    outcome: 'none',
    message: expect.stringContaining(advice) as unknown,
  });

  const newClient = await connectTo(oldCluster.endpoints);
  await expect(newClient.put('k', 'v')).rejects.toMatchObject({
    code: 'PROTOCOL',
    ...rejection('upgrade the node'),
  });

  const oldConnect = await connectOf(oldBuild);
  const options = { endpoints: newCluster.endpoints, timeoutMs: waitTimeoutMs };
  await expect(oldConnect(options)).rejects.toMatchObject(rejection('upgrade the client'));
  const oldClient = await oldConnect({ ...options, lazy: true });
  onCleanup(() => oldClient.close());
  // The node closes such a connection after five seconds, so on a stalled machine the outcome may be unknown.
  await expect(oldClient.put('k', 'v')).rejects.toMatchObject({ code: 'PROTOCOL', retryable: false });
  await expect(oldClient.get('k')).rejects.toMatchObject({
    code: 'PROTOCOL',
    ...rejection('upgrade the client'),
  });
  expect(await (await connectTo(newCluster.endpoints)).count()).toBe(0);
});
