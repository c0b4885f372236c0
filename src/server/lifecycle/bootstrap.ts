// Bootstraps a cluster from empty nodes, exactly once. The node with the smallest id does it, and only while
// every member in the cluster file reports at its own address that it is empty too. The others wait for a
// bootstrapped node to send them the configuration. The initial format level is the highest that all members
// support. Until then a node has no log, term or vote.
//
// No shared secret exists yet, so trust rests on the addresses in the cluster file. A node counts as empty
// only if it responds at its address. The bootstrap configuration and the cluster secret are sent only to
// that address, and accepted only from a peer that echoes a nonce sent to its own address
// (server/peers/peers.ts).

import { assert } from '../../base/assert.js';
import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { formatLevels, initialAccessLevel } from '../../kv/format-level.js';
import { decodeBootstrap } from '../../wire/commands/entry-codec.js';
import { decodeMembers } from '../../wire/commands/members.js';
import type { PeerBootstrap, PeerHello } from '../../wire/peers/frames.js';
import { ClusterSecret } from '../peers/secret.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import type { Membership } from '../cluster/cluster-record.js';
import { checkBootstrap, type LocalIdentity } from '../cluster/identity.js';

export interface BootstrapperOptions {
  readonly localIdentity: LocalIdentity;
  readonly view: ClusterView;
  /** The result of `encodeInitialAccess`, if the cluster must start closed. */
  readonly initialAccess?: string | undefined;
  newClusterId(): string;
  newSecret(): ClusterSecret;
}

/** `join`: persist this membership. `stop`: stop the node with this error. `wait`: nothing to do yet. */
export type BootstrapStep =
  | { readonly kind: 'join'; readonly membership: Membership }
  | { readonly kind: 'stop'; readonly error: KvorumError }
  | { readonly kind: 'wait' };

interface EmptyPeer {
  readonly instanceId: string;
  readonly formatLevelMax: number;
}

export class Bootstrapper {
  private readonly options: BootstrapperOptions;
  private readonly emptyPeers = new Map<NodeId, EmptyPeer>();

  constructor(options: BootstrapperOptions) {
    this.options = options;
  }

  /** Members that have not responded yet. */
  get missingMembers(): NodeId[] {
    const { localIdentity } = this.options;
    return localIdentity.memberIds.filter((nodeId) => nodeId !== localIdentity.nodeId && !this.emptyPeers.has(nodeId));
  }

  /** The first step, before any peer has responded. A single-node cluster bootstraps immediately. */
  begin(): BootstrapStep {
    return this.bootstrapIfComplete();
  }

  /** The peer reported at its address that it is empty. */
  onEmptyPeer({ nodeId, instanceId, formatLevelMax }: PeerHello): BootstrapStep {
    if (instanceId === undefined) return { kind: 'wait' };
    this.emptyPeers.set(nodeId, { instanceId, formatLevelMax });
    return this.bootstrapIfComplete();
  }

  /** The peer disconnected. It may return wiped, or as a member of a cluster. */
  onPeerDisconnected(peer: NodeId): void {
    this.emptyPeers.delete(peer);
  }

  /**
   * A member sent this node its membership. Throws if the frame cannot be decoded, which counts as an error
   * of the link.
   */
  receiveMembership(nodeId: NodeId, frame: PeerBootstrap): BootstrapStep {
    const { localIdentity } = this.options;
    const bootstrap = decodeBootstrap(frame.bootstrap);
    const { formatLevel, members: payload, membersIndex: index = 0 } = frame;
    const members = payload && { index, payload: new Uint8Array(payload) };
    const known = payload === undefined ? bootstrap : decodeMembers(payload);
    const error = checkBootstrap(localIdentity, known, {
      nodeId,
      formatLevel: Math.max(formatLevel, bootstrap.formatLevel),
    });
    if (error !== undefined) return { kind: 'stop', error };
    const isFoundedOpen = payload === undefined && bootstrap.initialAccess === undefined;
    if (isFoundedOpen && this.options.initialAccess !== undefined) {
      const message = `node ${localIdentity.memberIds[0]} has founded the cluster without access control, but this node has --initial-access: empty the data directories, and give every node the same file`;
      return { kind: 'stop', error: new KvorumError('CONFIG', message) };
    }
    const membership = { bootstrap, secret: new ClusterSecret(frame.secret) };
    return {
      kind: 'join',
      membership: members === undefined ? membership : { ...membership, memberId: localIdentity.nodeId, members },
    };
  }

  private bootstrapIfComplete(): BootstrapStep {
    const { localIdentity, view } = this.options;
    if (localIdentity.nodeId !== localIdentity.memberIds[0] || this.missingMembers.length > 0) return { kind: 'wait' };
    const members = localIdentity.memberIds.map((nodeId) => ({
      nodeId,
      instanceId:
        nodeId === localIdentity.nodeId ? localIdentity.instanceId : (this.emptyPeers.get(nodeId)?.instanceId ?? ''),
      address: view.addressOf(nodeId) ?? '',
    }));
    const onEmptyPeer = [...this.emptyPeers.values()].map((peer) => peer.formatLevelMax);
    const formatLevel = Math.min(localIdentity.formatLevelMax, ...onEmptyPeer);
    assert(formatLevel >= formatLevels.min, `cannot bootstrap at format level ${formatLevel}`);
    const { initialAccess } = this.options;
    if (initialAccess !== undefined && formatLevel < initialAccessLevel) {
      const message = `--initial-access needs format level ${initialAccessLevel}, but a member supports only ${formatLevel}: run the same version on all members`;
      return { kind: 'stop', error: new KvorumError('CONFIG', message) };
    }
    const closed = initialAccess === undefined ? {} : { initialAccess };
    const bootstrap = { clusterId: this.options.newClusterId(), members, formatLevel, ...closed };
    return { kind: 'join', membership: { bootstrap, secret: this.options.newSecret() } };
  }
}
