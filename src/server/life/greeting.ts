// Builds this node's handshake messages for peers and clients.

import { encodeFormation } from '../../wire/commands/entry-codec.js';
import type { ServerHello } from '../../wire/clients/answers.js';
import type { PeerFormation } from '../../wire/peers/frames.js';
import type { PeerClaim } from '../../wire/peers/proof-input.js';
import { ownVersions } from '../../wire/versions.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import type { Membership } from '../cluster/formation-record.js';
import type { OwnIdentity } from '../cluster/identity.js';
import type { OwnSide } from '../peers/own-side.js';
import { formatLevelOf, type Running } from './standing.js';

/** The handshake identity of a node that belongs to no cluster yet. */
export function unformedSide({ nodeId, instanceId, memberIds, formatLevelMax }: OwnIdentity): OwnSide {
  return { kind: 'unformed', nodeId, formatLevelMax, instanceId, memberIds };
}

export function memberSide(
  { nodeId, incarnation, formatLevelMax }: OwnIdentity,
  { formation, secret }: Membership,
  claim: Omit<PeerClaim, 'incarnation'>,
): OwnSide {
  return { kind: 'member', nodeId, formatLevelMax, formation, secret, claim: { incarnation, ...claim } };
}

/** The frame that gives an empty member its membership. `echoes` is described in `PeerFormation`. */
export function formationFrame(
  { formation, secret }: Membership,
  formatLevel: number,
  echoes: readonly Uint8Array[],
  claim: ClusterView['claim'],
): PeerFormation {
  const bytes = encodeFormation(formation);
  const members = claim && { members: claim.members, membersIndex: claim.membersIndex };
  return { kind: 'formation', formation: bytes, secret: secret.forMember(), formatLevel, echoes, ...members };
}

/** `view` supplies the members' current addresses. */
export function serverHelloOf(view: ClusterView, running: Running): ServerHello {
  const { own, formation, replica, opened } = running;
  const { compactedRevision } = opened.stateMachine;
  const { earlierIds } = formation;
  const { leaderId, currentTerm: term } = replica.raft;
  return {
    kind: 'hello',
    ...ownVersions,
    formatLevelMax: own.formatLevelMax,
    formatLevel: formatLevelOf(running),
    clusterId: formation.clusterId,
    ...(earlierIds === undefined ? {} : { earlierIds, compactedRevision }),
    nodeId: own.nodeId,
    members: view.serving,
    leaderId,
    term,
    clusterTimeMs: replica.clusterTimeMs,
  };
}
