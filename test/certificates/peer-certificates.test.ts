// Reading a peer's certificates on real sockets, on whichever version of Node runs the tests.

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer, TLSSocket } from 'node:tls';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import type { PeerCertificates } from '../../src/certificates/chain.js';
import {
  preserveClientCertificates,
  packPeerCertificates,
  readPeerCertificates,
  readPeerLeaf,
} from '../../src/certificates/peer-certificates.js';
import { validity } from './helpers.js';
import { makeCa, makeNode, pemOf, type Issued } from './pki.js';

afterEach(() => void vi.restoreAllMocks());

const root = makeCa('root');
const services = makeCa('services', { by: root });
const team = makeCa('team', { by: services });
const unrelated = makeCa('unrelated');

/** Opens a connection on which both sides send `sent`, and returns the sockets of the server and the client. */
async function handshake(sent: readonly Issued[], nodeVersion?: string): Promise<TLSSocket[]> {
  const options = { ca: root.pem, cert: pemOf(...sent), key: sent[0]?.keyPem };
  const server = createServer({ ...options, requestCert: true }).listen(0, '127.0.0.1');
  preserveClientCertificates(server, nodeVersion);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const client = connect({ ...options, host: '127.0.0.1', port });
  const [[accepted]] = await Promise.all([once(server, 'secureConnection'), once(client, 'secureConnect')]);
  server.close();
  const sockets = [accepted as TLSSocket, client];
  onTestFinished(() => sockets.forEach((socket) => socket.on('error', () => undefined).destroy()));
  return sockets;
}

function listOf(peer: PeerCertificates | undefined): string {
  return peer === undefined ? '' : [peer.leaf, ...peer.presentedCertificates].join('');
}

/** Whether Node removes the certificates that it lists from the socket, which is how it leaks them. */
async function isReadingLeaky(): Promise<boolean> {
  const [, client] = await handshake([makeNode('n0', services), services]);
  client?.getPeerX509Certificate();
  return client?.getPeerX509Certificate() === undefined;
}

test.each([undefined, '26.8.0'])('both sides get exactly what was sent, every time (version %s)', async (version) => {
  const sent = [makeNode('n1', team), services, unrelated, services, team];
  for (let round = 0; round < 4; round++) {
    for (const socket of await handshake(sent, version)) {
      expect(readPeerLeaf(socket)?.toString()).toBe(sent[0]?.pem);
      expect(listOf(readPeerCertificates(socket))).toBe(pemOf(...sent));
      expect(listOf(readPeerCertificates(socket))).toBe(pemOf(...sent));
      packPeerCertificates(socket);
      expect(readPeerLeaf(socket)?.toString()).toBe(sent[0]?.pem);
      expect(listOf(readPeerCertificates(socket))).toBe(pemOf(...sent));
    }
  }
});

test('a peer that connects again and again does not make Node leak each time', async () => {
  const isLeaky = await isReadingLeaky();
  const sent = [makeNode('n1', services), services];
  const sockets: TLSSocket[] = [];
  for (let round = 0; round < 10; round++) sockets.push(...(await handshake(sent)));
  const read = vi.spyOn(TLSSocket.prototype, 'getPeerX509Certificate');
  for (const socket of sockets) expect(listOf(readPeerCertificates(socket))).toBe(pemOf(...sent));
  // On each side, the handshakes may have two sizes. One more call detects the leak.
  expect(read.mock.calls.length).toBeLessThanOrEqual(isLeaky ? 5 : sockets.length + 1);
});

test.each([
  ['an hour, if it has a CA outside the path', [services, unrelated], Date.now() + 2 * 3_600_000],
  ['one of its CAs has expired', [services], validity.toMs + 1_000],
])('a list is read again after %s', async (_name, cas, laterMs) => {
  const sent = [makeNode('n1', services), ...cas];
  for (let round = 0; round < 4; round++) for (const socket of await handshake(sent)) readPeerCertificates(socket);
  const [, client] = (await handshake(sent)) as [TLSSocket, TLSSocket];
  const read = vi.spyOn(client, 'getPeerX509Certificate');
  readPeerCertificates(client, undefined, laterMs);
  expect(read).toHaveBeenCalled();
});
