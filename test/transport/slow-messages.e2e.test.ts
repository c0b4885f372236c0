// The signs of life that each end of a WebSocket gives and counts while a message arrives in parts.

import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { platform } from '../../src/client/links/platform.js';
import { WebSocketClient } from '../../src/client/links/web-socket-client.js';
import { until } from '../waiting.js';
import { startNode, stopAll } from './harness.js';

const part = Buffer.alloc(1_000);

afterEach(() => vi.restoreAllMocks());

async function connectPair() {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  await once(server, 'listening');
  const client = new WebSocketClient({ bufferedBytesMax: 1_048_576, keepsProcessAlive: true });
  const events: string[] = [];
  const record = (name: string) => () => void events.push(name);
  client.attach({
    onOpen: record('open'),
    onMessage: record('message'),
    onProgress: record('progress'),
    onClosed: record('closed'),
  });
  client.open(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  const [webSocket, { socket }] = (await once(server, 'connection')) as [WebSocket, IncomingMessage];
  onTestFinished(() => {
    webSocket.terminate();
    server.close();
  });
  const nextEvent = () => until(() => events.shift(), 'an event of the client');
  expect(await nextEvent()).toBe('open');
  return { webSocket, socket, events, nextEvent };
}

test('the client counts parts of a message and pongs as progress, but not pings', async () => {
  const { webSocket, events, nextEvent } = await connectPair();
  webSocket.send(part, { fin: false });
  expect(await nextEvent()).toBe('progress');
  webSocket.send(part, { fin: true });
  expect(await nextEvent()).toBe('message');
  webSocket.pong();
  expect(await nextEvent()).toBe('progress');
  webSocket.ping();
  await once(webSocket, 'pong');
  expect(events).toEqual([]);
});

test('a client that only receives sends a pong every second', async () => {
  const clock = vi.spyOn(platform, 'nowMs').mockReturnValue(0);
  const { webSocket } = await connectPair();
  let pongCount = 0;
  webSocket.on('pong', () => pongCount++);
  for (const second of [1, 2, 3]) {
    clock.mockReturnValue(second * 1_000);
    webSocket.send(part, { fin: false });
    await until(() => pongCount === second, 'a pong');
  }
});

test('a node sends pongs during an upload, however late its liveness checks are', async () => {
  onTestFinished(stopAll);
  const node = await startNode({ limits: { pingIntervalMs: 36_000_000, deadAfterMs: 108_000_000 } });
  const uploader = new WebSocket(`ws://${node.address}/client`);
  await once(uploader, 'open');
  let pongCount = 0;
  uploader.on('pong', () => pongCount++);
  await until(() => {
    uploader.send(part.subarray(0, 200), { fin: false });
    return pongCount >= 2;
  }, 'two pongs');
  expect(uploader.readyState).toBe(WebSocket.OPEN);
  uploader.terminate();
});
