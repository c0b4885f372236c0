// Reads the certificates that a peer sent in a TLS handshake. Neither of Node's methods can do that alone:
//
// - `getPeerX509Certificate` lists all of them. But on Node 20 to 24.16 it removes them from the socket and never
//   frees the CA certificates, which leaks about 4 KiB for each.
// - `getPeerCertificate(true)` does not leak. But it follows one path by names, so it omits cross-signed and
//   repeated CAs, may stop early in an unordered list, and adds CAs of the local trust store.
//
// Where the first method leaks, its result is therefore remembered, and used for later handshakes that have the same
// path and size. A peer that replaces certificates outside that path gains nothing: OpenSSL has verified the new
// list, and the other rules see a list that the same peer could have sent again.

import { createHash, X509Certificate } from 'node:crypto';
import type { DetailedPeerCertificate, Server, TLSSocket } from 'node:tls';
import { mebibyte } from '../base/settings.js';
import type { PeerCertificates } from './chain.js';
import { parseExpiryMs } from './x509.js';

interface RememberedList {
  /** The DER bytes of the CA certificates, in Latin-1. A parsed certificate takes ten times the memory. */
  readonly certificates: readonly string[];
  readonly untilMs: number;
  readonly bytes: number;
}

/** Enough for about 10,000 peers. */
const rememberedBytesMax = 8 * mebibyte;
const entryOverheadBytes = 256;
/** Smaller than any certificate, and large enough that the varying length of a signature seldom matters. */
const handshakeSizeStepBytes = 200;
/** A certificate outside the path can be replaced by one of the same size unnoticed, so such a list is read again. */
const uncertainListTtlMs = 3_600_000;

const certificatesBySocket = new WeakMap<TLSSocket, PeerCertificates>();
/** The DER bytes, in Latin-1, that replace an entry of `certificatesBySocket`. The leaf is first. */
const packedCertificatesBySocket = new WeakMap<TLSSocket, readonly string[]>();
/** The least recently used list is first. All scopes of the process share the limit, as they share the leak. */
const listsByHandshake = new Map<string, RememberedList>();
let rememberedBytes = 0;
let lastScope = 0;
/** Whether `getPeerX509Certificate` leaks. It is known after the first peer that has sent a CA certificate. */
let isReadingLeaky: boolean | undefined;

/** The peer's own certificate, which need not be trusted. */
export function readPeerLeaf(socket: TLSSocket): X509Certificate | undefined {
  const known = findKnown(socket);
  if (known !== undefined) return known.leaf;
  const raw = (socket.getPeerCertificate() as Partial<DetailedPeerCertificate> | null | undefined)?.raw;
  return raw === undefined ? undefined : new X509Certificate(raw);
}

/**
 * Returns a new scope for `readPeerCertificates`, which uses a remembered list only in the scope that has read it. Each
 * node needs its own, because the embedded nodes of one process can have different deny lists.
 */
export function createListScope(): number {
  return ++lastScope;
}

/**
 * Everything that the peer sent; `undefined` if it sent no certificate. A process that runs for long must call it
 * only after OpenSSL has accepted the chain, because each new chain may leak.
 */
export function readPeerCertificates(socket: TLSSocket, scope = 0, nowMs = Date.now()): PeerCertificates | undefined {
  const peer = findKnown(socket) ?? readOrRecall(socket, scope, nowMs);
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

/** Call it when the trusted CAs or the deny list change, because peers may have changed their lists for that. */
export function forgetPeerCertificates(): void {
  listsByHandshake.clear();
  rememberedBytes = 0;
}

/**
 * Reads each client's certificates before a server of Node 26.8 discards all but the first (nodejs/node#65579).
 * Only the `keylog` event provides the socket that early. Its key material is not used.
 */
export function preserveClientCertificates(server: Server, nodeVersion = process.versions.node): void {
  if (!/^26\.[89]\./.test(nodeVersion)) return;
  server.on('keylog', (_line, socket) => {
    if (socket.listenerCount('secure', preserveCertificates) === 0)
      socket.prependOnceListener('secure', preserveCertificates);
  });
}

function preserveCertificates(this: TLSSocket): void {
  const peer = readCompleteList(this);
  if (peer !== undefined) certificatesBySocket.set(this, peer);
}

function readOrRecall(socket: TLSSocket, scope: number, nowMs: number): PeerCertificates | undefined {
  const receivedBytes = isReadingLeaky === false ? undefined : countReceivedBytes(socket);
  if (receivedBytes === undefined) return readCompleteList(socket);
  const path = readPath(socket);
  const [leaf] = path;
  if (leaf === undefined) return undefined;
  const pathHash = createHash('sha256').update(Buffer.concat(path)).digest('base64');
  const handshake = `${scope} ${pathHash} ${Math.floor(receivedBytes / handshakeSizeStepBytes)}`;
  const known = listsByHandshake.get(handshake);
  if (known !== undefined && nowMs < known.untilMs) {
    remember(handshake, known);
    const presentedCertificates = known.certificates.map(unpackCertificate);
    return { leaf: new X509Certificate(leaf), presentedCertificates };
  }
  const peer = readCompleteList(socket);
  // Without CA certificates nothing has leaked.
  if (peer === undefined || peer.presentedCertificates.length === 0) return peer;
  isReadingLeaky ??= readCompleteList(socket)?.presentedCertificates.length !== peer.presentedCertificates.length;
  if (isReadingLeaky) remember(handshake, toRememberedList(peer, path, nowMs));
  return peer;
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

/** The DER bytes of the peer's certificate and of the issuers that Node finds for it. */
function readPath(socket: TLSSocket): Buffer[] {
  const path: Buffer[] = [];
  let next = socket.getPeerCertificate(true) as Partial<DetailedPeerCertificate> | null | undefined;
  // A root is its own issuer.
  for (; next?.raw !== undefined && !path.includes(next.raw); next = next.issuerCertificate) path.push(next.raw);
  return path;
}

/**
 * The encrypted bytes received so far, which `bytesRead` does not count. They may include the start of a request.
 * Every version of Node that leaks has this internal property. Other runtimes do not.
 */
function countReceivedBytes(socket: TLSSocket): number | undefined {
  return (socket as { _handle?: { _parent?: { bytesRead?: number } } | null })._handle?._parent?.bytesRead;
}

function toRememberedList(peer: PeerCertificates, path: readonly Buffer[], nowMs: number): RememberedList {
  const { presentedCertificates } = peer;
  const certificates = presentedCertificates.map(({ raw }) => raw.toString('latin1'));
  const isCertain = presentedCertificates.every(({ raw }) => path.some((one) => one.equals(raw)));
  // Once a certificate has expired, the peer could no longer send the same list.
  const expiriesMs = presentedCertificates.map(parseExpiryMs).filter((expiryMs) => expiryMs > nowMs);
  return {
    certificates,
    untilMs: Math.min(isCertain ? Infinity : nowMs + uncertainListTtlMs, ...expiriesMs),
    bytes: certificates.reduce((sum, { length }) => sum + length, entryOverheadBytes),
  };
}

function remember(handshake: string, list: RememberedList): void {
  rememberedBytes += list.bytes - (listsByHandshake.get(handshake)?.bytes ?? 0);
  listsByHandshake.delete(handshake);
  listsByHandshake.set(handshake, list);
  for (const [oldest, { bytes }] of listsByHandshake) {
    if (rememberedBytes <= rememberedBytesMax) break;
    listsByHandshake.delete(oldest);
    rememberedBytes -= bytes;
  }
}
