// Which inbound and outbound TLS connections a node accepts, on real sockets and with every kind of invalid
// certificate.

import { generateKeyPairSync } from 'node:crypto';
import { get } from 'node:https';
import { connect as connectPlain, createServer as createPlainServer, type Socket } from 'node:net';
import { createServer, connect, type ConnectionOptions, TLSSocket } from 'node:tls';
import { afterEach, describe, expect, test, vi } from 'vitest';
import type { Identity } from '../../src/base/env.js';
import { Credentials } from '../../src/certificates/credentials.js';
import { connect as connectClient } from '../../src/client/index.js';
import { validityForDays } from '../../src/cli/certificates/ca.js';
import { Admission } from '../../src/transport/admission.js';
import { ReconnectStorm } from '../../src/transport/reconnect-storm.js';
import type { TlsPolicy } from '../../src/transport/tls-policy.js';
import { caOf, early, expired, foreign, foreignLeaf, issued, type TestLeaf } from '../certificates/helpers.js';
import { freePorts } from '../ports.js';
import { waitTimeoutMs, until } from '../waiting.js';
import { openClient, openSocket, startNode, stopAll, upgradeRequest, type TestNode } from './harness.js';

const ca = caOf();
const n1 = issued(ca, 'node/n1');
const n2 = issued(ca, 'node/n2');
const orders = issued(ca, 'user/orders');
const member = { ALPNProtocols: ['kvorum-raft'], at: '/raft' };
const client = { ALPNProtocols: ['http/1.1'], at: '/client' };
const oldTls = { minVersion: 'TLSv1', ciphers: 'DEFAULT@SECLEVEL=0' } as const;

/** What a node of the cluster shop starts with. */
function policyOf(
  leaf: TestLeaf,
  { clients = 'required' as TlsPolicy['clients'], denied = [] as readonly string[] } = {},
): TlsPolicy {
  const texts = {
    ca: { source: 'ca', text: leaf.ca },
    certificate: { source: 'cert', text: leaf.cert },
    key: { source: 'key', text: leaf.key },
  };
  return {
    credentials: new Credentials(texts, Date.now()),
    rules: { cluster: 'shop', identityByDnsName: new Map(), denyList: new Set(denied) },
    clients,
  };
}

const closers: (() => void)[] = [];
afterEach(async () => {
  for (const close of closers.splice(0)) close();
  await stopAll();
});

interface Raw {
  readonly socket: TLSSocket;
  text: string;
  closed: boolean;
}

/** Connects without verifying the server, and requests an upgrade. */
async function come(node: TestNode, { at, ...options }: ConnectionOptions & { at: string }): Promise<Raw> {
  const socket = connect({ port: node.port, host: '127.0.0.1', rejectUnauthorized: false, ...options });
  closers.push(() => socket.destroy());
  const raw: Raw = { socket, text: '', closed: false };
  socket.on('data', (data) => (raw.text += data.toString()));
  socket.on('error', () => undefined);
  socket.on('close', () => (raw.closed = true));
  socket.write(upgradeRequest(at));
  await until(() => raw.text !== '' || raw.closed, 'an answer');
  return raw;
}

async function identityAt(node: TestNode, how: 'peer' | 'client'): Promise<Identity | undefined> {
  await until(() => node.handler.links(how).length > 0, 'a link');
  return node.network.getIdentity(node.handler.links(how).at(-1) ?? 0);
}

describe('nodes with certificates', () => {
  test('link up, know each other, and carry messages of any size', async () => {
    const [a, b] = [await startNode({ tls: policyOf(n1) }), await startNode({ tls: policyOf(n2) })];
    a.network.dial('n2', b.address);
    expect(await identityAt(b, 'peer')).toEqual({ cluster: 'shop', kind: 'node', name: 'n1' });
    await until(() => a.handler.links('dialed').length > 0, 'the link of the other side');
    const [dialed = 0] = a.handler.links('dialed');
    expect(a.network.getIdentity(dialed)).toEqual({ cluster: 'shop', kind: 'node', name: 'n2' });
    const lengths: number[] = [];
    b.handler.onEach = (_link, message) => lengths.push(message.length);
    for (const length of [1, 70_000, 4_000_000, 3]) expect(a.network.send(dialed, Buffer.alloc(length, 7))).toBe(true);
    await until(() => lengths.length === 4, 'all messages');
    expect(lengths).toEqual([1, 70_000, 4_000_000, 3]);
  });

  test('skip the handshake of a connection that closed while queued', async () => {
    const node = await startNode({
      tls: policyOf(n1),
      limits: { handshakesMax: 0, httpTimeoutMs: 2 * waitTimeoutMs },
    });
    const socket = connectPlain({ port: node.port, host: '127.0.0.1' }).on('error', () => undefined);
    closers.push(() => socket.destroy());
    socket.resume().end(Buffer.from([22, 3, 1]));
    await until(() => socket.closed, 'the node to close the connection');
  });

  test('serve clients with the certificate of a user, and HTTP', async () => {
    const routes = { '/livez': { GET: () => ({ status: 200, contentType: 'text/plain', body: 'ok' }) } };
    const node = await startNode({ tls: policyOf(n1), routes });
    const raw = await come(node, { ...client, ...orders });
    expect(raw.text).toMatch(/^HTTP\/1.1 101 /);
    expect(await identityAt(node, 'client')).toEqual({ cluster: 'shop', kind: 'user', name: 'orders' });
    const options = { host: '127.0.0.1', port: node.port, path: '/livez', rejectUnauthorized: false };
    const status = await new Promise((resolve, reject) => {
      const requested = get({ ...options, ...orders, agent: false }, (response) => {
        response.resume();
        resolve(response.statusCode);
      });
      requested.on('error', reject);
    });
    expect(status).toBe(200);
  });
});

// Elsewhere this machine has one address.
describe.runIf(process.platform === 'linux')('a node with several addresses', () => {
  test('accepts connections to each of them from the same remote port', async () => {
    const node = await startNode({ tls: policyOf(n1), host: '0.0.0.0' });
    const [localPort = 0] = await freePorts(1);
    const from = { port: node.port, localAddress: '127.0.0.1', localPort };
    const plain = ['127.0.0.1', '127.0.0.2'].map((host) => connectPlain({ ...from, host }));
    await Promise.all(
      plain.map((socket) => new Promise((done, fail) => socket.once('connect', done).once('error', fail))),
    );
    const responses = plain.map((socket) => come(node, { ...client, ...orders, socket }));
    for (const { text } of await Promise.all(responses)) expect(text).toMatch(/^HTTP\/1.1 101 /);
  });
});

describe('an inbound connection', () => {
  const weak = generateKeyPairSync('rsa', { modulusLength: 1_024 }).privateKey;
  const unauthenticated = caOf();

  test.each<[string, ConnectionOptions & { at: string }, string]>([
    [
      'a client without a certificate',
      client,
      'no certificate was presented: a client of this cluster must present a certificate',
    ],
    [
      'a member without a certificate',
      member,
      'no certificate was presented: a node of this cluster must present a certificate',
    ],
    ['a user as a member', { ...member, ...orders }, 'members must present a node certificate'],
    ['a node as a client', { ...client, ...n2 }, 'clients must present a user certificate'],
    [
      'a node of another cluster',
      { ...member, ...issued(ca, 'node/n2', { cluster: 'x' }) },
      'it belongs to the cluster x',
    ],
    [
      'an expired one',
      { ...member, ...issued(ca, 'node/n2', { during: expired }) },
      'the certificate or its CA has expired',
    ],
    ['one of another authority', { ...member, ...issued(unauthenticated, 'node/n2') }, 'its CA is not trusted here'],
    ['a node that is not valid yet', { ...member, ...issued(ca, 'node/n2', { during: early }) }, 'not valid yet'],
    ['a user that is not valid yet', { ...client, ...issued(ca, 'user/orders', { during: early }) }, 'not valid yet'],
    ['a self-signed node', { ...member, ...foreignLeaf('node/n2') }, 'its CA is not trusted here'],
    ['a self-signed user', { ...client, ...foreignLeaf('user/orders') }, 'its CA is not trusted here'],
    ['a user called localhost', { ...member, ...foreignLeaf('user/n2', ca) }, 'must not be usable by a server'],
    // A client presents such a key only at a lower security level.
    [
      'a weak key',
      { ...client, ...issued(ca, 'user/orders', { key: weak }), ciphers: 'DEFAULT:@SECLEVEL=1' },
      'a key of 1024 bits',
    ],
    ['an old protocol', { ...member, ...n2, maxVersion: 'TLSv1.2' }, 'members must use TLSv1.3, not TLSv1.2'],
    ['a denied one', { ...client, ...issued(ca, 'user/lost') }, 'kvorum://shop/user/lost is denied'],
    [
      'a user on the peer path',
      { ...client, ...orders, at: '/raft' },
      'is only for a member connection, but the TLS handshake identified a client',
    ],
    [
      'a node on the client path',
      { ...member, ...n2, at: '/client' },
      'is only for a client connection, but the TLS handshake identified a member',
    ],
  ])('is refused with a reason: %s', async (_name, options, message) => {
    const node = await startNode({ tls: policyOf(n1, { denied: ['kvorum://shop/user/lost'] }) });
    const raw = await come(node, options);
    expect(raw.text).toMatch(/^HTTP\/1.1 403 /);
    await until(() => raw.closed, 'the end');
    expect(raw.text).toMatch(message);
    expect(node.handler.opened).toEqual([]);
  });

  test('may omit its certificate where that is optional, but one that it presents is verified', async () => {
    const node = await startNode({ tls: policyOf(n1, { clients: 'none' }) });
    expect((await come(node, client)).text).toMatch(/^HTTP\/1.1 101 /);
    expect(await identityAt(node, 'client')).toBeUndefined();
    const late = issued(ca, 'user/orders', { during: expired });
    expect((await come(node, { ...client, ...late })).text).toMatch('the certificate or its CA has expired');
  });

  test('as a member needs a certificate also where clients need none', async () => {
    const node = await startNode({ tls: policyOf(n1, { clients: 'none' }) });
    expect((await come(node, member)).text).toMatch('a node of this cluster must present a certificate');
  });

  const admission = [
    ['user/orders', client],
    ['node/n2', member],
  ] as const;

  test.each(admission)('may have a chain of five, and no longer one: %s', async (path, listener) => {
    const root = foreign('root');
    const node = await startNode({ tls: policyOf(issued(root, 'node/n1')) });
    let [last, between] = [root, ''];
    for (const length of [3, 4, 5, 6]) {
      last = foreign(`authority ${length}`, last);
      between = last.pem + between;
      const { cert, key } = issued(last, path);
      // The root need not be sent, and counts all the same.
      for (const end of [root.pem, '']) {
        const { text } = await come(node, { ...listener, key, cert: cert + between + end });
        expect(text).toMatch(length <= 5 ? /^HTTP\/1.1 101 / : 'its chain is longer than 5');
      }
    }
  });

  // OpenSSL's clock cannot be shifted from here, so the issuer's is.
  test.each(admission)('may be signed by a clock that is less than an hour ahead: %s', async (path, listener) => {
    const node = await startNode({ tls: policyOf(n1) });
    const responseAt = async (aheadHours: number): Promise<string> => {
      const during = validityForDays(1, Date.now() + aheadHours * 3_600_000);
      return (await come(node, { ...listener, ...issued(ca, path, { during }) })).text;
    };
    expect(await responseAt(0.9)).toMatch(/^HTTP\/1.1 101 /);
    expect(await responseAt(1.5)).toMatch('it is not valid yet, by the clock of this machine');
    expect(await responseAt(-25)).toMatch('the certificate or its CA has expired');
  });

  test('cannot resume a session as a member', async () => {
    const node = await startNode({ tls: policyOf(n1) });
    const first = connect({ port: node.port, rejectUnauthorized: false, ...member, ...n2 }).resume();
    closers.push(() => first.destroy());
    const session = await new Promise<Buffer>((resolve) => first.once('session', resolve));
    const again = await come(node, { ...member, ...n2, session });
    expect(again.socket.isSessionReused()).toBe(false);
    expect(again.text).toMatch(/^HTTP\/1.1 101 /);
  });

  test('is rejected if its session was resumed anyway', async () => {
    const node = await startNode({ tls: policyOf(n1) });
    const reused = vi.spyOn(TLSSocket.prototype, 'isSessionReused').mockReturnValue(true);
    closers.push(() => reused.mockRestore());
    for (const [path, listener] of admission) {
      expect((await come(node, { ...listener, ...issued(ca, path) })).text).toMatch(
        'session resumption is not allowed',
      );
    }
  });

  test('cannot resume a session', async () => {
    const node = await startNode({ tls: policyOf(n1) });
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
      const first = connect({ port: node.port, rejectUnauthorized: false, ...orders, maxVersion });
      const sessions: Buffer[] = [];
      first.on('session', (session: Buffer) => sessions.push(session));
      closers.push(() => first.destroy());
      first.write(upgradeRequest('/client'));
      await new Promise((resolve) => first.once('data', resolve));
      const session = sessions.at(-1) ?? first.getSession();
      const again = await come(node, { ...client, ...orders, maxVersion, ...(session && { session }) });
      expect(again.socket.isSessionReused()).toBe(false);
      expect(again.text).toMatch(/^HTTP\/1.1 101 /);
    }
  });

  test('cannot renegotiate', async () => {
    const node = await startNode({ tls: policyOf(n1) });
    const { socket } = await come(node, { ...client, ...orders, maxVersion: 'TLSv1.2' });
    const again = new Promise((resolve) => {
      socket.once('error', resolve);
      socket.renegotiate({}, resolve);
    });
    expect(String(await again)).toMatch('no renegotiation');
  });

  test('is not delayed by silent connections', async () => {
    // Longer than the test may take.
    const limits = { httpTimeoutMs: 600_000, handshakesMax: 4 };
    const node = await startNode({ tls: policyOf(n1), limits });
    await Promise.all(Array.from({ length: 20 }, () => openSocket(node.port)));
    await until(() => node.network.unauthenticatedCount === 20, '20 unauthenticated connections');
    expect((await come(node, { ...client, ...orders })).text).toMatch(/^HTTP\/1.1 101 /);
  });

  test('without TLS gets an explanation, both as a client and as a browser', async () => {
    const node = await startNode({ tls: policyOf(n1) });
    const message = /speaks TLS, but the request was plaintext: kvorum clients need ca, cert and key/;
    const response = await fetch(`http://${node.address}/status`);
    expect([response.status, await response.text()]).toEqual([400, expect.stringMatching(message)]);
    const kv = await connectClient({ endpoints: [node.address], lazy: true });
    closers.push(() => void kv.close());
    await until(async () => {
      const error: unknown = await kv.get('k', { timeoutMs: 50 }).catch((reason: unknown) => reason);
      return message.test(String(error));
    }, 'what is wrong');
    const gone = await openSocket(node.port);
    gone.socket.end();
    await until(() => node.network.unauthenticatedCount === 0, 'no unauthenticated connections');
  });

  test('is not closed as silent if its first bytes arrived during a pause of the process', async () => {
    const node = await startNode({ tls: policyOf(n1) });
    const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    closers.push(() => vi.useRealTimers());
    const socket = connectPlain({ port: node.port, host: '127.0.0.1' }).on('error', () => undefined);
    closers.push(() => socket.destroy());
    let response = '';
    socket.on('data', (data) => (response += data.toString()));
    do await nextTick();
    while (socket.connecting || node.network.unauthenticatedCount === 0);
    // Plaintext can be written at once, and its rejection shows that it was read.
    socket.write('GET / HTTP/1.1\r\n\r\n');
    vi.advanceTimersByTime(60_000).useRealTimers();
    await until(() => socket.closed || response !== '', 'a response');
    expect(response).toMatch(/^HTTP\/1.1 400 /);
  });

  test('completes a handshake that a pause of the process interrupted', async () => {
    const httpTimeoutMs = 1_000;
    const node = await startNode({ tls: policyOf(n1), limits: { httpTimeoutMs } });
    const socket = connect({ port: node.port, host: '127.0.0.1', rejectUnauthorized: false, ...orders });
    closers.push(() => socket.destroy());
    let response = '';
    socket.on('error', () => undefined).on('data', (data) => (response += data.toString()));
    // The first secret is derived from the server's response, so the server is then waiting for the client.
    socket.once('keylog', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, httpTimeoutMs + 100));
    socket.write(upgradeRequest('/client'));
    await until(() => socket.closed || response !== '', 'a response');
    expect(response).toMatch(/^HTTP\/1.1 101 /);
  });

  test('is closed if it stops in the middle of its handshake', async () => {
    const node = await startNode({ tls: policyOf(n1), limits: { httpTimeoutMs: 300 } });
    const socket = connectPlain({ port: node.port, host: '127.0.0.1' }).on('error', () => undefined);
    closers.push(() => socket.destroy());
    socket.resume().write(Uint8Array.of(22, 3, 1));
    await until(() => socket.closed, 'the connection to close');
    await until(() => node.network.unauthenticatedCount === 0, 'no unauthenticated connections');
  });

  test('is closed if it stays silent, before or after the handshake', async () => {
    const node = await startNode({ tls: policyOf(n1), limits: { httpTimeoutMs: 300 } });
    const silent = await openClient(node.address).catch((error: Error) => error);
    expect(silent).toBeInstanceOf(Error);
    const socket = connect({ port: node.port, rejectUnauthorized: false, ...orders });
    closers.push(() => socket.destroy());
    socket.on('error', () => undefined);
    socket.resume();
    socket.write('GET /client HTTP/1.1\r\nx: ');
    await new Promise((resolve) => socket.once('close', resolve));
    expect(node.handler.opened).toEqual([]);
    await until(() => node.network.unauthenticatedCount === 0, 'no unauthenticated connections');
  });
});

describe('a dialed server', () => {
  /** A server at the address of n2 that records everything it receives. */
  async function response(leaf: TestLeaf, options = {}): Promise<{ address: string; received: () => number }> {
    let received = 0;
    const protocols = { ALPNProtocols: ['kvorum-raft'] };
    const server = createServer({
      ...leaf,
      ...protocols,
      requestCert: true,
      rejectUnauthorized: false,
      ...options,
    });
    server.on('secureConnection', (socket) => {
      socket.on('data', (data) => (received += data.length));
      socket.on('error', () => undefined);
    });
    server.on('tlsClientError', () => undefined);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    closers.push(() => server.close());
    const { port } = server.address() as { port: number };
    return { address: `127.0.0.1:${port}`, received: () => received };
  }

  test.each<[string, TestLeaf, object]>([
    ['a user', issued(ca, 'user/n2'), {}],
    ['a user called localhost', foreignLeaf('user/n2', ca), {}],
    ['a self-signed one', foreignLeaf('node/n2'), {}],
    ['one that is not valid yet', issued(ca, 'node/n2', { during: early }), {}],
    ['another node', issued(ca, 'node/n3'), {}],
    ['a node of another cluster', issued(ca, 'node/n2', { cluster: 'x' }), {}],
    ['a node of another authority', issued(caOf(), 'node/n2'), {}],
    ['an expired one', issued(ca, 'node/n2', { during: expired }), {}],
    ['one that speaks another protocol', n2, { ALPNProtocols: undefined }],
    ['one with an old protocol', n2, { maxVersion: 'TLSv1.2' }],
  ])('hears nothing of it: %s', async (_name, leaf, options) => {
    const impostor = await response(leaf, options);
    const node = await startNode({ tls: policyOf(n1) });
    node.network.dial('n2', impostor.address);
    await until(() => node.handler.unreachable.length > 1 || impostor.received() > 0, 'two tries');
    expect(impostor.received()).toBe(0);
    expect(node.handler.opened).toEqual([]);
  });

  test('is still verified if the environment disables TLS verification', async () => {
    vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0');
    closers.push(() => vi.unstubAllEnvs());
    const impostor = await response(issued(caOf(), 'node/n2'));
    const node = await startNode({ tls: policyOf(n1) });
    node.network.dial('n2', impostor.address);
    await until(() => node.handler.unreachable.length > 1 || impostor.received() > 0, 'two tries');
    expect(impostor.received()).toBe(0);
  });

  test('gets no link through a resumed session', async () => {
    const [a, b] = [await startNode({ tls: policyOf(n1) }), await startNode({ tls: policyOf(n2) })];
    const reused = vi.spyOn(TLSSocket.prototype, 'isSessionReused').mockImplementation(function (this: TLSSocket) {
      return this.remotePort === b.port;
    });
    closers.push(() => reused.mockRestore());
    a.network.dial('n2', b.address);
    await until(() => a.handler.unreachable.length + a.handler.opened.length > 0, 'a try');
    expect(a.handler.opened).toEqual([]);
  });

  test('is dialed with the current certificates', async () => {
    const [a, b] = [await startNode({ tls: policyOf(n1) }), await startNode({ tls: policyOf(n2) })];
    a.network.dial('n3', '127.0.0.1:1');
    a.network.applyTlsPolicy(policyOf(issued(ca, 'node/renewed')));
    a.network.dial('n2', b.address);
    expect(await identityAt(b, 'peer')).toMatchObject({ name: 'renewed' });
  });

  test('gets a link if it is the expected node', async () => {
    const right = await response(n2);
    const node = await startNode({ tls: policyOf(n1) });
    node.network.dial('n2', right.address);
    await until(() => right.received() > 0, 'a request');
  });
});

describe('a link that could not be replaced', () => {
  test('is not redialed once it is closed and no longer wanted', async () => {
    const [a, b] = [
      await startNode({ tls: policyOf(n1), limits: { redialMsMin: 200, redialMsMax: 200 } }),
      await startNode({ tls: policyOf(n2) }),
    ];
    // Between them only the first connection gets through.
    let dials = 0;
    let cut = (): void => undefined;
    const between = createPlainServer((near) => {
      near.on('error', () => undefined);
      if (++dials > 1) return near.destroy();
      const far = connectPlain(b.port, '127.0.0.1');
      far.on('error', () => undefined).pipe(near);
      near.pipe(far);
      return (cut = () => void near.destroy());
    });
    await new Promise<void>((resolve) => between.listen(0, '127.0.0.1', resolve));
    closers.push(() => between.close());
    a.network.dial('n2', `127.0.0.1:${(between.address() as { port: number }).port}`);
    await until(() => a.handler.links('dialed').length > 0, 'a link');
    a.network.applyTlsPolicy(policyOf(n1));
    await until(() => dials > 2, 'tries to replace it');
    cut();
    await until(() => a.handler.unreachable.length > 0, 'a failure to dial it again');
    a.network.stopDialing('n2');
    const before = dials;
    // A reference peer with the same redial interval.
    a.network.dial('n3', '127.0.0.1:1');
    await until(() => a.handler.unreachable.filter((peer) => peer === 'n3').length > 2, 'time for more');
    expect(dials).toBe(before);
  });
});

describe('a peer that is no longer trusted', () => {
  const page = { GET: () => ({ status: 200, contentType: 'text/plain', body: 'ok' }) };
  const denied = { denied: ['kvorum://shop/user/orders'] };

  test('is disconnected, even if it only made HTTP requests', async () => {
    const node = await startNode({ tls: policyOf(n1), routes: { '/livez': page } });
    const raw = await come(node, { ...client, ...orders, at: '/client' });
    const reader = connect({ port: node.port, rejectUnauthorized: false, ...orders });
    closers.push(() => reader.destroy());
    let [text, isClosed] = ['', false];
    reader.on('data', (data: Buffer) => (text += data.toString()));
    reader.on('error', () => undefined).on('close', () => (isClosed = true));
    reader.write('GET /livez HTTP/1.1\r\nhost: x\r\n\r\n');
    await until(() => text.endsWith('ok'), 'the page');
    node.network.applyTlsPolicy(policyOf(n1, denied));
    reader.write(upgradeRequest('/client'));
    await until(() => isClosed && raw.closed, 'the end of both');
    expect(text).not.toMatch('101');
    expect(node.handler.links('client')).toHaveLength(1);
  });

  test.each<[string, Partial<TestLeaf>, TlsPolicy]>([
    ['a name that is denied', orders, policyOf(n1, denied)],
    ['an authority that is gone', orders, policyOf(issued(caOf(), 'node/n1'))],
    ['no certificate where one is needed now', {}, policyOf(n1)],
  ])('gets no further response: %s', async (_name, leaf, policy) => {
    const node = await startNode({ tls: policyOf(n1, { clients: 'none' }) });
    const raw = await come(node, { ...client, ...leaf });
    expect(raw.text).toMatch(/^HTTP\/1.1 101 /);
    node.network.applyTlsPolicy(policy);
    // A ping, whose pong would echo the payload.
    raw.socket.write(Buffer.concat([Buffer.of(0x89, 0x86, 0, 0, 0, 0), Buffer.from('there?')]));
    await until(() => raw.closed || raw.text.includes('there?'), 'the end, or an answer');
    expect(raw.text).not.toContain('there?');
  });

  test('is sent nothing more by a node that dialed it', async () => {
    const [a, b] = [await startNode({ tls: policyOf(n1) }), await startNode({ tls: policyOf(n2) })];
    a.network.dial('n2', b.address);
    const link = await until(() => a.handler.links('dialed')[0], 'a link');
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    a.network.applyTlsPolicy(policyOf(n1, { denied: ['kvorum://shop/node/n2'] }));
    // The time that a replacement of the link is given.
    vi.runOnlyPendingTimers().useRealTimers();
    expect(a.network.send(link, Buffer.of(1))).toBe(false);
  });

  test('cannot finish a handshake that it started earlier', async () => {
    const [old, next] = [caOf(), caOf()];
    const own = issued(next, 'node/n1');
    const node = await startNode({ tls: policyOf({ ...own, ca: next.pem + old.pem }) });
    // A proxy holds back everything after the ClientHello.
    const held: Buffer[] = [];
    let release = (): void => undefined;
    const between = createPlainServer((near) => {
      const far = connectPlain(node.port, '127.0.0.1');
      for (const end of [near, far]) end.on('error', () => undefined);
      far.pipe(near);
      near.once('data', (data) => {
        far.write(data);
        near.on('data', (more) => held.push(more));
      });
      release = () => void far.write(Buffer.concat(held));
      closers.push(() => near.destroy());
    });
    await new Promise<void>((resolve) => between.listen(0, '127.0.0.1', resolve));
    closers.push(() => between.close());
    const { port } = between.address() as { port: number };
    const coming = come({ ...node, port }, { ...client, ...issued(old, 'user/thief') });
    await until(() => held.length > 0, 'the rest of the handshake');
    node.network.applyTlsPolicy(policyOf(own));
    release();
    expect((await coming).text).toMatch('its CA is not trusted any more');
    expect(node.handler.opened).toEqual([]);
  });

  test('is found by batched checks, however many connections there are', async () => {
    const node = await startNode({ tls: policyOf(n1) });
    const guests: Raw[] = [];
    for (let count = 0; count < 40; count++) guests.push(await come(node, { ...client, ...orders }));
    const links = node.handler.links('client');
    const linked = (): number => links.filter((link) => node.network.getIdentity(link) !== undefined).length;
    node.network.applyTlsPolicy(policyOf(n1, denied));
    await new Promise((resolve) => setImmediate(resolve));
    expect(linked()).toBeGreaterThan(0);
    await until(() => guests.every(({ closed }) => closed), 'the end of all');
    expect(linked()).toBe(0);
  });
});

test.each<[string, (port: number) => Socket]>([
  ['plaintext', (port) => connectPlain(port, '127.0.0.1').end(upgradeRequest('/client'))],
  ['no certificate', (port) => connect({ port, host: '127.0.0.1', rejectUnauthorized: false })],
  ['an old version of TLS', (port) => connect({ port, host: '127.0.0.1', maxVersion: 'TLSv1.1', ...oldTls })],
])('clients that are refused for %s are no reconnect storm', async (_name, dial) => {
  const onAbandoned = vi.spyOn(ReconnectStorm.prototype, 'onAbandoned');
  closers.push(() => onAbandoned.mockRestore());
  const onClosed = vi.spyOn(Admission.prototype, 'remove');
  closers.push(() => onClosed.mockRestore());
  const node = await startNode({ tls: policyOf(n1) });
  dial(node.port)
    .on('error', () => undefined)
    .resume();
  await until(() => onClosed.mock.calls.length > 0, 'the node to close the connection');
  expect(onAbandoned).not.toHaveBeenCalled();
});
