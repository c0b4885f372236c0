// With `endpointsOnly`, a client does not bypass its proxies by using the addresses that nodes advertise.

import { expect, test } from 'vitest';
import { ClientEngine } from '../../src/client/engine/engine.js';
import { FakeCluster } from '../client/fake-cluster.js';
import { FakeWorld } from '../client/fake-world.js';
import { getRequest } from '../client/harness.js';

test.each([true, false])('endpointsOnly %s', (endpointsOnly) => {
  const world = new FakeWorld(1);
  const cluster = new FakeCluster(world, 3);
  const endpoints = cluster.endpoints.slice(0, 1);
  const engine = new ClientEngine(world.env, { endpoints, endpointsOnly });
  world.handler = engine.networkHandler;
  engine.start();
  world.run(500);
  const addresses = engine.nodes().map(({ address }) => address);
  expect(addresses).toEqual(endpointsOnly ? endpoints : cluster.endpoints);
  const dialed = cluster.nodes.map((node) => world.links.some((link) => link.address === node.address));
  expect(dialed).toEqual(endpointsOnly ? [true, false, false] : [true, true, true]);
  let responses = 0;
  engine.submit(getRequest('a'), 1_000, () => (responses += 1));
  world.run(2_000);
  expect(responses).toBe(1);
});
