// The client's timeouts on a link that takes many seconds for one message, in virtual time.

import { expect, test, vi } from 'vitest';
import { openBackup } from '../../src/client/backups/backup.js';
import { ClusterTime } from '../../src/client/engine/cluster-time.js';
import { EngineContext } from '../../src/client/engine/context.js';
import { defaultClientLimits } from '../../src/client/engine/limits.js';
import { Subscription } from '../../src/client/watch/subscription.js';
import { FakeWorld } from './fake-world.js';
import { Harness } from './harness.js';

/** A client whose only node delivers no more whole messages. */
function connectSlowly() {
  const harness = new Harness({ size: 1 });
  const { world } = harness;
  world.run(100);
  const [link = expect.unreachable()] = world.openLinks;
  link.dead = 'silent';
  const trickle = (seconds: number): void => {
    for (let second = 0; second < seconds; second++) {
      world.run(1_000);
      world.handler?.onProgress?.(link.id);
    }
  };
  return { harness, world, link, trickle };
}

test('a connection stays open while bytes arrive, and closes 4 s after the last one', () => {
  const { harness, world, link, trickle } = connectSlowly();
  harness.get('large', 60_000);
  trickle(20);
  world.run(3_990);
  expect(link.isOpen).toBe(true);
  world.run(20);
  expect(link.isOpen).toBe(false);
});

test('a watch stays on its node while a slow message arrives', () => {
  const { harness, trickle } = connectSlowly();
  const openStream = vi.spyOn(harness.engine, 'openStream');
  const query = {
    ranges: [{ start: 'a', end: 'b' }],
    only: 'all',
    keysOnly: false,
    previous: false,
    resync: true,
  } as const;
  const sink = {
    onBatch: vi.fn(),
    onStart: vi.fn(),
    onProgress: vi.fn(),
    onEnd: vi.fn(),
    hasUnreadBatches: () => false,
  };
  new Subscription(harness.engine, { ...query, from: 'now', position: { revision: 0 }, readFrom: 'nearest' }, sink);
  trickle(20);
  expect(openStream).toHaveBeenCalledOnce();
});

test('a backup times out only after the bytes of a slow message have stopped', async () => {
  const { harness, world, trickle } = connectSlowly();
  const onFailed = vi.fn();
  const ended = openBackup(harness.engine, {}, 3_000).catch(onFailed);
  trickle(20);
  await Promise.resolve();
  expect(onFailed).not.toHaveBeenCalled();
  world.run(3_010);
  await ended;
  expect(onFailed.mock.calls).toMatchObject([[{ code: 'TIMEOUT' }]]);
});

test('the cluster time is taken from a pong that arrives after its timeout', () => {
  const world = new FakeWorld();
  let pingCount = 0;
  const time = new ClusterTime(new EngineContext(world.env, defaultClientLimits), vi.fn(), () => ++pingCount);
  time.recordTime('n1', 5);
  time.invalidate();
  expect(time.clusterTime(world.nowMs)).toBeUndefined();
  world.run(4_000);
  expect(time.clusterTime(world.nowMs)).toBeUndefined();
  time.onPong({ kind: 'pong', requestId: 1, clusterTimeMs: 900 });
  expect([pingCount, time.clusterTime(world.nowMs)]).toEqual([2, 900]);
});
