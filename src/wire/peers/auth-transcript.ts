// Builds the transcript that two members authenticate in their handshake. It contains both hellos, both
// instance ids (the ids of their data directories) from the bootstrap record, and the side that gives the
// proof. A proof therefore cannot be reused for another direction, link, pair of nodes or claim.

import { packValue } from '../codec.js';
import type { WireValue } from '../values.js';
import type { PeerHello, PeerProof } from './frames.js';

/** Both hellos of a link, and the context that neither of them carries. */
export interface HandshakeContext {
  readonly clusterId: string;
  readonly dialer: PeerHello;
  readonly acceptor: PeerHello;
  /** The instance ids that the bootstrap record has for the two nodes. */
  readonly dialerInstanceId: string;
  readonly acceptorInstanceId: string;
}

/** The fields that a member asserts in its proof. */
export type PeerClaim = Omit<PeerProof, 'kind' | 'proof'>;

/**
 * Returns the bytes that `side` authenticates: the handshake, and that side's claim. The first proof has no
 * claim.
 */
export function authTranscript(
  side: 'dialer' | 'acceptor',
  handshake: HandshakeContext,
  claim: PeerClaim | undefined,
): Uint8Array {
  const { clusterId, dialer, acceptor, dialerInstanceId, acceptorInstanceId } = handshake;
  return packValue([
    'kvorum member',
    side,
    clusterId,
    [dialerInstanceId, ...helloFields(dialer)],
    [acceptorInstanceId, ...helloFields(acceptor)],
    claim && claimFields(claim),
  ]);
}

function claimFields(claim: PeerClaim): WireValue[] {
  const { incarnation, formatLevel, currentTerm, catchingUp } = claim;
  const { members, membersIndex, areMembersDecided } = claim;
  const always = [incarnation, formatLevel, currentTerm, catchingUp];
  return members === undefined ? always : [...always, members, membersIndex, areMembersDecided];
}

function helloFields({ protocolMin, protocolMax, formatLevelMax, nodeId, to, nonce }: PeerHello): WireValue[] {
  return [protocolMin, protocolMax, formatLevelMax, nodeId, to, nonce];
}
