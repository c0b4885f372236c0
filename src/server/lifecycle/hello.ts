// Builds this node's handshake messages for peers and clients.

import { encodeBootstrap } from '../../wire/commands/entry-codec.js';
import type { ServerHello } from '../../wire/clients/responses.js';
import type { PeerBootstrap } from '../../wire/peers/frames.js';
import type { PeerClaim } from '../../wire/peers/auth-transcript.js';
import { localVersions } from '../../wire/versions.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import type { Membership } from '../cluster/cluster-record.js';
import type { LocalIdentity } from '../cluster/identity.js';
import type { LocalPeerIdentity } from '../peers/local-identity.js';
import { findFormatLevel, type RunningState } from './state.js';

/** The handshake identity of a node that belongs to no cluster yet. */
export function buildEmptyIdentity({
  nodeId,
  instanceId,
  memberIds,
  formatLevelMax,
}: LocalIdentity): LocalPeerIdentity {
  return { kind: 'empty', nodeId, formatLevelMax, instanceId, memberIds };
}

export function buildMemberIdentity(
  { nodeId, incarnation, formatLevelMax }: LocalIdentity,
  { bootstrap, secret }: Membership,
  claim: Omit<PeerClaim, 'incarnation'>,
): LocalPeerIdentity {
  return {
    kind: 'member',
    nodeId,
    formatLevelMax,
    bootstrap,
    secret,
    claim: { incarnation, ...claim },
  };
}

/** The frame that gives an empty member its membership. `echoes` is described in `PeerBootstrap`. */
export function buildBootstrapFrame(
  { bootstrap, secret }: Membership,
  formatLevel: number,
  echoes: readonly Uint8Array[],
  claim: ClusterView['handshakeMembership'],
): PeerBootstrap {
  const bytes = encodeBootstrap(bootstrap);
  const members = claim && { members: claim.members, membersIndex: claim.membersIndex };
  return { kind: 'bootstrap', bootstrap: bytes, secret: secret.toWireBytes(), formatLevel, echoes, ...members };
}

/** `view` supplies the members' current addresses. */
export function buildServerHello(view: ClusterView, running: RunningState): ServerHello {
  const { localIdentity, bootstrap, replica, openedStore } = running;
  const { compactedRevision } = openedStore.stateMachine;
  const { earlierIds } = bootstrap;
  const { leaderId, currentTerm: term } = replica.raft;
  return {
    kind: 'hello',
    ...localVersions,
    formatLevelMax: localIdentity.formatLevelMax,
    formatLevel: findFormatLevel(running),
    clusterId: bootstrap.clusterId,
    ...(earlierIds === undefined ? {} : { earlierIds, compactedRevision }),
    nodeId: localIdentity.nodeId,
    members: view.servingMembers,
    leaderId,
    term,
    clusterTimeMs: replica.clusterTimeMs,
    relays: true,
    probesVoters: true,
    inspects: true,
    listsWarnings: true,
  };
}
