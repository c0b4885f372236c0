// WebSocket masking keys of clients and members: random unless no proxy can read the connection.

import { connect as connectTcp, createServer, type AddressInfo } from 'node:net';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import * as ws from 'ws';
import { connect, type ConnectOptions } from '../../src/client/index.js';
import { formatLoopbackPorts, FrameMasks, isDirectLoopback } from '../../src/wire/masking.js';
import * as pki from '../certificates/pki.js';
import { TinyServer } from '../client/tiny-server.js';
import { until } from '../waiting.js';
import { startNode, stopAll, type TestNode } from './harness.js';

afterEach(stopAll);

const { Receiver } = ws as unknown as { Receiver: { prototype: { _write(chunk: Buffer): void } } };

/** Whether the first masked frame that `send` causes has a key other than zero. */
async function isMasked(send: () => Promise<unknown>): Promise<boolean> {
  const receive = vi.spyOn(Receiver.prototype, '_write');
  onTestFinished(() => receive.mockRestore());
  await send();
  const heads = (): Buffer[] => receive.mock.calls.map(([chunk]) => chunk);
  const head = await until(() => heads().find((bytes) => bytes.readUInt8(1) >= 0x80), 'a masked frame');
  return head.readUInt32BE(head.readUInt8(1) === 0xfe ? 4 : 2) !== 0;
}

async function startProxy({ port }: TestNode): Promise<string> {
  const proxy = createServer((near) => {
    const far = connectTcp(port, '127.0.0.1');
    for (const end of [near, far]) end.on('error', () => undefined);
    near.pipe(far).pipe(near);
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void proxy.close());
  return `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
}

async function asClient(address: string, options: Partial<ConnectOptions> = {}): Promise<void> {
  const kv = await connect({ endpoints: [address], lazy: true, ...options });
  onTestFinished(() => kv.close());
}

async function asMember(address: string): Promise<void> {
  const node = await startNode();
  node.network.dial('n2', address);
  node.network.send(await until(() => node.handler.links('dialed')[0], 'a link'), Buffer.from('GET /'));
}

describe.each([
  ['a client', asClient],
  ['a member', asMember],
])('%s without TLS', (_name, dial) => {
  test('masks frames that pass through a proxy on loopback', async () => {
    const address = await startProxy(await startNode());
    expect(await isMasked(() => dial(address))).toBe(true);
  });

  test('skips masking on a direct loopback connection', async () => {
    const { address } = await startNode();
    expect(await isMasked(() => dial(address))).toBe(false);
  });
});

test.each([
  ['may be that of a proxy', [], true],
  ['is that of a node', [pki.uri('kvorum://shop/node/n1')], false],
])('a client with TLS masks by whether the certificate %s', async (_name, uris, expected) => {
  const by = pki.makeCa('root');
  const { pem, keyPem } = pki.certify('x', { by, extensions: [pki.altNames(pki.ip('127.0.0.1'), ...uris)] });
  const server = await new TinyServer(0, { cert: pem, key: keyPem }).start();
  onTestFinished(() => server.stop());
  expect(await isMasked(() => asClient(server.endpoint, { tls: { ca: by.pem } }))).toBe(expected);
});

test('matching ports prove nothing beyond loopback, where a proxy may be transparent', () => {
  const dialed = { remoteAddress: '192.0.2.1', remotePort: 7401, localPort: 50_000 };
  expect(isDirectLoopback(dialed, '50000 7401')).toBe(false);
  expect(isDirectLoopback({ ...dialed, remoteAddress: '::1' }, '50000 7401')).toBe(true);
  expect(formatLoopbackPorts(dialed)).toBeUndefined();
});

test('no random byte is used for two frames', () => {
  let next = 0;
  const masks = new FrameMasks((bytes) => {
    for (let at = 0; at < bytes.length; at += 4) Buffer.from(bytes.buffer).writeUInt32BE(next++, at);
  });
  const mask = Buffer.alloc(4);
  for (let count = 0; count < 1_000; count++) {
    masks.generate(mask);
    expect(mask.readUInt32BE()).toBe(count);
  }
});
