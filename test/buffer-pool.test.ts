// Small values that live long must not keep a block of Node's shared Buffer pool, or a network message, alive.

import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { keyAfter, prefixEnd } from '../src/client/index.js';
import type { WatchRequest } from '../src/gateway/backend.js';
import { anonymousPrincipal } from '../src/server/api/caller.js';
import { limitBufferPool } from '../src/server/resources/buffer-pool.js';
import { testCluster, type TestCluster } from '../src/testing/cluster/test-cluster.js';
import { backendOf } from './gateway/backends.js';
import { survivorsOf } from './survivors.js';

let cluster: TestCluster;
beforeEach(async () => {
  cluster = await testCluster({ nodes: 1 });
});
afterEach(() => cluster.close());

/** Fills the pool's current block, so that the next small buffer starts a new one. Returns the new block. */
function startBlock(): WeakRef<object> {
  const { buffer: full } = Buffer.allocUnsafe(1);
  for (;;) {
    const { buffer } = Buffer.allocUnsafe(64);
    if (buffer !== full) return new WeakRef(buffer);
  }
}

test('the keys that a client returns have memory of their own', async () => {
  const kv = cluster.client();
  const { revision } = await kv.put('other', '');
  const watch = kv.watch({ key: 'key', startAfter: revision });
  const put = await kv.put('key', 'value');
  const keys = [(await kv.get('key'))?.key, keyAfter('ke'), prefixEnd('key')];
  for await (const { events } of watch) {
    keys.push(...events.map(({ key }) => key));
    break;
  }
  keys.push(...(await kv.diff(revision, put.revision, { prefix: 'key' })).map(({ key }) => key));
  expect(keys.map((key) => key?.buffer.byteLength)).toEqual([3, 3, 3, 3, 3]);
  expect(keys.map(String)).toEqual(['key', 'ke\0', 'kez', 'key', 'key']);
});

test('an open watch does not keep the block that its request was encoded in', async () => {
  const backend = backendOf(cluster, 'n1');
  await backend.readIndex({ principal: anonymousPrincipal });
  const request: WatchRequest = {
    ranges: [{ start: 'a', end: 'b' }],
    from: 'place',
    revision: 0,
    sub: 0,
    only: 'all',
    keysOnly: false,
    previous: false,
    resync: false,
  };
  const ends: unknown[] = [];
  const blocks = Array.from({ length: 20 }, () => {
    const block = startBlock();
    backend.watch(request, anonymousPrincipal, 1_024, {
      onEvents: () => undefined,
      onEnd: (error) => ends.push(error),
    });
    return block;
  });
  startBlock();
  await cluster.advance(100);
  expect(ends).toEqual([]);
  // The codecs keep their latest input, whatever the number of watches.
  expect(await survivorsOf(blocks)).toBeLessThan(5);
});

test("a node's process uses blocks of 8 KiB, whatever Node's default is", () => {
  const { poolSize } = Buffer;
  onTestFinished(() => {
    Buffer.poolSize = poolSize;
    startBlock();
  });
  Buffer.poolSize = 65_536;
  limitBufferPool();
  expect(startBlock().deref()).toSatisfy(({ byteLength }: ArrayBuffer) => byteLength < 9_000);
});
