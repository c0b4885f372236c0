// Opens the client's TLS connections to nodes. A socket is handed out only after the node's identity is
// verified, so no request data can be sent before that. TLS sessions are never resumed, because node:tls
// skips name checks on resumption.

import type { X509Certificate } from 'node:crypto';
import { checkServerIdentity, connect, type TLSSocket } from 'node:tls';
import { KvorumError } from '../../base/errors.js';
import { lookupHost } from '../../base/host-lookup.js';
import { buildPeerChain, type PeerCertificates } from '../../certificates/chain.js';
import { parseIdentityUri, identityScheme } from '../../certificates/identity.js';
import { readPeerCertificates, readPeerLeaf } from '../../certificates/peer-certificates.js';
import { describeChainError, verifyCertificate, certificateRejection } from '../../certificates/verify.js';
import { parseSubjectNames } from '../../certificates/x509.js';
import type { CredentialSource, TlsCredentials } from './tls-credentials.js';

export interface DialTarget {
  readonly host: string;
  readonly port: number | string;
}

type SocketCallback = (error: Error | null, socket?: TLSSocket) => void;

const altNamesCharactersMax = 200;

/** One attempt to connect to a node. */
export class TlsDial {
  readonly #source: CredentialSource;
  readonly #keepsProcessAlive: boolean;
  #socket: TLSSocket | undefined;
  #usedCredentials: TlsCredentials | undefined;
  /** TCP is connected, so a later failure is a failed handshake or a rejection by the node. */
  #isConnected = false;
  #hasEnded = false;
  #isPeerKvorumNode = false;

  constructor(source: CredentialSource, keepsProcessAlive: boolean) {
    this.#source = source;
    this.#keepsProcessAlive = keepsProcessAlive;
  }

  /** Whether the verified certificate is a node's own, and not possibly that of a TLS-terminating proxy. */
  get isPeerKvorumNode(): boolean {
    return this.#isPeerKvorumNode;
  }

  /**
   * The `createConnection` hook for node:http. Calls `callback` once with the socket or an error, unless `end` is
   * called first.
   */
  open(target: DialTarget, callback: SocketCallback): void {
    void this.#source.current().then((credentials) => {
      if (!this.#hasEnded) this.#startHandshake(credentials, target, callback);
    });
  }

  /** Whether the TCP connection was established. */
  get isConnected(): boolean {
    return this.#isConnected;
  }

  /**
   * Ends the attempt. `isOpen`: the node had accepted the connection. Returns whether the next one may use
   * different credentials.
   */
  end(isOpen: boolean): boolean {
    this.#hasEnded = true;
    this.#socket?.destroy();
    if (isOpen) this.#source.onConnectionLost();
    if (isOpen || !this.#isConnected || this.#usedCredentials === undefined) return false;
    return this.#source.onHandshakeFailed(this.#usedCredentials);
  }

  #startHandshake(credentials: TlsCredentials, { host, port }: DialTarget, callback: SocketCallback): void {
    this.#usedCredentials = credentials;
    const expected = credentials.servername ?? host;
    let peerCertificate: X509Certificate | undefined;
    const settle: SocketCallback = (error, socket) => {
      if (this.#hasEnded) return;
      this.#hasEnded = true;
      callback(error, socket);
    };
    const socket: TLSSocket = connect({
      host,
      port: Number(port),
      lookup: lookupHost,
      secureContext: credentials.context,
      // SNI does not allow IP addresses.
      servername: isIpAddress(expected) ? '' : expected,
      ALPNProtocols: ['http/1.1'],
      rejectUnauthorized: true,
      checkServerIdentity: () => {
        const peer = readPeerCertificates(socket);
        peerCertificate = peer?.leaf;
        return verifyNodeIdentity(peer, credentials.clusterName, expected);
      },
    });
    this.#socket = socket;
    if (!this.#keepsProcessAlive) socket.unref();
    socket.once('connect', () => (this.#isConnected = true));
    // Read the certificate in the `secure` event, so that an error can describe it. Node emits that event
    // before it verifies the chain and destroys a rejected socket. Bun emits it afterwards.
    socket.prependListener('secure', () => (peerCertificate ??= readPeerLeaf(socket)));
    socket.once('secureConnect', () => {
      if (!socket.isSessionReused()) {
        this.#isPeerKvorumNode = peerCertificate !== undefined && findIdentityUri(peerCertificate) !== undefined;
        return settle(null, socket);
      }
      socket.destroy(
        new KvorumError('IDENTITY', 'the node resumed an earlier TLS session, so its identity was not verified'),
      );
    });
    socket.on('error', (error) => settle(handshakeError(error, peerCertificate, socket)));
  }
}

function isIpAddress(host: string): boolean {
  return /^[\d.]+$|:/.test(host);
}

function findIdentityUri(certificate: X509Certificate): string | undefined {
  return parseSubjectNames(certificate).uris.find((uri) => uri.toLowerCase().startsWith(identityScheme));
}

/**
 * Verifies the identity in a certificate whose chain is trusted. Returns an error if it is not an acceptable
 * node.
 */
function verifyNodeIdentity(
  peer: PeerCertificates | undefined,
  cluster: string | undefined,
  host: string,
): Error | undefined {
  if (peer === undefined) return certificateRejection(undefined, 'a node must present a certificate');
  const { leaf: peerCertificate } = peer;
  try {
    const uri = findIdentityUri(peerCertificate);
    if (uri !== undefined) {
      // A client whose certificate names no cluster accepts a node of any cluster, if the host name matches.
      const wanted = cluster ?? parseIdentityUri(uri)?.cluster ?? '';
      const rules = { cluster: wanted, identityByDnsName: new Map<string, string>(), denyList: new Set<string>() };
      const { kind } = verifyCertificate(peerCertificate, rules, buildPeerChain(peer, []));
      if (kind !== 'node')
        return certificateRejection(peerCertificate, 'it is a user certificate, not a node certificate');
    }
    // If both certificates name the cluster in a URI, that is proof enough. Otherwise check the host name:
    // nodes identify a certificate without a URI by `tls.names` in the cluster file, but clients do not have
    // that file.
    const isOfOwnCluster = cluster !== undefined && uri !== undefined;
    if (isOfOwnCluster || checkServerIdentity(host, peerCertificate.toLegacyObject()) === undefined) return undefined;
  } catch (error) {
    return error as Error;
  }
  const { subjectAltName = 'no host at all' } = peerCertificate;
  return certificateRejection(
    peerCertificate,
    `it is valid for ${subjectAltName.slice(0, altNamesCharactersMax)}, not for ${host}`,
  );
}

function handshakeError(error: Error, peerCertificate: X509Certificate | undefined, socket: TLSSocket): Error {
  // An error from `verifyNodeIdentity` already has a suitable message.
  if (KvorumError.is(error) || !socket.authorizationError) return error;
  // Node has no code for some of OpenSSL's errors, such as a violated name constraint.
  const { code = 'UNSPECIFIED', message } = error as NodeJS.ErrnoException;
  const fault = code === 'UNSPECIFIED' ? message : describeChainError(code);
  // Bun does not expose a certificate that it has rejected.
  if (peerCertificate === undefined)
    return new KvorumError('IDENTITY', `the node's certificate was rejected: ${fault}`);
  return certificateRejection(peerCertificate, fault);
}

/** Describes a TLS error; `undefined` for other errors. Alerts may arrive after the handshake. */
export function describeTlsError({ message }: Error): string | undefined {
  if (message.startsWith('Client network socket disconnected')) {
    return 'closed the connection during the TLS handshake: the node is too busy for new connections, is stopping, or runs without TLS';
  }
  const reason = /SSL routines:[^:]*:([^:]+)/.exec(message)?.[1];
  if (reason === undefined) return undefined;
  if (/wrong version number|packet length too long/.test(reason)) {
    return 'does not speak TLS: either the node runs without TLS (use ws://), or it is not a kvorum node';
  }
  return `${reason.includes('alert') ? 'refused the TLS handshake' : 'the TLS handshake failed'}: ${reason}`;
}
