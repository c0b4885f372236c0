// Client frames are handled in slices. A client that sends tens of thousands of requests at once delays no
// others, keeps its order, and gets backpressure.

import { describe, expect, test } from 'vitest';
import { framesPerTickMax } from '../../../src/server/api/request-scheduler.js';
import type { ClientFrame } from '../../../src/wire/clients/requests.js';
import { ClientsWorld } from './websocket-world.js';

const bombFrames = 24_000;

function statuses(count: number, from = 0): ClientFrame[] {
  return Array.from({ length: count }, (_, at) => ({
    kind: 'status',
    requestId: from + at,
    timeoutMs: 1_000,
  }));
}

/** A world whose event loop the test drives. `step` is the work between two network polls. */
class SlicedWorld extends ClientsWorld {
  constructor() {
    super({ requestsMax: 1_000_000 });
  }

  /** Runs one tick and returns the number of requests handled. */
  step(): number {
    const before = this.requests.length;
    this.runDeferred();
    this.tick();
    return this.requests.length - before;
  }

  requestsOf(first: number, last: number): number[] {
    return this.requests.map(({ frame }) => frame.requestId).filter((id) => id >= first && id <= last);
  }
}

describe('a message of very many requests', () => {
  test('is handled in slices and in order, while other connections overtake it', () => {
    const world = new SlicedWorld();
    for (const link of [1, 2]) world.connect(link);
    world.send(1, ...statuses(bombFrames));
    expect(world.requests.length).toBeLessThanOrEqual(framesPerTickMax);
    world.send(2, { kind: 'ping', requestId: 7 });
    world.step();
    expect(world.take(2)).toEqual([{ kind: 'pong', requestId: 7 }]);
    let steps = 0;
    for (; world.requests.length < bombFrames; steps++) {
      const handled = world.step();
      expect(handled).toBeGreaterThan(0);
      expect(handled).toBeLessThanOrEqual(framesPerTickMax);
    }
    expect(steps).toBeGreaterThan(10);
    expect(world.requests.map(({ frame }) => frame.requestId)).toEqual([...Array(bombFrames).keys()]);
  });

  test('queues later messages in order, and pauses the connection when the queue is long', () => {
    const world = new SlicedWorld();
    world.connect(1);
    world.send(1, ...statuses(bombFrames));
    world.send(1, ...statuses(10, bombFrames));
    expect([...world.paused]).toEqual([1]);
    while (world.requests.length < bombFrames + 10) expect(world.step()).toBeGreaterThan(0);
    expect(world.requests.map(({ frame }) => frame.requestId)).toEqual([...Array(bombFrames + 10).keys()]);
    world.step();
    expect([...world.paused]).toEqual([]);
    world.send(1, ...statuses(1, bombFrames + 10));
    expect(world.requests).toHaveLength(bombFrames + 11);
  });

  test('is dropped when its connection closes, from either side', () => {
    for (const close of [
      (world: SlicedWorld): void => world.clients.onLinkClosed(1),
      // A second hello violates the protocol, and is read after the other frames.
      (): void => undefined,
    ]) {
      const world = new SlicedWorld();
      world.connect(1);
      world.connect(2);
      const { length } = statuses(bombFrames / 2);
      const hello = {
        kind: 'hello',
        protocolMin: 1,
        protocolMax: 1,
        formatLevelMax: 1,
        clusterId: undefined,
      };
      world.send(1, ...statuses(length), hello as ClientFrame, ...statuses(length, length));
      world.step();
      close(world);
      for (let round = 0; round < 50; round++) world.step();
      expect(world.requests.length).toBeLessThanOrEqual(length);
      // Nothing of it is left to count against other connections.
      for (let again = 0; again < 40; again++) {
        world.send(2, ...statuses(2_000, 100_000));
        while (world.step() > 0);
      }
      expect(world.requestsOf(100_000, 102_000)).toHaveLength(40 * 2_000);
    }
  });

  test('from many connections is served round-robin, and small messages do not wait for it', () => {
    const world = new SlicedWorld();
    const links = Array.from({ length: 40 }, (_, at) => at + 1);
    for (const link of links) world.connect(link);
    for (const link of links) world.send(link, ...statuses(2_000, link * 10_000));
    // A small message, after this tick's budget is spent.
    world.connect(99);
    world.send(99, ...statuses(1, 7));
    world.step();
    world.step();
    expect(world.requestsOf(7, 7)).toEqual([7]);
    // Decoding takes a few ticks.
    for (let steps = 0; world.requests.length < 40 * 2_000 + 1; steps++) {
      expect(steps).toBeLessThan(200);
      expect(world.step()).toBeLessThanOrEqual(framesPerTickMax);
    }
    for (const link of links) {
      const ids = world.requestsOf(link * 10_000, link * 10_000 + 9_999);
      expect(ids).toEqual(Array.from({ length: 2_000 }, (_, at) => link * 10_000 + at));
    }
  });

  test('finishes despite an endless flow of small messages', () => {
    const world = new SlicedWorld();
    const busy = Array.from({ length: 20 }, (_, at) => at + 1);
    for (const link of [...busy, 99]) world.connect(link);
    const sendMore = (): void => {
      for (const link of busy) if (!world.paused.has(link)) world.send(link, ...statuses(400, 100_000));
    };
    sendMore();
    world.send(99, ...statuses(1_000));
    for (let steps = 0; world.requestsOf(0, 999).length < 1_000; steps++) {
      expect(steps).toBeLessThan(40);
      sendMore();
      world.step();
    }
  });
});
