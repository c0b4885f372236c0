// Fuzzes each kind of listener with random bytes and with mutated requests and handshakes. No input may crash
// the process, outlive its timeout, leak memory or disturb a working client. KVORUM_TEST_STREAMS sets the
// number of in-memory streams per listener (default 1,500); a fiftieth as many use real sockets.

import { request as httpRequest, type Server } from 'node:http';
import { connect as connectTcp, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterEach, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import type { LinkId } from '../../src/base/env.js';
import { Prng } from '../../src/base/prng.js';
import { Credentials, type TextWithSource } from '../../src/certificates/credentials.js';
import { HealthListener } from '../../src/transport/health.js';
import { WebSocketNetwork } from '../../src/transport/websocket-network.js';
import { caOf, issued } from '../certificates/helpers.js';
import { aWhile, until } from '../waiting.js';
import { upgradeRequest } from './harness.js';

const streams = Number(process.env['KVORUM_TEST_STREAMS'] ?? 1_500);
const sockets = Math.ceil(streams / 50);

/** Short timeouts, so that idle connections are closed during the test. */
const limits = { httpTimeoutMs: 500, pingIntervalMs: 200, deadAfterMs: 600, closeTimeoutMs: 200 };
const nothing = (): void => undefined;
const page = { GET: () => ({ status: 200, contentType: 'text/plain', body: 'ok' }) };
const routes = { '/livez': page, '/status': { ...page, POST: page.GET } };

const closers: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

const authority = caOf();
const orders = issued(authority, 'user/orders');

/** The accepted end of an in-memory connection. Writes to it are discarded immediately. */
class MemorySocket extends Duplex {
  readonly remoteAddress: string;
  readonly remotePort: number;
  readonly localAddress = '10.0.0.1';
  readonly written: Buffer[] = [];
  bytesRead = 0;
  private timeouts = 0;

  constructor(number: number) {
    super({ allowHalfOpen: false });
    this.remoteAddress = `10.${number & 7}.0.2`;
    this.remotePort = number;
    this.on('error', nothing);
  }

  arrive(bytes: Buffer): void {
    this.bytesRead += bytes.length;
    if (bytes.length > 0) this.push(bytes);
  }

  override _read(): void {
    // Pushed as it comes.
  }
  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    if (this.written.length === 0) this.written.push(bytes);
    done();
  }
  destroySoon(): void {
    this.end(() => this.destroy());
  }
  /** As much of it as node:http needs: what comes begins no time anew. */
  setTimeout(delayMs: number): this {
    const number = ++this.timeouts;
    const end = (): void => void (number === this.timeouts && this.emit('timeout'));
    if (delayMs > 0) void aWhile(delayMs).then(end);
    return this;
  }
  setNoDelay(): this {
    return this;
  }
}

/** A TLS ClientHello. */
async function helloOf(options: object): Promise<Buffer> {
  const below = new MemorySocket(0);
  const socket = connectTls({ socket: below, ...orders, ...options });
  socket.on('error', nothing);
  const hello = await until(() => below.written[0], 'a ClientHello');
  socket.destroy();
  return hello;
}

async function samples(): Promise<Buffer[]> {
  // A message of three bytes, a ping, a close; masked with zeros.
  const frames = Buffer.from([0x82, 0x83, 0, 0, 0, 0, 1, 2, 3, 0x89, 0x80, 0, 0, 0, 0, 0x88, 0x80, 0, 0, 0, 0]);
  const texts = [
    'GET /status HTTP/1.1\r\nhost: x\r\n\r\n'.repeat(3),
    'POST /status HTTP/1.1\r\nhost: x\r\ncontent-length: 5\r\n\r\nhello',
    'POST /status HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n',
    'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n',
    'HEAD /livez HTTP/1.0\r\nexpect: 100-continue\r\n\r\n',
  ];
  return [
    ...texts.map((text) => Buffer.from(text)),
    ...['/client', '/raft'].map((path) => Buffer.concat([Buffer.from(upgradeRequest(path)), frames])),
    await helloOf({ ALPNProtocols: ['http/1.1'] }),
    await helloOf({ ALPNProtocols: ['kvorum-raft'], minVersion: 'TLSv1.3' }),
    await helloOf({ maxVersion: 'TLSv1.2' }),
  ];
}

/** The bytes that one fuzzed connection sends. */
function hostileBytes(random: Prng, known: readonly Buffer[]): Buffer {
  const noise = (max: number): Buffer =>
    Buffer.from(Array.from({ length: random.integer(0, max) }, () => random.integer(0, 255)));
  if (random.chance(0.2)) return noise(300);
  let bytes = Buffer.from(random.pick(known));
  for (let changes = random.integer(0, 4); changes > 0; changes--) {
    const from = random.integer(0, bytes.length);
    const to = random.integer(from, Math.min(bytes.length, from + 40));
    const [head, part, tail] = [bytes.subarray(0, from), bytes.subarray(from, to), bytes.subarray(to)];
    const changed = random.pick([
      [head, noise(8), tail],
      [head, part, part, tail],
      [head, noise(2), part, tail],
      [head, random.pick(known)],
      [head],
    ]);
    bytes = Buffer.concat(changed);
  }
  return bytes;
}

interface TestListener {
  readonly port: number;
  readonly server: Server;
  /** The number of unauthenticated connections. */
  readonly unauthenticatedCount: () => number;
  /** Makes one client request and waits for its response. */
  readonly work: () => Promise<void>;
}

async function openNode(isSecure: boolean): Promise<TestListener> {
  const { ca, cert, key } = issued(authority, 'node/n1');
  const named = (text: string): TextWithSource => ({ source: 'test', text });
  const tls = {
    credentials: new Credentials({ ca: named(ca), certificate: named(cert), key: named(key) }, Date.now()),
    rules: { cluster: 'shop', identityByDnsName: new Map(), denyList: new Set<string>() },
    clients: 'required',
  } as const;
  const options = { host: '127.0.0.1', port: 0, report: nothing, routes: () => routes, limits };
  const network = new WebSocketNetwork({ ...options, tls: isSecure ? tls : undefined });
  network.setHandler({
    onPeerDialed: nothing,
    onPeerAccepted: nothing,
    onClientAccepted: nothing,
    onClientDrained: nothing,
    onPeerUnreachable: nothing,
    onClosed: nothing,
    onMessage: (link: LinkId, message: Uint8Array) => void network.send(link, Uint8Array.from(message)),
  });
  const { port } = await network.listen();
  closers.push(() => network.stop());
  const scheme = isSecure ? 'wss' : 'ws';
  const client = new WebSocket(`${scheme}://127.0.0.1:${port}/client`, {
    ...orders,
    rejectUnauthorized: false,
  });
  await new Promise((resolve, reject) => client.once('open', resolve).once('error', reject));
  let sent = 0;
  const { server } = (network as unknown as { listener: { server: Server } }).listener;
  return {
    port,
    server,
    // The working client counts too, because this test never admits it.
    unauthenticatedCount: () => network.unauthenticatedCount - 1,
    work: async () => {
      const text = `${++sent}`;
      const response = new Promise((resolve, reject) => {
        client.once('message', (data: Buffer) => resolve(data.toString()));
        client.once('close', (code) => reject(new Error(`the client was cut off: ${code}`)));
      });
      client.send(Buffer.from(text));
      expect(await response).toBe(text);
      client.removeAllListeners('close');
    },
  };
}

async function openHealth(): Promise<TestListener> {
  const options = { host: '127.0.0.1', port: 0, report: nothing, routes };
  const listener = await HealthListener.open({ ...options, limits: { ...limits, httpBodyBytesMax: 1_000 } });
  closers.push(() => listener.close());
  const { server } = listener as unknown as { server: Server };
  const { port } = server.address() as { port: number };
  const work = (): Promise<void> =>
    new Promise((resolve, reject) => {
      const requested = httpRequest({ port, path: '/livez', agent: false }, (response) => {
        response.resume().once('end', () => {
          if (response.statusCode === 200) resolve();
          else if (response.statusCode === 408) work().then(resolve, reject);
          else reject(new Error(`status ${response.statusCode}`));
        });
      });
      // Like a real probe, this retries if it is evicted as the oldest connection, or is too slow.
      requested.once('error', () => void work().then(resolve, reject)).end();
    });
  return { port, server, unauthenticatedCount: () => 0, work };
}

function heapBytes(): number {
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
  return process.memoryUsage().heapUsed;
}

const addressesMax = 50;
const openMax = 400;

test.each<[string, () => Promise<TestListener>]>([
  ['without TLS', () => openNode(false)],
  ['with TLS', () => openNode(true)],
  ['for health checks', openHealth],
])('a listener %s survives arbitrary input', async (_which, open) => {
  const [listener, known, random] = [await open(), await samples(), new Prng(16)];
  // How long a connection may idle between requests.
  listener.server.keepAliveTimeout = limits.httpTimeoutMs;
  let here = 0;
  const send = (socket: Duplex, give: (bytes: Buffer) => void, end: () => void): void => {
    here++;
    socket.on('error', nothing).once('close', () => here--);
    const bytes = hostileBytes(random, known);
    const middle = random.integer(0, bytes.length);
    give(bytes.subarray(0, middle));
    const rest = random.pick([end, () => socket.destroy(), nothing]);
    setImmediate(() => {
      if (socket.destroyed) return;
      give(bytes.subarray(middle));
      rest();
    });
  };
  const inMemory = (number: number): void => {
    const socket = new MemorySocket(number);
    listener.server.emit('connection', socket as unknown as Socket);
    send(
      socket,
      (bytes) => socket.arrive(bytes),
      () => void socket.push(null),
    );
  };
  const overSocket = (number: number): void => {
    // Ports of one address run out.
    const localAddress = `127.0.0.${2 + (number % addressesMax)}`;
    const socket = connectTcp({ port: listener.port, host: '127.0.0.1', localAddress });
    send(
      socket.resume(),
      (bytes) => void socket.write(bytes),
      () => void socket.end(),
    );
  };
  let heapBefore = 0;
  for (const [count, come] of [
    [streams, inMemory],
    [sockets, overSocket],
  ] as const) {
    for (let number = 1; number <= count; number++) {
      come(number);
      if (number % 50 !== 0) continue;
      await listener.work();
      await until(() => here < openMax, 'the end of some');
      // By then everything was met once.
      if (number === 1_000) heapBefore = heapBytes();
    }
    await until(
      () => here === 0 && listener.unauthenticatedCount() === 0,
      'the end of all',
      () => [here, listener.unauthenticatedCount()],
    );
    await listener.work();
  }
  if (heapBefore > 0) expect(heapBytes() - heapBefore).toBeLessThan(50_000_000);
});
