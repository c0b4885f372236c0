// TLS at a node's address and on the links that it dials: what this node shows, whom it lets in and to whom
// it speaks. Members are told from clients by the protocol that they ask for in the handshake (ALPN). Must
// let nobody in, and say nothing to anybody, whose certificate was not judged. So no session is ever resumed:
// that would skip the certificate.

import { constants, type X509Certificate } from 'node:crypto';
import type { ServerOptions } from 'node:https';
import { connect, createSecureContext, type SecureContext, type TLSSocket } from 'node:tls';
import type { Identity, NodeId } from '../base/env.js';
import { buildPeerChain, type Chain } from '../certificates/chain.js';
import type { Credentials } from '../certificates/credentials.js';
import { isNameOf, uriOf } from '../certificates/identity.js';
import { chainFaultOf, judge, refusalOf, type IdentityRules } from '../certificates/judge.js';
import type { PlaceKind } from './doors.js';

/** What a node shows others in handshakes, and whom it takes: replaced as a whole. */
export interface TlsPolicy {
  readonly credentials: Credentials;
  readonly rules: IdentityRules;
  /** `none`: clients may come without a certificate; one that is shown is judged all the same. */
  readonly clients: 'required' | 'none';
}

/** Who came, by the certificate that was shown in the handshake. */
export interface Proven {
  readonly as: PlaceKind;
  /** `undefined`: a client without a certificate. */
  readonly identity: Identity | undefined;
}

const protocols = { member: 'kvorum-raft', client: 'http/1.1' } as const satisfies Record<PlaceKind, string>;
const memberVersion = 'TLSv1.3';
const notTrusted = 'its authority is not trusted any more';

export class Security {
  private policy: TlsPolicy;
  private readonly certificates = new WeakMap<TLSSocket, X509Certificate>();
  /** To make one takes as long as a handshake, and a member that is down is dialed again and again. */
  private dialing: SecureContext | undefined;

  constructor(policy: TlsPolicy) {
    this.policy = policy;
  }

  /** Handshakes and links that come from now on are judged by this one. Returns whether it shows the same. */
  replace(policy: TlsPolicy): boolean {
    const isSame = policy.credentials === this.policy.credentials;
    this.policy = policy;
    this.dialing = undefined;
    return isSame;
  }

  serverOptions(handshakeTimeoutMs: number): ServerOptions {
    return {
      ...this.policy.credentials.forTls(),
      // Judged here, so that whoever is refused can be told why.
      requestCert: true,
      rejectUnauthorized: false,
      minVersion: 'TLSv1.2',
      ALPNProtocols: [protocols.member, protocols.client],
      // Who came is judged once: nobody may show another certificate later, or hold up answers meanwhile.
      secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION,
      handshakeTimeout: handshakeTimeoutMs,
    };
  }

  /** Throws `IDENTITY` or `DENIED`: nothing may be read of it. */
  judgeAccepted(socket: TLSSocket): Proven {
    const as = socket.alpnProtocol === protocols.member ? 'member' : 'client';
    const leaf = this.certificateOf(socket);
    if (socket.isSessionReused()) throw refusalOf(leaf, 'sessions are not resumed');
    if (leaf === undefined) {
      if (as === 'client' && this.policy.clients === 'none') return { as, identity: undefined };
      throw refusalOf(leaf, `a ${as === 'member' ? 'node' : 'client'} of this cluster shows one`);
    }
    const identity = this.judged(socket, leaf);
    if (as === 'member') checkMember(socket, leaf, identity);
    else if (identity.kind !== 'user') throw refusalOf(leaf, 'clients come with the certificate of a user');
    return { as, identity };
  }

  /** A connection to a member. Nothing is sent on it before the other side was judged. */
  connect(peerId: NodeId, host: string, port: number): TLSSocket {
    this.dialing ??= createSecureContext({ ...this.policy.credentials.forTls(), minVersion: memberVersion });
    const socket: TLSSocket = connect({
      host,
      port,
      secureContext: this.dialing,
      ALPNProtocols: [protocols.member],
      // Said, so that no variable of the environment says otherwise.
      rejectUnauthorized: true,
      // Its name is in its certificate; the address may be anything.
      servername: '',
      checkServerIdentity: () => {
        try {
          this.judgeDialed(socket, peerId);
          return undefined;
        } catch (error) {
          return error as Error;
        }
      },
    });
    return socket;
  }

  /** Throws `IDENTITY` or `DENIED` unless the node that is meant is at the other end. */
  judgeDialed(socket: TLSSocket, peerId: NodeId): Identity {
    const leaf = this.certificateOf(socket);
    if (leaf === undefined) throw refusalOf(leaf, `node ${peerId} must show one`);
    if (socket.isSessionReused()) throw refusalOf(leaf, 'sessions are not resumed');
    const identity = judge(leaf, this.policy.rules, this.validChainOf(leaf));
    checkMember(socket, leaf, identity);
    if (isNameOf(identity.name, peerId)) return identity;
    throw refusalOf(leaf, `it is that of ${uriOf(identity)}, and node ${peerId} is dialed`);
  }

  /**
   * Whether whoever is at the other end of an open connection would be let in again. Expiry is judged in
   * handshakes only: nobody is cut off for a date.
   */
  isStillTrusted(socket: TLSSocket): boolean {
    const { rules, clients } = this.policy;
    const leaf = this.certificateOf(socket);
    if (leaf === undefined) return clients === 'none';
    try {
      const chain = this.chainOf(leaf);
      judge(leaf, rules, chain);
      return chain.isTrusted;
    } catch {
      return false;
    }
  }

  /** Node 20 tells a client of the server's certificate once: each later call finds the next of the chain. */
  private certificateOf(socket: TLSSocket): X509Certificate | undefined {
    const certificate = this.certificates.get(socket) ?? socket.getPeerX509Certificate();
    if (certificate !== undefined) this.certificates.set(socket, certificate);
    return certificate;
  }

  private judged(socket: TLSSocket, leaf: X509Certificate): Identity {
    if (!socket.authorized) throw refusalOf(leaf, wordsOf(socket));
    return judge(leaf, this.policy.rules, this.validChainOf(leaf));
  }

  /** Throws `IDENTITY` unless the chain ends at a CA that is trusted and valid at this moment. */
  private validChainOf(leaf: X509Certificate): Chain {
    const chain = this.chainOf(leaf);
    // Its handshake may have begun when others were trusted.
    if (!chain.isTrusted) throw refusalOf(leaf, notTrusted);
    if (this.policy.credentials.hasValidAnchor(chain, Date.now())) return chain;
    throw refusalOf(leaf, 'the trusted CA above it has expired or is not valid yet');
  }

  /** Includes the CAs of the CA file: a peer must not escape the deny list by leaving one out. */
  private chainOf(leaf: X509Certificate): Chain {
    return buildPeerChain(leaf, this.policy.credentials.authorities);
  }
}

function checkMember(socket: TLSSocket, leaf: X509Certificate, { kind }: Identity): void {
  if (kind !== 'node') throw refusalOf(leaf, 'members show the certificate of a node');
  const version = socket.getProtocol();
  if (version !== memberVersion) throw refusalOf(leaf, `members speak ${memberVersion}, not ${version}`);
  if (socket.alpnProtocol === protocols.member) return;
  throw refusalOf(leaf, `members speak ${protocols.member}, not ${socket.alpnProtocol}`);
}

/** At a server the code itself stands where the type says an error. */
function wordsOf({ authorizationError: found }: TLSSocket): string {
  const code = found instanceof Error ? found.message : String(found);
  return chainFaultOf(code);
}
