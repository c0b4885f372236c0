// Nodes and clients whose certificates come from intermediate CAs, on real sockets.

import { get } from 'node:https';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { certificateFingerprint, computeKeyFingerprint } from '../../src/certificates/verify.js';
import { connect } from '../../src/client/index.js';
import type { TlsPolicy } from '../../src/transport/tls-policy.js';
import { expired } from '../certificates/helpers.js';
import * as pki from '../certificates/pki.js';
import { TinyServer } from '../client/tiny-server.js';
import { waitTimeoutMs, until } from '../waiting.js';
import { startNode, stopAll, upgradeRequest, type TestNode } from './harness.js';

afterEach(stopAll);

const { makeCa, makeNode, makeUser, pemOf } = pki;
const root = makeCa('root');
const services = makeCa('services', { by: root });
const n1 = makeNode('n1', root);
const orders = makeUser('orders', services);
const routes = { '/livez': { GET: () => ({ status: 200, contentType: 'text/plain', body: 'ok' }) } };

function policyOf(own: pki.Issued, trusted: readonly pki.Issued[], ...denied: string[]): TlsPolicy {
  return {
    credentials: pki.credentialsOf(pemOf(...trusted), own.pem, own.keyPem),
    rules: { cluster: 'shop', identityByDnsName: new Map(), denyList: new Set(denied) },
    clients: 'required',
  };
}

/** Presents exactly `sent`: without a `ca` option OpenSSL has nothing to add. */
function presenting({ port }: TestNode, sent: readonly pki.Issued[]): ConnectionOptions {
  return { host: '127.0.0.1', port, rejectUnauthorized: false, cert: pemOf(...sent), key: sent[0]?.keyPem };
}

function responseOf(node: TestNode, ...sent: pki.Issued[]): Promise<string> {
  return new Promise((resolve, reject) => {
    get({ ...presenting(node, sent), path: '/livez', agent: false }, (response) => {
      resolve(response.toArray().then((parts) => parts.join('')));
    }).on('error', reject);
  });
}

describe('a denied CA', () => {
  test.each([
    ['its certificate', certificateFingerprint(services.certificate), /^its CA \(CN=services\) is denied/],
    ['its key', computeKeyFingerprint(services.certificate.publicKey), /^the key of its CA \(CN=services\) is denied/],
  ])('stops a client whether or not it sends that CA: %s', async (_name, entry, cause) => {
    const node = await startNode({ tls: policyOf(n1, [root, services], entry), routes });
    const reissued = makeCa('services', { by: root, key: services.key });
    for (const others of [[], [services], [root], [root, services], [reissued]]) {
      expect(await responseOf(node, orders, ...others)).toMatch(cause);
    }
    expect(await responseOf(node, makeUser('stock', root))).toBe('ok');
  });

  test('may be a root that is never sent', async () => {
    const other = makeCa('other');
    const node = await startNode({
      tls: policyOf(n1, [root, other], certificateFingerprint(other.certificate)),
      routes,
    });
    expect(await responseOf(node, makeUser('stock', other))).toMatch('its CA (CN=other) is denied');
  });

  test('cannot hide behind a long list of certificates', async () => {
    const node = await startNode({ tls: policyOf(n1, [root], certificateFingerprint(services.certificate)), routes });
    const padding = (count: number): pki.Issued[] => Array.from({ length: count }, () => root);
    expect(await responseOf(node, orders, ...padding(15), services)).toMatch('is denied');
    expect(await responseOf(node, orders, ...padding(20), services)).toMatch('more than 16 CA certificates');
  });

  test('closes the open connections of its clients', async () => {
    const node = await startNode({ tls: policyOf(n1, [root, services]) });
    const socket = connectTls(presenting(node, [orders])).on('error', () => undefined);
    onTestFinished(() => void socket.destroy());
    socket.resume().write(upgradeRequest('/client'));
    await until(() => node.handler.links('client').length > 0, 'a link');
    node.network.applyTlsPolicy(policyOf(n1, [root, services], certificateFingerprint(services.certificate)));
    await until(() => socket.closed, 'the connection to close');
  });

  test('stops a node from linking to a peer below it', async () => {
    const other = makeCa('other');
    const issuing = makeCa('issuing', { by: other });
    const trusted = [root, other, issuing];
    const peer = await startNode({ tls: policyOf(makeNode('n2', issuing), trusted) });
    const node = await startNode({ tls: policyOf(n1, trusted, certificateFingerprint(other.certificate)) });
    node.network.dial('n2', peer.address);
    await until(() => node.handler.unreachable.length + node.handler.opened.length > 0, 'an attempt');
    expect(node.handler.opened).toEqual([]);
  });
});

test('a node accepts a chain in any order, and says when an intermediate is missing', async () => {
  const node = await startNode({ tls: policyOf(n1, [root]), routes });
  expect(await responseOf(node, orders, root, makeCa('unrelated'), services)).toBe('ok');
  expect(await responseOf(node, orders)).toMatch('an intermediate CA is missing from its chain');
});

test('a node accepts two intermediates in the wrong order, on every connection', async () => {
  const node = await startNode({ tls: policyOf(n1, [root]), routes });
  const team = makeCa('team', { by: services });
  const stock = makeUser('stock', team);
  for (let round = 0; round < 4; round++) expect(await responseOf(node, stock, services, team)).toBe('ok');
});

test('a denied cross-signed CA is noticed on every connection, and only while it is sent', async () => {
  const crossSigned = makeCa('services', { by: makeCa('other'), key: services.key });
  const denied = certificateFingerprint(crossSigned.certificate);
  const node = await startNode({ tls: policyOf(n1, [root], denied), routes });
  for (let round = 0; round < 3; round++) {
    expect(await responseOf(node, orders, services)).toBe('ok');
    expect(await responseOf(node, orders, services, crossSigned)).toMatch('its CA (CN=services) is denied');
  }
});

test('a node does not rely on the certificates that a client sent to another node of the process', async () => {
  const crossSign = (): pki.Issued => makeCa('services', { by: makeCa('other'), key: services.key });
  const [allowed, denied] = [crossSign(), crossSign()];
  const startDenying = (): Promise<TestNode> =>
    startNode({ tls: policyOf(n1, [root], certificateFingerprint(denied.certificate)), routes });
  const first = await startNode({ tls: policyOf(n1, [root]), routes });
  const [second, third] = [await startDenying(), await startDenying()];
  expect(await responseOf(first, orders, services, denied)).toBe('ok');
  expect(await responseOf(second, orders, services, allowed)).toBe('ok');
  expect(await responseOf(third, orders, services, denied)).toMatch('its CA (CN=services) is denied');
  expect(await responseOf(await startDenying(), orders, services, allowed)).toBe('ok');
});

test('nodes that trust only an intermediate link up, also after a reload', async () => {
  const start = (id: string): Promise<TestNode> =>
    startNode({ tls: policyOf(makeNode(id, services), [services]), routes });
  const [a, b] = [await start('n1'), await start('n2')];
  b.network.applyTlsPolicy(policyOf(makeNode('n2', services), [services]));
  a.network.dial('n2', b.address);
  await until(() => a.handler.links('dialed').length > 0, 'a link');
  expect(await responseOf(b, orders)).toBe('ok');
  expect(await responseOf(b, makeUser('stock', root), root)).toMatch('not trusted here');
});

test('an expired intermediate is no trust anchor, for a node or a client', async () => {
  const ended = makeCa('ended', { by: makeCa('other'), during: expired });
  const node = await startNode({ tls: policyOf(n1, [root, ended]), routes });
  expect(await responseOf(node, makeUser('stock', ended))).toMatch('the trusted CA that signed it has expired');
  const { pem: cert, keyPem: key } = makeNode('n2', ended);
  const server = await new TinyServer(0, { cert, key }).start();
  onTestFinished(() => server.stop());
  const options = { endpoints: [server.endpoint], tls: { ca: pemOf(root, ended) }, timeoutMs: waitTimeoutMs };
  await expect(connect(options)).rejects.toThrow('the certificate or its CA has expired');
});

describe('a client whose certificate has a URI', () => {
  const tls = { ca: services.pem, cert: orders.pem, key: orders.keyPem };

  test('verifies a node without one by its host name', async () => {
    const named = pki.certify('db1', { by: services, extensions: [pki.altNames(pki.dns('db1.example'))] });
    const server = await new TinyServer(0, { cert: named.pem, key: named.keyPem }).start();
    onTestFinished(() => server.stop());
    const options = { endpoints: [server.endpoint], timeoutMs: waitTimeoutMs };
    await expect(connect({ ...options, tls })).rejects.toThrow('it is valid for DNS:db1.example, not for 127.0.0.1');
    await using kv = await connect({ ...options, tls: { ...tls, servername: 'db1.example' } });
    await kv.put('k', 'v');
    expect(server.executed).toBeGreaterThan(0);
  });

  test('fails immediately if it lacks clientAuth', async () => {
    const { pem: cert, keyPem: key } = makeNode('n1', services, { extensions: [pki.usage('server')] });
    const connecting = connect({ endpoints: ['127.0.0.1:1'], lazy: true, tls: { ...tls, cert, key } });
    await expect(connecting).rejects.toThrow('tls.cert: the certificate lacks the extended key usage clientAuth');
  });
});
