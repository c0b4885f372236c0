// Lists the public functions and methods that are async functions. Some libraries await those, and pass a callback to others.

import { types } from 'node:util';
import { z } from 'zod';
import { KvorumClient } from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';

export async function asyncSurface(entryPoints: Record<string, object>): Promise<string[]> {
  await using cluster = await testCluster({ nodes: 1 });
  const client = cluster.client();
  const collection = client.collection('users/', z.string());
  const queue = client.queue('jobs');
  await queue.push('job');
  const objects = {
    ...entryPoints,
    // The test cluster wraps the methods of its clients and their streams.
    client: KvorumClient.prototype,
    access: client.access,
    members: client.members,
    range: KvorumClient.prototype.range.call(client),
    watch: KvorumClient.prototype.watch.call(client),
    view: await client.live(),
    lease: await client.lease({ ttlMs: 10_000 }),
    lock: await client.lock('lock'),
    queue,
    job: (await queue.take()) as object,
    collection,
    'collection range': collection.range(),
    'collection watch': collection.watch(),
    'collection view': await collection.live(),
  };
  return Object.entries(objects).flatMap(([label, object]) =>
    asyncNames(object).map((name) => `async ${label} ${name}`),
  );
}

function asyncNames(object: object): string[] {
  const names = Object.getOwnPropertyNames(object);
  for (let parent = Reflect.getPrototypeOf(object); parent !== null; parent = Reflect.getPrototypeOf(parent))
    names.push(...Object.getOwnPropertyNames(parent));
  return names.filter((name) => types.isAsyncFunction(Reflect.get(object, name)));
}
