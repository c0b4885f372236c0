// This node's identity on peer links, and the handshake frames and proofs built from it. A hello is sent
// before authentication, so it must contain only public information.

import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { BootstrapRecord } from '../../wire/commands/entry-codec.js';
import type { PeerHello, PeerProof } from '../../wire/peers/frames.js';
import { authTranscript, type HandshakeContext, type PeerClaim } from '../../wire/peers/auth-transcript.js';
import { localVersions } from '../../wire/versions.js';
import type { ClusterSecret } from './secret.js';

/** A node that has no cluster yet. */
export interface EmptyIdentity {
  readonly kind: 'empty';
  readonly nodeId: NodeId;
  readonly formatLevelMax: number;
  readonly instanceId: string;
  readonly memberIds: readonly NodeId[];
}

export interface MemberIdentity {
  readonly kind: 'member';
  readonly nodeId: NodeId;
  readonly formatLevelMax: number;
  readonly bootstrap: BootstrapRecord;
  readonly secret: ClusterSecret;
  readonly claim: PeerClaim;
}

export type LocalPeerIdentity = EmptyIdentity | MemberIdentity;

/**
 * An authenticated member and its claim: what it states about itself in the handshake, such as its term and
 * format level.
 */
export interface AuthenticatedPeer extends PeerClaim {
  readonly nodeId: NodeId;
  readonly formatLevelMax: number;
}

/** Builds the hello for node `to`. The nonce must be fresh. */
export function buildHello(own: LocalPeerIdentity, to: NodeId, nonce: Uint8Array): PeerHello {
  return {
    kind: 'hello',
    ...localVersions,
    formatLevelMax: own.formatLevelMax,
    nodeId: own.nodeId,
    to,
    nonce,
    instanceId: own.kind === 'empty' ? own.instanceId : undefined,
    memberIds: own.kind === 'empty' ? own.memberIds : [],
    proof: undefined,
    relays: true,
    exchangesConditions: true,
    acceptsSnapshotWindow: true,
    acceptsSnapshotProgress: true,
    acceptsConditionDetails: true,
    inspects: true,
    acceptsWriteLimits: true,
    listsWarnings: true,
  };
}

/** The handshake transcript of two members, which their proofs cover. */
export function buildHandshakeContext(
  { bootstrap }: MemberIdentity,
  dialer: PeerHello,
  acceptor: PeerHello,
): HandshakeContext {
  return {
    clusterId: bootstrap.clusterId,
    dialer,
    acceptor,
    dialerInstanceId: findInstanceId(bootstrap, dialer.nodeId),
    acceptorInstanceId: findInstanceId(bootstrap, acceptor.nodeId),
  };
}

/** The proof that an accepting member adds to its hello. */
export function buildAcceptorProof({ secret }: MemberIdentity, handshake: HandshakeContext): Uint8Array {
  return secret.computeProof(authTranscript('acceptor', handshake, undefined));
}

/** Throws `IDENTITY` unless the acceptor's hello proves that it is a member. */
export function checkAcceptorProof({ secret }: MemberIdentity, handshake: HandshakeContext): void {
  const { proof, nodeId } = handshake.acceptor;
  if (proof !== undefined && secret.verifyProof(proof, authTranscript('acceptor', handshake, undefined))) return;
  throw authenticationError(`the process at the address of node ${nodeId}`);
}

/** This node's claim, authenticated for one side of the handshake. */
export function buildProof(
  { secret, claim }: MemberIdentity,
  side: 'dialer' | 'acceptor',
  of: HandshakeContext,
): PeerProof {
  return { kind: 'proof', ...claim, proof: secret.computeProof(authTranscript(side, of, claim)) };
}

/** Throws `IDENTITY` unless a member made the claim for this link and this side. */
export function checkProof(
  { secret }: MemberIdentity,
  side: 'dialer' | 'acceptor',
  handshake: HandshakeContext,
  claim: PeerProof,
): void {
  if (secret.verifyProof(claim.proof, authTranscript(side, handshake, claim))) return;
  throw authenticationError(`the peer that claims to be node ${handshake[side].nodeId}`);
}

/** Combines a peer's hello and its authenticated claim. */
export function toAuthenticatedPeer({ nodeId, formatLevelMax }: PeerHello, claim: PeerProof): AuthenticatedPeer {
  const { incarnation, formatLevel, currentTerm, catchingUp } = claim;
  const { members, membersIndex, areMembersDecided } = claim;
  const always = { nodeId, formatLevelMax, incarnation, formatLevel, currentTerm, catchingUp };
  return members === undefined ? always : { ...always, members, membersIndex, areMembersDecided };
}

function authenticationError(who: string): KvorumError {
  return new KvorumError(
    'IDENTITY',
    `${who} failed to authenticate as a member of this cluster: check the addresses in the cluster files, and who can reach them`,
  );
}

function findInstanceId({ members }: BootstrapRecord, nodeId: NodeId): string {
  return members.find((member) => member.nodeId === nodeId)?.instanceId ?? '';
}
