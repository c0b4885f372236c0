// Reading a peer's certificates on real sockets.

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import type { PeerCertificates } from '../../src/certificates/chain.js';
import { packPeerCertificates, readPeerCertificates, readPeerLeaf } from '../../src/certificates/peer-certificates.js';
import { makeCa, makeNode, pemOf, type Issued } from './pki.js';

const root = makeCa('root');
const services = makeCa('services', { by: root });
const team = makeCa('team', { by: services });
const unrelated = makeCa('unrelated');

/** Opens a connection on which both sides send `sent`, and returns the sockets of the server and the client. */
async function handshake(sent: readonly Issued[]): Promise<TLSSocket[]> {
  const options = { ca: root.pem, cert: pemOf(...sent), key: sent[0]?.keyPem };
  const server = createServer({ ...options, requestCert: true }).listen(0, '127.0.0.1');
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

test('both sides get exactly what was sent, every time', async () => {
  const sent = [makeNode('n1', team), services, unrelated, services, team];
  for (let round = 0; round < 4; round++) {
    for (const socket of await handshake(sent)) {
      expect(readPeerLeaf(socket)?.toString()).toBe(sent[0]?.pem);
      expect(listOf(readPeerCertificates(socket))).toBe(pemOf(...sent));
      expect(listOf(readPeerCertificates(socket))).toBe(pemOf(...sent));
      packPeerCertificates(socket);
      expect(readPeerLeaf(socket)?.toString()).toBe(sent[0]?.pem);
      expect(listOf(readPeerCertificates(socket))).toBe(pemOf(...sent));
    }
  }
});

test('Node leaves the certificates on the socket when it lists them, so it frees them with the socket', async () => {
  for (const socket of await handshake([makeNode('n1', services), services])) {
    socket.getPeerX509Certificate();
    expect(socket.getPeerX509Certificate()?.issuerCertificate?.toString()).toBe(services.pem);
  }
});
