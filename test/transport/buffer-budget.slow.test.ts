// The shared buffer budget closes only the largest consumers, and a paused link applies backpressure to its
// sender.

import { afterEach, describe, expect, it } from 'vitest';
import { BudgetCheckPacer, selectEvictions } from '../../src/transport/buffer-budget.js';
import { until } from '../waiting.js';
import { openClient, startNode, stopAll, type RawClient } from './harness.js';

const mebibyte = 1_048_576;

afterEach(stopAll);

it('measures a crowd rarely, unless the memory grows', () => {
  const countMeasurements = (connectionCount: number, growthMiB: number): number => {
    const pacer = new BudgetCheckPacer(256 * mebibyte);
    const sizes = Array.from({ length: 64 }, (_, at) => (200 + at * growthMiB) * mebibyte);
    return sizes.filter((bytes) => pacer.isDue(bytes, connectionCount)).length;
  };
  expect([10, 1_000, 10_000].map((count) => countMeasurements(count, 0))).toEqual([64, 4, 2]);
  expect(countMeasurements(10_000, 16)).toBe(64);
});

describe('the shared buffer budget', () => {
  const holders = (...bytes: number[]) => bytes.map((heldBytes) => ({ heldBytes }));

  it('closes nothing while usage is within it', () => {
    expect(selectEvictions(holders(50, 0, 50), 100)).toBeUndefined();
  });

  it('closes the largest consumers and leaves headroom', () => {
    const all = holders(10, 60, 0, 40);
    expect(selectEvictions(all, 100)).toEqual({ totalBytes: 110, holders: [all[1]] });
    expect(selectEvictions(holders(30, 30, 30, 30), 100)?.holders).toHaveLength(2);
  });
});

describe('connections that exceed the shared budget', () => {
  const limits = { bufferedBytesMax: 8 * mebibyte, pingIntervalMs: 320, deadAfterMs: 600_000 };

  it('by not reading are closed, and others stay open', async () => {
    const node = await startNode({ limits });
    const good = await openClient(node.address);
    const slow: RawClient[] = [];
    for (let count = 0; count < 6; count++) slow.push(await openClient(node.address));
    const [goodLink = 0, ...slowLinks] = node.handler.links('client');
    for (const { webSocket } of slow) webSocket.pause();
    // Each stays far below what one may hold.
    const send = (): void => {
      for (const link of slowLinks) {
        if (node.network.bufferedBytes(link) < 3 * mebibyte) node.network.send(link, Buffer.alloc(mebibyte));
      }
    };
    await until(() => {
      send();
      return node.handler.closed.length > 0;
    }, 'the first to be closed');
    expect(slowLinks).toEqual(expect.arrayContaining(node.handler.closed));
    expect(node.network.send(goodLink, Buffer.from('still'))).toBe(true);
    await until(() => good.received.length === 1, 'the answer to the good client');
  });

  it('with unfinished messages are closed, and others stay open', async () => {
    const node = await startNode({ limits });
    const good = await openClient(node.address);
    const [goodLink = 0] = node.handler.links('client');
    for (let count = 0; count < 6; count++) {
      const { webSocket } = await openClient(node.address);
      webSocket.send(Buffer.alloc(3 * mebibyte), { fin: false });
    }
    await until(() => node.handler.closed.length > 0, 'the first to be closed');
    expect(node.handler.closed).not.toContain(goodLink);
    good.webSocket.send(Buffer.from('still'));
    await until(() => node.handler.received(goodLink).length === 1, 'the message of the good client');
  });
});

describe('a link that is paused', () => {
  it('delivers nothing, is not considered dead, and resumes in order', async () => {
    const node = await startNode({ limits: { pingIntervalMs: 32, deadAfterMs: 64 } });
    const client = await openClient(node.address);
    const [link = 0] = node.handler.links('client');
    node.network.pause(link, mebibyte);
    const count = 200;
    for (let at = 0; at < count; at++) client.webSocket.send(Buffer.alloc(100_000, `${at} `));
    // Other links keep working meanwhile, and the sender's buffer does not drain.
    const other = await openClient(node.address);
    const [, otherLink = 0] = node.handler.links('client');
    for (let round = 0; round < 20; round++) {
      other.webSocket.send(Buffer.from('x'));
      await until(() => node.handler.received(otherLink).length === round + 1, 'another client');
    }
    expect(node.handler.received(link)).toEqual([]);
    expect(client.webSocket.bufferedAmount).toBeGreaterThan(mebibyte);
    expect(node.handler.closed).toEqual([]);
    node.network.resume(link);
    await until(() => node.handler.received(link).length === count, 'all messages');
    expect(node.handler.received(link).map((text) => Number.parseInt(text, 10))).toEqual([...Array(count).keys()]);
  });
});
