// Reads the certificates that a peer sent in a TLS handshake. Node's detailed certificate would follow one path by
// names, and so omit cross-signed and repeated CAs, which the deny list must see.

import { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import type { PeerCertificates } from './chain.js';

const certificatesBySocket = new WeakMap<TLSSocket, PeerCertificates>();
/** The DER bytes, in Latin-1, that replace an entry of `certificatesBySocket`. The leaf is first. */
const packedCertificatesBySocket = new WeakMap<TLSSocket, readonly string[]>();

/** The peer's own certificate, which need not be trusted. */
export function readPeerLeaf(socket: TLSSocket): X509Certificate | undefined {
  return findKnown(socket)?.leaf ?? socket.getPeerX509Certificate();
}

/** Everything that the peer sent, which need not be trusted; `undefined` if it sent no certificate. */
export function readPeerCertificates(socket: TLSSocket): PeerCertificates | undefined {
  const peer = findKnown(socket) ?? readCompleteList(socket);
  if (peer !== undefined) certificatesBySocket.set(socket, peer);
  return peer;
}

/**
 * Keeps only the bytes of the certificates that were read, until they are needed again. A parsed certificate is freed by the
 * garbage collector and not with its socket, so those of thousands of clients that had left would be freed in one long pause.
 */
export function packPeerCertificates(socket: TLSSocket): void {
  const peer = certificatesBySocket.get(socket);
  if (peer === undefined) return;
  const packed = [peer.leaf, ...peer.presentedCertificates].map(({ raw }) => raw.toString('latin1'));
  packedCertificatesBySocket.set(socket, packed);
  certificatesBySocket.delete(socket);
}

function findKnown(socket: TLSSocket): PeerCertificates | undefined {
  const parsed = certificatesBySocket.get(socket);
  if (parsed !== undefined) return parsed;
  const [leaf, ...presentedCertificates] = packedCertificatesBySocket.get(socket)?.map(unpackCertificate) ?? [];
  return leaf === undefined ? undefined : { leaf, presentedCertificates };
}

function unpackCertificate(text: string): X509Certificate {
  return new X509Certificate(Buffer.from(text, 'latin1'));
}

function readCompleteList(socket: TLSSocket): PeerCertificates | undefined {
  const leaf = socket.getPeerX509Certificate();
  if (leaf === undefined) return undefined;
  const chain = [leaf];
  for (let next = leaf.issuerCertificate; next !== undefined && !chain.includes(next); next = next.issuerCertificate) {
    chain.push(next);
  }
  return { leaf, presentedCertificates: chain.slice(1) };
}
