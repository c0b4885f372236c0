// A node that replays the log passes through states from before `enable`. It must serve nothing by them.

import { expect, test } from 'vitest';
import { anonymousPrincipal } from '../../src/server/api/caller.js';
import type { ServerNode } from '../../src/server/node.js';
import { createRoutes } from '../../src/server/observability/http.js';
import type { Metrics } from '../../src/server/observability/metrics.js';
import { backendOf, followerOf } from '../gateway/backends.js';
import { isolate } from '../gateway/http/caller.js';
import { accessWorld, codeOf, nodeOf, restartBeforeEnable, type Cluster } from './world.js';

async function metricsStatus(cluster: Cluster, node: ServerNode): Promise<number> {
  const metrics = { contentType: 'text/plain', scrape: () => Promise.resolve('') } as Metrics;
  const remote = { address: '192.0.2.1', isLocal: false };
  const request = { path: '/metrics', query: '', headers: {}, body: new Uint8Array(), identity: undefined };
  const handle = createRoutes(node, metrics)['/metrics']?.GET ?? expect.fail();
  let status = 0;
  void Promise.resolve(handle({ ...request, method: 'GET', remote })).then((found) => (status = found.status));
  return cluster.waitFor(() => Promise.resolve(status));
}

/** The results of a stale read and of a request for metrics, both without credentials. */
async function probe(cluster: Cluster, name: string): Promise<[string, number]> {
  const get = { kind: 'get', key: 'secret', consistency: { kind: 'serializable' } } as const;
  const read = backendOf(cluster, name).query(get, { principal: anonymousPrincipal, timeoutMs: 500 });
  return [await codeOf(read), await metricsStatus(cluster, nodeOf(cluster, name))];
}

test('a node that restarts with a store from before enable serves nothing until it has caught up', async () => {
  const world = await accessWorld({ isEnabled: false });
  const { cluster, admin } = world;
  await admin.put('secret', 'v');
  const name = await restartBeforeEnable(world);
  expect(await probe(cluster, name)).toEqual(['UNAVAILABLE', 503]);
  cluster.heal();
  await cluster.waitFor(() => nodeOf(cluster, name).stateMachine?.access.state.isEnabled);
  expect(await probe(cluster, name)).toEqual(['DENIED', 401]);
});

test('a joining node serves nothing until it has replayed the log up to enable', async () => {
  const { cluster, admin } = await accessWorld({ isEnabled: false });
  await admin.put('secret', 'v');
  await admin.access.enable();
  const added = cluster.add();
  await cluster.waitFor(() => cluster.machines[3]?.node?.raft);
  isolate(cluster, 'n4');
  expect(await probe(cluster, 'n4')).toEqual(['UNAVAILABLE', 503]);
  expect(nodeOf(cluster, 'n4').stateMachine?.access.state.isEnabled).toBe(false);
  cluster.heal();
  await added;
  expect(await probe(cluster, 'n4')).toEqual(['DENIED', 401]);
});

test('a node serves no metrics while it waits to repair its store', async () => {
  const { cluster } = await accessWorld();
  await cluster.advance(1_000);
  const name = followerOf(cluster);
  isolate(cluster, name);
  const machine = cluster.machines.find((one) => one.name === name) ?? expect.fail();
  machine.corrupt({ kind: 'damage', atMs: 0, node: 0, damage: 'storeOpen', position: 0, downMs: 1 });
  await cluster.advance(500);
  expect(nodeOf(cluster, name).stateMachine).toBeUndefined();
  expect(await metricsStatus(cluster, nodeOf(cluster, name))).toBe(503);
});

test('after disable, a restarted node serves stale reads and metrics without a quorum again', async () => {
  const { cluster, admin } = await accessWorld();
  await admin.access.disable();
  await cluster.advance(15_000);
  const name = followerOf(cluster);
  cluster.kill(name);
  isolate(cluster, name);
  cluster.restart(name);
  await cluster.advance(500);
  expect(await probe(cluster, name)).toEqual(['OK', 200]);
});
