// How much memory a client can make a node hold through streams.

import { expect, test } from 'vitest';
import { survivorsOf } from '../../survivors.js';
import { ClientsWorld } from './websocket-world.js';

test('streams opened and closed by a client that does not read do not accumulate', async () => {
  const world = new ClientsWorld({ streamsMax: 10 });
  world.connect(1);
  world.buffered.set(1, 100_000_000);
  const open = (requestId: number): void =>
    world.send(1, { kind: 'openStream', requestId, topic: 'held', argument: Buffer.of(), creditBytes: 100 });
  open(1);
  world.held.sources.pop()?.put(5);
  const closed: WeakRef<object>[] = [];
  for (let requestId = 2; requestId <= 500; requestId++) {
    open(requestId);
    world.send(1, { kind: 'closeStream', requestId });
    world.ticks();
    world.runDeferred();
    closed.push(...world.held.sources.splice(0).map(({ out }) => new WeakRef(out)));
  }
  expect([closed.length, world.closed.size]).toEqual([499, 0]);
  expect(await survivorsOf(closed)).toBeLessThanOrEqual(40);
  // The open stream has kept its position in the queue.
  world.buffered.set(1, 0);
  world.clients.onLinkDrained(1);
  world.ticks();
  expect(world.take(1).filter(({ kind }) => kind === 'streamData')).toMatchObject([{ requestId: 1 }]);
});
