// What `Peers` needs from its node: the local identity, checks on other nodes, and handlers for incoming
// frames.

import type { Clock, Entropy, Network, NodeId, EventReporter, Timers } from '../../base/env.js';
import type { Message } from '../../raft/messages.js';
import type { Term } from '../../raft/types.js';
import type {
  ConditionFrame,
  EtcdEndpoint,
  PeerBootstrap,
  PeerHello,
  PeerRejection,
  PriorityFrame,
  SpaceReport,
  StateHashFrame,
  StoreProbeFrame,
  OutageFrame,
  WriteLimitFrame,
} from '../../wire/peers/frames.js';
import type { RelayFrame } from '../../wire/peers/relay-frames.js';
import type { SnapshotFrame } from '../../wire/snapshots/frames.js';
import type { NodeEvent } from '../events.js';
import type { LocalPeerIdentity, AuthenticatedPeer } from './local-identity.js';

export interface PeersOptions {
  readonly network: Network;
  readonly report: EventReporter<NodeEvent>;
  /** What this node announces on each new link, if it has an etcd API to announce. */
  readonly etcdEndpoint?: EtcdEndpoint | undefined;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly entropy: Entropy;
  /**
   * The cluster name that peer certificates must carry, along with the peer's id. `undefined` if peers use no
   * certificates.
   */
  readonly certificateClusterName: string | undefined;
  /** This node's current identity. When it changes, call `reconnectAll` so that no older link survives. */
  localIdentity(): LocalPeerIdentity;
  /**
   * Validates an unauthenticated hello. A rejection closes the link, and its message is sent to the other
   * side.
   */
  checkHello(hello: PeerHello): PeerRejection | undefined;
  /** Validates an authenticated member, in the same way as `checkHello`. */
  checkPeer(peer: AuthenticatedPeer): PeerRejection | undefined;
  /** A member has just authenticated. `hasLost` means that it retracts its earlier acknowledgements. */
  onAuthenticated(peer: AuthenticatedPeer, hasLost: boolean): void;
  /** The node at the peer's address has no cluster yet, like this one. Holds until `onEmptyPeerDisconnected`. */
  onEmptyPeer(hello: PeerHello): void;
  onEmptyPeerDisconnected(peer: NodeId): void;
  /** The node at a peer's address rejected this node, which has no cluster yet. */
  onRejected(rejection: PeerRejection): void;
  /** A member that does not dial this node has rejected it, because it knows another process with this node's id. */
  onRejectedAsDuplicate(peer: NodeId): void;
  /** An authenticated member reports that this node was removed. */
  onRemovedFromCluster(): void;
  /**
   * The node at the peer's address sent its cluster's bootstrap record to this node, which has no cluster
   * yet.
   */
  onBootstrapFrame(peer: NodeId, frame: PeerBootstrap): void;
  /** The frame that makes the node with this instance id a member, or `undefined` if it is not one yet. */
  bootstrapFrameFor(peer: NodeId, instanceId: string, echoes: readonly Uint8Array[]): PeerBootstrap | undefined;
  /** Messages can be sent to the peer: both nodes are members of the same bootstrapped cluster. */
  onPeerUp(peer: NodeId): void;
  onPeerDown(peer: NodeId): void;
  /** The peer has a link to this node, but has been unreachable at its own address for a while. */
  onPeerUnreachable(peer: NodeId): void;
  currentTerm(): Term;
  onRaftMessage(message: Message): void;
  /** Handles a snapshot frame from an authenticated member. An exception closes the link. */
  onSnapshotFrame(peer: NodeId, frame: SnapshotFrame): void;
  onStateHash(peer: NodeId, frame: StateHashFrame): void;
  onCondition(peer: NodeId, frame: ConditionFrame): void;
  onStoreProbe(peer: NodeId, frame: StoreProbeFrame): void;
  onPriority(peer: NodeId, frame: PriorityFrame): void;
  onSpaceReport(peer: NodeId, report: SpaceReport): void;
  onWriteLimit(peer: NodeId, frame: WriteLimitFrame): void;
  onOutage(peer: NodeId, frame: OutageFrame): void;
  /** Handles a relay frame from an authenticated member. An exception closes the link. */
  onRelayFrame(peer: NodeId, frame: RelayFrame): void;
  /** An authenticated link to or from the peer has closed, so frames may have been lost. */
  onLinkLost(peer: NodeId): void;
  /** Requests a call to `flush` at the end of this tick. */
  scheduleFlush(): void;
}
