// The TCP proxy on real sockets: forwarded bytes are unchanged and in order, held bytes arrive later, dropped
// bytes break the connection, and an unreachable node causes a reset.

import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { sharedProgramDialerId, ProxiedLinks } from '../../src/chaos/links.js';
import type { Distance } from '../../src/local/distance.js';
import { unimpairedTraffic, Proxy } from '../../src/local/proxy.js';
import { aWhile, until } from '../waiting.js';

const cleanups: (() => unknown)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

interface World {
  readonly proxy: Proxy;
  readonly port: number;
  readonly node: Server;
  /** Connections that the node has accepted. */
  readonly accepted: Socket[];
}

/** Starts an echo server behind a proxy. */
async function startWorld(distance?: Distance): Promise<World> {
  const accepted: Socket[] = [];
  const node = createServer({ allowHalfOpen: true }, (socket) => {
    accepted.push(socket);
    socket.on('error', () => undefined);
    socket.pipe(socket);
  });
  node.listen(0, '127.0.0.1');
  await once(node, 'listening');
  const { port: nodePort } = node.address() as { port: number };
  const proxy = new Proxy({ host: '127.0.0.1', port: nodePort }, new Prng(1), distance);
  const port = await proxy.listen();
  cleanups.push(() => {
    for (const socket of accepted) socket.destroy();
    node.close();
    proxy.close();
  });
  return { proxy, port, node, accepted };
}

class Dialer {
  readonly socket: Socket;
  received = Buffer.alloc(0);
  closed = false;
  ended = false;
  error: string | undefined;

  constructor(port: number) {
    this.socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
    this.socket.on('data', (bytes: Buffer) => (this.received = Buffer.concat([this.received, bytes])));
    this.socket.on('end', () => (this.ended = true));
    this.socket.on('error', (error: NodeJS.ErrnoException) => (this.error = error.code));
    this.socket.on('close', () => (this.closed = true));
    cleanups.push(() => this.socket.destroy());
  }

  get text(): string {
    return this.received.toString();
  }
}

describe('a proxy', () => {
  test('passes a megabyte through and back, unchanged', async () => {
    const { port } = await startWorld();
    const dialer = new Dialer(port);
    const bytes = Buffer.from(new Prng(7).bytes(3_000_000));
    dialer.socket.end(bytes);
    await until(() => dialer.closed, 'the end of the connection');
    expect(dialer.received.equals(bytes)).toBe(true);
    expect(dialer.error).toBeUndefined();
  });

  test('silently holds one direction, then delivers everything in order', async () => {
    const { proxy, port, accepted } = await startWorld();
    const dialer = new Dialer(port);
    dialer.socket.write('a');
    await until(() => dialer.text === 'a', 'the first byte');
    proxy.setTrafficShapes(unimpairedTraffic, { ...unimpairedTraffic, mode: 'hold' });
    dialer.socket.write('b');
    await until(() => (accepted[0]?.bytesRead ?? 0) === 2, 'the second byte at the node');
    await aWhile();
    expect(dialer.text).toBe('a');
    // A cut hides even the node's closing of the connection.
    accepted[0]?.destroy();
    await aWhile();
    expect(dialer.ended).toBe(false);
    proxy.setTrafficShapes(unimpairedTraffic, unimpairedTraffic);
    await until(() => dialer.ended, 'the end');
    expect(dialer.text).toBe('ab');
  });

  test('buffers a bounded amount, then applies backpressure', async () => {
    const { proxy, port, accepted } = await startWorld();
    const dialer = new Dialer(port);
    proxy.setTrafficShapes({ ...unimpairedTraffic, mode: 'hold' }, unimpairedTraffic);
    const bytes = Buffer.from(new Prng(3).bytes(64 * 1_048_576));
    dialer.socket.write(bytes);
    await until(() => dialer.socket.bytesWritten > 0, 'the first bytes');
    let left: number;
    do {
      left = dialer.socket.writableLength;
      await aWhile();
    } while (dialer.socket.writableLength !== left);
    // What does not fit in the kernel and proxy buffers stays with the sender.
    expect(left).toBeGreaterThan(32 * 1_048_576);
    expect(accepted[0]?.bytesRead ?? 0).toBe(0);
  });

  test('closes a connection that dropped bytes and never forwards later ones', async () => {
    const { proxy, port, accepted } = await startWorld();
    const dialer = new Dialer(port);
    dialer.socket.write('a');
    await until(() => dialer.text === 'a', 'the first byte');
    proxy.setTrafficShapes({ ...unimpairedTraffic, mode: 'drop' }, unimpairedTraffic);
    dialer.socket.write('lost');
    await aWhile();
    proxy.setTrafficShapes(unimpairedTraffic, unimpairedTraffic);
    dialer.socket.write('later');
    await until(() => dialer.closed, 'the end of the connection');
    expect(accepted[0]?.bytesRead).toBe(1);
    expect(dialer.text).toBe('a');
  });

  test('keeps a connection that was idle during a drop', async () => {
    const { proxy, port } = await startWorld();
    const dialer = new Dialer(port);
    dialer.socket.write('a');
    await until(() => dialer.text === 'a', 'the first byte');
    proxy.setTrafficShapes({ ...unimpairedTraffic, mode: 'drop' }, unimpairedTraffic);
    proxy.setTrafficShapes(unimpairedTraffic, unimpairedTraffic);
    dialer.socket.write('b');
    await until(() => dialer.text === 'ab', 'the second byte');
  });

  test('preserves the order under delay, throttling and packet loss', async () => {
    const { proxy, port } = await startWorld();
    const dialer = new Dialer(port);
    const flow = { mode: 'pass', delayMs: 10, lossProbability: 0.3, bytesPerSecond: 50_000 } as const;
    proxy.setTrafficShapes(flow, flow);
    const startMs = performance.now();
    let expected = '';
    for (let index = 0; index < 30; index++) {
      const piece = `${index},`.padEnd(100, '.');
      expected += piece;
      dialer.socket.write(piece);
      await aWhile(1);
    }
    await until(() => dialer.received.length === expected.length, 'all pieces');
    expect(dialer.text).toBe(expected);
    // 3,000 bytes at 50,000 per second plus a 10 ms delay, in each direction.
    expect(performance.now() - startMs).toBeGreaterThan(70);
  });

  test('releases delayed bytes as soon as the fault ends', async () => {
    const { proxy, port } = await startWorld();
    const dialer = new Dialer(port);
    proxy.setTrafficShapes({ ...unimpairedTraffic, bytesPerSecond: 10 }, unimpairedTraffic);
    dialer.socket.write('x'.repeat(10_000));
    await aWhile();
    expect(dialer.text).toBe('');
    proxy.setTrafficShapes({ ...unimpairedTraffic }, unimpairedTraffic);
    await until(() => dialer.text.length === 10_000, 'what waited');
  });

  test('can refuse new connections while keeping open ones, and reset all of them', async () => {
    const { proxy, port } = await startWorld();
    const old = new Dialer(port);
    old.socket.write('a');
    await until(() => old.text === 'a', 'the first byte');
    proxy.setRefusing(true);
    const refused = new Dialer(port);
    await until(() => refused.closed, 'the refusal');
    expect(refused.error).toBe('ECONNRESET');
    old.socket.write('b');
    await until(() => old.text === 'ab', 'the second byte');
    proxy.resetAll();
    await until(() => old.closed, 'the reset');
    expect(old.error).toBe('ECONNRESET');
    expect(proxy.openConnectionCount).toBe(0);
  });

  test('resets the connection when the node is unreachable', async () => {
    const { port, node } = await startWorld();
    node.close();
    await once(node, 'close');
    const dialer = new Dialer(port);
    await until(() => dialer.closed, 'the end of the connection');
    expect(dialer.error).toBe('ECONNRESET');
  });
});

describe('a proxy with a distance', () => {
  test('charges one round trip for the TCP handshake and one for each echo', async () => {
    const { port } = await startWorld({ roundTripMs: 40 });
    const startMs = performance.now();
    const dialer = new Dialer(port);
    dialer.socket.write('a');
    await once(dialer.socket, 'data');
    const connectedMs = performance.now();
    expect(connectedMs - startMs).toBeGreaterThanOrEqual(80);
    dialer.socket.end('b');
    await once(dialer.socket, 'data');
    expect(performance.now() - connectedMs).toBeGreaterThanOrEqual(40);
    await until(() => dialer.closed, 'the end of the connection');
    expect(dialer.text).toBe('ab');
  });

  test('keeps the distance of the bytes in flight when a fault ends', async () => {
    const { proxy, port, accepted } = await startWorld({ roundTripMs: 3_600_000 });
    proxy.setTrafficShapes({ ...unimpairedTraffic, mode: 'hold' }, unimpairedTraffic);
    new Dialer(port).socket.write('a');
    await until(() => accepted.length === 1, 'the connection');
    await aWhile();
    proxy.setTrafficShapes(unimpairedTraffic, unimpairedTraffic);
    await aWhile();
    expect(accepted[0]?.bytesRead).toBe(0);
  });

  test('lets 60 MiB be in flight, but not 100 MiB', async () => {
    const { port } = await startWorld({ roundTripMs: 3_600_000 });
    const { socket } = new Dialer(port);
    await new Promise((written) => socket.write(Buffer.alloc(60 * 1_048_576), written));
    socket.write(Buffer.alloc(40 * 1_048_576));
    await aWhile(200);
    expect(socket.writableLength).toBeGreaterThan(0);
  });

  test('shares a limited bandwidth between its connections, and keeps their bytes in order', async () => {
    const { port } = await startWorld({ roundTripMs: 2, bytesPerSecond: 2_000_000 });
    const bytes = Buffer.from(new Prng(5).bytes(200_000));
    const startMs = performance.now();
    const dialers = [new Dialer(port), new Dialer(port)];
    for (const { socket } of dialers) socket.end(bytes);
    await until(() => dialers.every(({ closed }) => closed), 'the end of both connections');
    expect(performance.now() - startMs).toBeGreaterThanOrEqual(200);
    expect(dialers.map(({ received }) => received.equals(bytes))).toEqual([true, true]);
  });
});

describe('links', () => {
  test('combine the effects of concurrent faults', async () => {
    const { node } = await startWorld();
    const { port } = node.address() as { port: number };
    const links = new ProxiedLinks([{ id: 'n1', address: `127.0.0.1:${port}` }], ['c1', 'c2'], 1);
    await links.listen();
    cleanups.push(() => links.close());
    const portOf = (from: string): number => Number(links.addressSeenBy(from, 'n1').split(':')[1]);
    const [first, second] = [new Dialer(portOf('c1')), new Dialer(portOf('c2'))];
    const cut = { trafficShape: (from: string) => (from === 'c1' ? ({ mode: 'hold' } as const) : undefined) };
    const slow = { trafficShape: () => ({ delayMs: 1 }) };
    links.addRule(cut);
    links.addRule(slow);
    first.socket.write('x');
    second.socket.write('y');
    await until(() => second.text === 'y', 'the free link');
    expect(first.text).toBe('');
    links.removeRule(slow);
    await aWhile();
    expect(first.text).toBe('');
    links.removeRule(cut);
    await until(() => first.text === 'x', 'the link that was cut');
    expect(() => links.addressSeenBy('c1', 'n2')).toThrow('no proxy from c1 to n2');
  });
});

test('an advertised proxy has the faults of every program', async () => {
  const { node } = await startWorld();
  const nodes = [{ id: 'n1', address: `127.0.0.1:${(node.address() as { port: number }).port}` }];
  const links = new ProxiedLinks(nodes, ['app1', 'app2', sharedProgramDialerId], 1, ['app1', 'app2']);
  cleanups.push(() => links.close());
  await links.listen();
  const send = (from: string): Dialer => {
    const dialer = new Dialer(Number(links.addressSeenBy(from, 'n1').split(':')[1]));
    dialer.socket.write('x');
    return dialer;
  };
  links.addRule({ trafficShape: (_from, to) => (to === 'app2' ? { mode: 'hold' } : undefined) });
  const [advertised, unaffected] = [send(sharedProgramDialerId), send('app1')];
  await until(() => unaffected.received.length === 1, 'the echo for app1');
  await aWhile();
  expect(advertised.received).toHaveLength(0);
  links.heal();
  await until(() => advertised.received.length === 1, 'the held echo');
  links.addRule({ refusesConnection: (from) => from === 'app2' });
  const refused = send(sharedProgramDialerId);
  await until(() => refused.closed, 'a reset');
});
