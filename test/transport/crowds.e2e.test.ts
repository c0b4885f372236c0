// Many real connections that arrive or leave at once.

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { afterEach, expect, test, vi } from 'vitest';
import { crowdConnectionsMin } from '../../src/transport/api-mounts.js';
import { disconnectCost, inputCostPerTickMax } from '../../src/transport/input-slicer.js';
import { stormAbandonedMin } from '../../src/transport/reconnect-storm.js';
import { PerTickCounter } from '../gateway/etcd/per-tick-counter.js';
import { until } from '../waiting.js';
import { startNode, stopAll } from './harness.js';

const sockets: Socket[] = [];
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await stopAll();
});

function dial(port: number, length: number, request: string): Socket[] {
  const crowd = Array.from({ length }, () => connect(port, '127.0.0.1').on('error', () => undefined));
  for (const socket of crowd) socket.write(request);
  sockets.push(...crowd);
  return crowd;
}

/** Dials 100 times while the node cannot accept, and waits for all responses. Returns how many the kernel had queued. */
async function measureAcceptQueue(port: number): Promise<number> {
  const crowd = dial(port, 100, 'GET / HTTP/1.1\r\nhost: node\r\n\r\n');
  await new Promise((resolve) => process.nextTick(resolve));
  const row = new RegExp(`:0*${port.toString(16)} 0+:0+ 0A \\w+:(\\w+)`, 'i').exec(
    readFileSync('/proc/net/tcp', 'utf8'),
  );
  await Promise.all(crowd.map((socket) => once(socket, 'data')));
  return parseInt(row?.[1] ?? '', 16);
}

test.runIf(process.platform === 'linux')('a reconnect storm shortens the accept queue until it ends', async () => {
  const events: string[] = [];
  let duringStorm: Promise<number> | undefined;
  const { port } = await startNode({
    report: ({ kind }) => {
      events.push(kind);
      if (kind === 'reconnectStorm') duringStorm ??= measureAcceptQueue(port);
    },
  });
  while (duringStorm === undefined)
    await Promise.all(dial(port, stormAbandonedMin, 'GET').map((socket) => once(socket.resume().end(), 'close')));
  expect(await duringStorm).toBeLessThanOrEqual(65);
  await until(() => events.at(-1) === 'reconnectStormEnded', 'the end of the storm');
  expect(await measureAcceptQueue(port)).toBeGreaterThan(65);
});

test.each(['destroy', 'resetAndDestroy'] as const)(
  'clients that leave with %s are handled in slices',
  async (leave) => {
    const { network, port } = await startNode();
    const [counter, clientCount] = [new PerTickCounter(), 400];
    let waitingCount = 0;
    network.mount('/wait', async (request) => {
      request.admit();
      waitingCount++;
      await once(request.signal, 'abort');
      counter.count();
      waitingCount--;
      return { status: 200, headers: {} };
    });
    const crowd = dial(port, clientCount, 'GET /wait HTTP/1.1\r\nhost: node\r\n\r\n');
    await until(() => waitingCount === clientCount, 'all to wait');
    for (const socket of crowd) socket[leave]();
    await until(() => waitingCount === 0, 'all to leave');
    expect(counter.highest).toBeLessThanOrEqual((2 * inputCostPerTickMax) / disconnectCost);
  },
);

const post = (bytes: number): string =>
  `POST /size HTTP/1.1\r\nhost: node\r\ncontent-length: ${bytes}\r\n\r\n${'x'.repeat(bytes)}`;

test('a crowd of HTTP connections gets every response, also to a later request with a large body', async () => {
  const { network, port } = await startNode();
  network.mount('/size', async (request) => {
    request.admit();
    return { status: 200, headers: {}, body: `size=${(await request.readBodyBytes(1_000_000)).length};` };
  });
  const crowd = dial(port, crowdConnectionsMin + 50, post(0));
  await Promise.all(crowd.map((socket) => once(socket, 'data')));
  await Promise.all(
    crowd.map(async (socket, at) => {
      const bytes = at % 20 === 0 ? 200_000 : at;
      socket.write(post(bytes));
      expect(String(await once(socket, 'data'))).toContain(`size=${bytes};`);
    }),
  );
});

test('in a crowd, a first request whose large body is read late gets its response', async () => {
  const { network, port } = await startNode();
  network.mount('/size', async (request) => {
    request.admit();
    // The parser pauses the socket while the body is not read, as during the verification of a token.
    for (let tick = 0; tick < 20; tick++) await new Promise(setImmediate);
    return { status: 200, headers: {}, body: `size=${(await request.readBodyBytes(1_000_000)).length};` };
  });
  await Promise.all(dial(port, crowdConnectionsMin, post(0)).map((socket) => once(socket, 'data')));
  const responses = await Promise.all(dial(port, 10, post(500_000)).map((socket) => once(socket, 'data')));
  for (const response of responses) expect(String(response)).toContain('size=500000;');
});

const upgrade = (path: string, header: string): string =>
  `GET ${path} HTTP/1.1\r\nhost: node\r\nconnection: upgrade\r\nupgrade: websocket\r\n${header}\r\n\r\n`;

test.each([
  ['a TLS handshake', '\x16\x03\x01\x00\x01\x01'],
  ['an unknown path', upgrade('/other', 'sec-websocket-version: 13')],
  ['an origin', upgrade('/client', 'origin: https://page.example')],
  ['an invalid upgrade', upgrade('/client', 'sec-websocket-version: 1')],
])('clients that are refused for %s are no reconnect storm', async (_name, request) => {
  const report = vi.fn();
  const { port } = await startNode({ report });
  await Promise.all(dial(port, 2 * stormAbandonedMin, request).map((socket) => once(socket.resume(), 'close')));
  expect(report).not.toHaveBeenCalledWith(expect.objectContaining({ kind: 'reconnectStorm' }));
});
