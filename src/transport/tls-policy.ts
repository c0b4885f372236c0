// The node's TLS policy for inbound and outbound connections: the certificate it presents and the peers it
// accepts. ALPN distinguishes members from clients. No data may be exchanged before the certificate is
// verified, so sessions are never resumed: resumption skips the certificate.

import { constants, type X509Certificate } from 'node:crypto';
import type { ServerOptions } from 'node:https';
import type { Socket } from 'node:net';
import { connect, createSecureContext, type SecureContext, type TLSSocket } from 'node:tls';
import { assertDefined } from '../base/assert.js';
import type { Identity, NodeId } from '../base/env.js';
import { lookupHost } from '../base/host-lookup.js';
import { buildPeerChain, type CertificateChain } from '../certificates/chain.js';
import type { Credentials } from '../certificates/credentials.js';
import { matchesMemberId, identityUri } from '../certificates/identity.js';
import { readPeerCertificates, readPeerLeaf } from '../certificates/peer-certificates.js';
import {
  describeChainError,
  verifyCertificate,
  certificateRejection,
  type IdentityRules,
} from '../certificates/verify.js';
import type { SlotKind } from './admission.js';

/** The node's credentials and its rules for accepting peers. Always replaced as a whole. */
export interface TlsPolicy {
  readonly credentials: Credentials;
  readonly rules: IdentityRules;
  /** `none` makes client certificates optional. One that is presented is still verified. */
  readonly clients: 'required' | 'none';
}

/** Called for each client whose certificate is accepted. Returns the function to call when its connection has closed. */
export type ClientCertificateTracker = (user: string, certificate: X509Certificate) => () => void;

/** The role and identity that a TLS handshake established. */
export interface VerifiedPeer {
  readonly kind: SlotKind;
  /** `undefined` for a client without a certificate. */
  readonly identity: Identity | undefined;
}

export const alpnProtocols = { member: 'kvorum-raft', client: 'http/1.1' } as const satisfies Record<SlotKind, string>;
const memberTlsVersion = 'TLSv1.3';
const untrustedCaMessage = 'its CA is not trusted any more';

export class TlsAuthenticator {
  private policy: TlsPolicy;
  private readonly trackClient: ClientCertificateTracker | undefined;
  /**
   * The TLS context for outbound connections. It is cached, because creating one costs as much as a handshake
   * and a member that is down is redialed often.
   */
  private outboundContext: SecureContext | undefined;

  constructor(policy: TlsPolicy, trackClient?: ClientCertificateTracker) {
    this.policy = policy;
    this.trackClient = trackClient;
  }

  /** Applies the policy to future handshakes and links. Returns whether the credentials are unchanged. */
  replacePolicy(policy: TlsPolicy): boolean {
    const isSame = policy.credentials === this.policy.credentials;
    this.policy = policy;
    this.outboundContext = undefined;
    return isSame;
  }

  serverOptions(): ServerOptions {
    return {
      ...this.policy.credentials.toTlsMaterial(),
      // `verifyInbound` verifies the certificate instead, so that a rejected client can be given the reason.
      requestCert: true,
      rejectUnauthorized: false,
      minVersion: 'TLSv1.2',
      // `h2` is for gRPC. It comes last, so that a client that offers both protocols gets HTTP/1.1.
      ALPNProtocols: [alpnProtocols.member, alpnProtocols.client, 'h2'],
      // A connection is verified only once. Renegotiation could swap the certificate or stall responses.
      secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION,
    };
  }

  /**
   * Verifies an inbound connection. Throws `IDENTITY` or `DENIED`, in which case nothing may be read from it.
   */
  verifyInbound(socket: TLSSocket): VerifiedPeer {
    const kind = socket.alpnProtocol === alpnProtocols.member ? 'member' : 'client';
    const leaf = socket.authorized ? readPeerCertificates(socket)?.leaf : readPeerLeaf(socket);
    if (socket.isSessionReused()) throw certificateRejection(leaf, 'TLS session resumption is not allowed');
    if (leaf === undefined) {
      if (kind === 'client' && this.policy.clients === 'none') return { kind, identity: undefined };
      throw certificateRejection(
        leaf,
        `a ${kind === 'member' ? 'node' : 'client'} of this cluster must present a certificate`,
      );
    }
    const identity = this.verifyClientCertificate(socket, leaf);
    if (kind === 'member') checkMember(socket, leaf, identity);
    else if (identity.kind !== 'user') throw certificateRejection(leaf, 'clients must present a user certificate');
    else if (this.trackClient !== undefined) socket.once('close', this.trackClient(identity.name, leaf));
    return { kind, identity };
  }

  /** Connects to the member `peerId`, or else to any node. Nothing is sent before its certificate is verified. */
  connect(peerId: NodeId | undefined, host: string, port: number, tcpSocket?: Socket): TLSSocket {
    this.outboundContext ??= createSecureContext({
      ...this.policy.credentials.toTlsMaterial(),
      minVersion: memberTlsVersion,
    });
    const socket: TLSSocket = connect({
      host,
      port,
      socket: tcpSocket,
      lookup: lookupHost,
      secureContext: this.outboundContext,
      ALPNProtocols: [alpnProtocols.member],
      // Set explicitly, so that no environment variable can turn it off.
      rejectUnauthorized: true,
      // The peer is identified by its certificate, not by its host name.
      servername: '',
      checkServerIdentity: () => {
        try {
          this.verifyOutbound(socket, peerId);
          return undefined;
        } catch (error) {
          return error as Error;
        }
      },
    });
    return socket;
  }

  /**
   * Verifies an outbound connection. Throws `IDENTITY` or `DENIED` unless the remote side is the node
   * `peerId`, or any node if that is `undefined`.
   */
  verifyOutbound(socket: TLSSocket, peerId: NodeId | undefined): Identity {
    const leaf = readPeerCertificates(socket)?.leaf;
    if (leaf === undefined)
      throw certificateRejection(leaf, `node ${peerId ?? 'at this address'} must present a certificate`);
    if (socket.isSessionReused()) throw certificateRejection(leaf, 'TLS session resumption is not allowed');
    const identity = verifyCertificate(leaf, this.policy.rules, this.verifyChain(socket));
    checkMember(socket, leaf, identity);
    if (peerId === undefined) return identity;
    if (matchesMemberId(identity.name, peerId)) return identity;
    throw certificateRejection(leaf, `it identifies ${identityUri(identity)}, but node ${peerId} was dialed`);
  }

  /**
   * Whether the current policy still accepts an open connection. Expiry is checked only in handshakes and
   * never closes a connection.
   */
  isStillTrusted(socket: TLSSocket): boolean {
    const { rules, clients } = this.policy;
    const leaf = readPeerCertificates(socket)?.leaf;
    if (leaf === undefined) return clients === 'none';
    try {
      const chain = this.buildChainOf(socket);
      verifyCertificate(leaf, rules, chain);
      return chain.isTrusted;
    } catch {
      return false;
    }
  }

  private verifyClientCertificate(socket: TLSSocket, leaf: X509Certificate): Identity {
    if (!socket.authorized) throw certificateRejection(leaf, describeVerifyError(socket, leaf));
    return verifyCertificate(leaf, this.policy.rules, this.verifyChain(socket));
  }

  /** Throws `IDENTITY` unless the chain ends at a CA that is trusted and valid at this moment. */
  private verifyChain(socket: TLSSocket): CertificateChain {
    const chain = this.buildChainOf(socket);
    const { leaf } = chain;
    // The trusted CAs may have changed since the handshake started.
    if (!chain.isTrusted) throw certificateRejection(leaf, untrustedCaMessage);
    if (this.policy.credentials.hasValidAnchor(chain, Date.now())) return chain;
    throw certificateRejection(leaf, 'the trusted CA that signed it has expired or is not valid yet');
  }

  /**
   * Builds the peer's certificate chain, using the CAs of the local CA file too. Otherwise a peer could
   * escape the deny list by omitting a denied CA from the chain that it presents.
   */
  private buildChainOf(socket: TLSSocket): CertificateChain {
    return buildPeerChain(assertDefined(readPeerCertificates(socket), 'the certificates'), this.policy.credentials.cas);
  }
}

function checkMember(socket: TLSSocket, leaf: X509Certificate, { kind }: Identity): void {
  if (kind !== 'node') throw certificateRejection(leaf, 'members must present a node certificate');
  const version = socket.getProtocol();
  if (version !== memberTlsVersion)
    throw certificateRejection(leaf, `members must use ${memberTlsVersion}, not ${version}`);
  if (socket.alpnProtocol === alpnProtocols.member) return;
  throw certificateRejection(leaf, `members must use ${alpnProtocols.member}, not ${socket.alpnProtocol}`);
}

/**
 * Describes the verification error. On a server, `authorizationError` is a code string despite its declared
 * type.
 */
function describeVerifyError({ authorizationError: found }: TLSSocket, leaf: X509Certificate): string {
  const code = found instanceof Error ? found.message : String(found);
  return describeChainError(code, leaf);
}
