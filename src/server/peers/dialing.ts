// Keeps the set of dialed peers in line with the cluster view. A removed member is dialed for a while longer,
// so that it learns of its removal and responses in flight can arrive.

import type { Millis, Network, NodeId, Timers } from '../../base/env.js';
import type { Member } from '../../wire/clients/responses.js';

/**
 * How long a removed member is still dialed. A leader keeps sending to a removed member for the same time
 * (raft/membership.ts).
 */
const removalGraceMs: Millis = 10_000;

/** The members to dial, with their current addresses. */
interface DialTargets {
  readonly dialedMembers: readonly Member[];
  /** False for a member that may belong to the original of which this node is a copy. */
  mayDial(nodeId: NodeId): boolean;
}

/**
 * When an address changes, the network closes the old link without a callback, so `Peers` must be notified
 * directly.
 */
interface DialedPeers {
  closeOutboundLink(nodeId: NodeId): void;
  removePeer(nodeId: NodeId): void;
}

export class PeerDialer {
  private readonly network: Pick<Network, 'dial' | 'stopDialing'>;
  private readonly timers: Timers;
  private readonly view: DialTargets;
  private readonly peers: DialedPeers;
  private readonly dialedAddressByPeer = new Map<NodeId, string>();
  private readonly removedPeers = new Set<NodeId>();
  private readonly proxyByPeer: ReadonlyMap<NodeId, string> | undefined;
  private isStopped = false;

  /** A peer in `proxyByPeer` is dialed at that address, which neither the log nor any client learns. */
  constructor(
    network: Pick<Network, 'dial' | 'stopDialing'>,
    timers: Timers,
    view: DialTargets,
    peers: DialedPeers,
    proxyByPeer?: ReadonlyMap<NodeId, string>,
  ) {
    this.proxyByPeer = proxyByPeer;
    this.network = network;
    this.timers = timers;
    this.view = view;
    this.peers = peers;
  }

  /** Call after members were added, removed or moved. */
  updateDialedPeers(): void {
    if (this.isStopped) return;
    const { network, timers, view } = this;
    const others = new Map(view.dialedMembers.map(({ nodeId, address }) => [nodeId, address]));
    for (const [nodeId, address] of others) {
      if (this.dialedAddressByPeer.get(nodeId) === address) continue;
      if (this.dialedAddressByPeer.has(nodeId)) this.peers.closeOutboundLink(nodeId);
      this.dialedAddressByPeer.set(nodeId, address);
      network.dial(nodeId, this.proxyByPeer?.get(nodeId) ?? address);
    }
    for (const nodeId of this.dialedAddressByPeer.keys()) {
      if (others.has(nodeId) || this.removedPeers.has(nodeId)) continue;
      if (!view.mayDial(nodeId)) {
        this.stopDialing(nodeId);
        continue;
      }
      this.removedPeers.add(nodeId);
      timers.set(removalGraceMs, () => this.stopDialing(nodeId));
    }
  }

  end(): void {
    this.isStopped = true;
    for (const nodeId of this.dialedAddressByPeer.keys()) this.network.stopDialing(nodeId);
  }

  private stopDialing(nodeId: NodeId): void {
    this.removedPeers.delete(nodeId);
    if (this.isStopped || this.view.dialedMembers.some((member) => member.nodeId === nodeId)) return;
    this.dialedAddressByPeer.delete(nodeId);
    this.peers.removePeer(nodeId);
    this.network.stopDialing(nodeId);
  }
}
