// This node's identity on peer links, and the handshake frames and proofs built from it. A hello is sent
// before authentication, so it must contain only public information.

import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { Formation } from '../../wire/commands/entry-codec.js';
import type { PeerHello, PeerProof } from '../../wire/peers/frames.js';
import { proofInput, type Greeting, type PeerClaim } from '../../wire/peers/proof-input.js';
import { ownVersions } from '../../wire/versions.js';
import type { ClusterSecret } from './secret.js';

/** A node that has no cluster yet. */
export interface UnformedSide {
  readonly kind: 'unformed';
  readonly nodeId: NodeId;
  readonly formatLevelMax: number;
  readonly instanceId: string;
  readonly memberIds: readonly NodeId[];
}

export interface MemberSide {
  readonly kind: 'member';
  readonly nodeId: NodeId;
  readonly formatLevelMax: number;
  readonly formation: Formation;
  readonly secret: ClusterSecret;
  readonly claim: PeerClaim;
}

export type OwnSide = UnformedSide | MemberSide;

/** An authenticated member and its claims about itself. */
export interface ProvedPeer extends PeerClaim {
  readonly nodeId: NodeId;
  readonly formatLevelMax: number;
}

/** Builds the hello for node `to`. The nonce must be fresh. */
export function helloOf(own: OwnSide, to: NodeId, nonce: Uint8Array): PeerHello {
  return {
    kind: 'hello',
    ...ownVersions,
    formatLevelMax: own.formatLevelMax,
    nodeId: own.nodeId,
    to,
    nonce,
    instanceId: own.kind === 'unformed' ? own.instanceId : undefined,
    memberIds: own.kind === 'unformed' ? own.memberIds : [],
    proof: undefined,
  };
}

/** The handshake transcript of two members, which their proofs cover. */
export function greetingOf({ formation }: MemberSide, dialer: PeerHello, acceptor: PeerHello): Greeting {
  return {
    clusterId: formation.clusterId,
    dialer,
    acceptor,
    dialerInstanceId: instanceIdOf(formation, dialer.nodeId),
    acceptorInstanceId: instanceIdOf(formation, acceptor.nodeId),
  };
}

/** The proof that an accepting member adds to its hello. */
export function firstProof({ secret }: MemberSide, greeting: Greeting): Uint8Array {
  return secret.prove(proofInput('acceptor', greeting, undefined));
}

/** Throws `IDENTITY` unless the acceptor's hello proves that it is a member. */
export function checkFirstProof({ secret }: MemberSide, greeting: Greeting): void {
  const { proof, nodeId } = greeting.acceptor;
  if (proof !== undefined && secret.isProof(proof, proofInput('acceptor', greeting, undefined))) return;
  throw unproven(`the process at the address of node ${nodeId}`);
}

/** This node's claim, authenticated for one side of the handshake. */
export function proofOf({ secret, claim }: MemberSide, side: 'dialer' | 'acceptor', of: Greeting): PeerProof {
  return { kind: 'proof', ...claim, proof: secret.prove(proofInput(side, of, claim)) };
}

/** Throws `IDENTITY` unless a member made the claim for this link and this side. */
export function checkProof(
  { secret }: MemberSide,
  side: 'dialer' | 'acceptor',
  greeting: Greeting,
  claim: PeerProof,
): void {
  if (secret.isProof(claim.proof, proofInput(side, greeting, claim))) return;
  throw unproven(`the peer that claims to be node ${greeting[side].nodeId}`);
}

/** Combines a peer's hello and its authenticated claim. */
export function provedPeer({ nodeId, formatLevelMax }: PeerHello, claim: PeerProof): ProvedPeer {
  const { incarnation, formatLevel, currentTerm, catchingUp } = claim;
  const { members, membersIndex, areMembersDecided } = claim;
  const always = { nodeId, formatLevelMax, incarnation, formatLevel, currentTerm, catchingUp };
  return members === undefined ? always : { ...always, members, membersIndex, areMembersDecided };
}

function unproven(who: string): KvorumError {
  return new KvorumError(
    'IDENTITY',
    `${who} failed to authenticate as a member of this cluster: check the addresses in the cluster files, and who can reach them`,
  );
}

function instanceIdOf({ members }: Formation, nodeId: NodeId): string {
  return members.find((member) => member.nodeId === nodeId)?.instanceId ?? '';
}
