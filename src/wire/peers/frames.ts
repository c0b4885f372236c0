// Declares the frames between nodes. Raft messages are in `raft-frames.ts`, and snapshot frames in
// `snapshots/frames.ts`.

import { termMax } from '../../base/term-limit.js';
import { formatLevels } from '../../kv/format-level.js';
import type { Message } from '../../raft/messages.js';
import {
  arrayField,
  ascii,
  boolean,
  bytes,
  count,
  hex,
  message,
  nodeId,
  optional,
  uint,
  enumField,
} from '../fields.js';
import { defineFrame, extendFrame, defineHelloFrame, type FrameValue, type FrameTable } from '../frame.js';
import { entryLimits, fieldLimits } from '../limits.js';
import { snapshotFrames, type SnapshotFrame } from '../snapshots/frames.js';
import { relayFrames, type RelayFrame } from './relay-frames.js';

/** The size of a nonce, a proof and the cluster secret. */
export const proofBytes = 32;
const proofField = bytes(proofBytes, proofBytes);

/**
 * The first frame on a peer link, sent by the dialer and then by the acceptor. The other side is not
 * authenticated yet, so a member reveals only its name and a fresh nonce. A node that is not yet in a cluster
 * has nothing to hide, and sends more.
 */
const peerHelloFrame = defineHelloFrame(
  1,
  {
    nodeId,
    /** The intended recipient. */
    to: nodeId,
    /** Random for each link, so that the other side's proof cannot be a replay. */
    nonce: proofField,
    /** Generated when the node's data directory was created. Sent only by a node without a cluster. */
    instanceId: optional(hex(32)),
    /** The sorted ids in that node's cluster file, to detect mismatched files before bootstrap. */
    memberIds: arrayField(nodeId, fieldLimits.membersMax),
    /** Sent by an accepting member to a dialing member: proof that it knows the cluster secret. */
    proof: optional(proofField),
  },
  {
    // A peer of 0.9.0 uses a feature only if its flag is set. This version reads only the last one (wire/versions.ts).
    /** The sender accepts the frames of `relay-frames.ts`. */
    relays: optional(boolean),
    /**
     * The sender sends and accepts `condition`, `spaceReport`, `storeProbe`, `ping` and `priority` frames, and accepts
     * relayed requests that ask for a probe of the voters or have `wantsPlacement`.
     */
    exchangesConditions: optional(boolean),
    /** The sender accepts a `snapshotCursor` with `windowBytes`. */
    acceptsSnapshotWindow: optional(boolean),
    /** The sender accepts a `snapshotOffer` with `historyId`, and a `snapshotChunk` with `totalBytes`. */
    acceptsSnapshotProgress: optional(boolean),
    /** The sender accepts a `condition` with `disconnectedPeers` and `slowSyncMs`. */
    acceptsConditionDetails: optional(boolean),
    /** The sender accepts relayed `inspect` requests. */
    inspects: optional(boolean),
    /** The sender accepts `writeLimit` frames. */
    acceptsWriteLimits: optional(boolean),
    /** The sender accepts relayed `status` requests with `wantsWarnings`. */
    listsWarnings: optional(boolean),
  },
);
export type PeerHello = FrameValue<typeof peerHelloFrame>;

/**
 * The acceptor rejects the dialer and then closes the link. `FORMAT`: the dialer's software does not support
 * the format level of the acceptor's store. For a member, a rejection is only informational, except that it
 * trusts `removed` after verifying the sender's proof. A node without a cluster acts on two codes:
 * `otherData` (its name belongs to a member with another data directory) and `noMember` (no member has its
 * name).
 */
const rejectionFrame = defineFrame(2, 'refusal', {
  code: enumField({ PROTOCOL: 0, IDENTITY: 1, FORMAT: 2, otherData: 3, noMember: 4, removed: 5 }),
  message,
});
export type PeerRejection = FrameValue<typeof rejectionFrame>;

/**
 * A member's authenticated statement about itself (auth-transcript.ts), sent once the other side has proved its
 * membership: first by the dialer, then by the acceptor.
 */
const baseProofFrame = defineFrame(3, 'proof', {
  /** Generated at each process start. */
  incarnation: hex(32),
  /** The format level of the sender's store. */
  formatLevel: uint(fieldLimits.formatLevelMax, formatLevels.min),
  /** `undefined` while the node is recovering. */
  currentTerm: optional(uint(termMax)),
  /** The member accepts and acknowledges entries, but does not vote until it has caught up. */
  catchingUp: boolean,
  proof: proofField,
});

/**
 * After a membership change, the proof also carries the current members, so that peers stop looking for
 * former ones.
 */
const peerProofFrame = extendFrame(baseProofFrame, {
  /** The payload of the membership entry in effect on the sender (commands/members.ts). */
  members: bytes(entryLimits.bootstrapBytesMax),
  /** The log index of that entry. */
  membersIndex: count,
  /** Whether the sender has applied that entry, which means that it is committed. */
  areMembersDecided: boolean,
});
export type PeerProof = FrameValue<typeof peerProofFrame>;

/**
 * Gives the bootstrap record and the cluster secret to a member that missed the bootstrap. Sent only on a
 * link that the sender dialed.
 */
const baseBootstrapFrame = defineFrame(4, 'bootstrap', {
  /** Payload of entry 1. */
  bootstrap: bytes(entryLimits.bootstrapBytesMax),
  secret: proofField,
  /** The format level of the sender's store. */
  formatLevel: uint(fieldLimits.formatLevelMax, formatLevels.min),
  /**
   * The nonces of the sender's inbound links that claimed the receiver's name. The receiver accepts the frame
   * only if it has sent one of these nonces to the sender's address.
   */
  echoes: arrayField(proofField, 16),
});
/** For a member that joined later, the frame also carries the current members, as a proof does. */
const peerBootstrapFrame = extendFrame(baseBootstrapFrame, {
  members: bytes(entryLimits.bootstrapBytesMax),
  membersIndex: count,
});
export type PeerBootstrap = FrameValue<typeof peerBootstrapFrame>;

/** The sender's state hash at an index. With `asks`, the receiver responds with its own. */
const stateHashFrame = defineFrame(40, 'stateHash', {
  index: count,
  /** The term of the entry at `index`. Hashes for different entries are not comparable. */
  term: uint(termMax),
  formatLevel: uint(fieldLimits.formatLevelMax, formatLevels.min),
  hash: hex(fieldLimits.hashDigits),
  asks: boolean,
});
export type StateHashFrame = FrameValue<typeof stateHashFrame>;

/**
 * What keeps the sender from doing its work (server/replica/availability/condition-reports.ts).
 */
const baseConditionFrame = defineFrame(43, 'condition', {
  /** Why the sender does not store or apply entries; empty if it does. */
  fault: message,
  /** How long its storage has made no progress; 0 below half of `raft.diskHungMs`. */
  stallMs: count,
  isShortOfSpace: boolean,
});
const conditionFrame = extendFrame(baseConditionFrame, {
  /** The members to which the sender has no connection; absent if there are none. */
  disconnectedPeers: arrayField(nodeId, fieldLimits.membersMax),
  /** Its slowest recent sync of the log; absent unless that was slow. */
  slowSyncMs: count,
});
export type ConditionFrame = FrameValue<typeof conditionFrame>;
export type MemberCondition = Omit<ConditionFrame, 'kind'>;

/**
 * A member's shortage of disk space, sent to its leader after each measurement while the shortage lasts and once
 * when it ends.
 */
const spaceReportFrame = defineFrame(44, 'spaceReport', {
  /** Freeing less than this would not end the shortage; 0 if there is none. */
  neededBytes: count,
  /** How much to free if possible. */
  wantedBytes: count,
  /** The sender's compacted revision. */
  compactedRevision: count,
  /** Before it measured, the sender had freed the space of all history that was compacted. */
  isSettled: boolean,
});
export type SpaceReport = FrameValue<typeof spaceReportFrame>;

/**
 * The rates of writes that a follower can sustain (server/space/core/space.ts). It sends them to its leader once
 * per heartbeat while it has a limit, and once when that ends.
 */
const writeLimitFrame = defineFrame(54, 'writeLimit', {
  /** The limit on new versions; `undefined` if its garbage collector keeps up. */
  historyBytesPerSecond: optional(count),
  /** The limit on new entries; `undefined` if it applies them in time. */
  logBytesPerSecond: optional(count),
});
export type WriteLimitFrame = FrameValue<typeof writeLimitFrame>;

/**
 * An outage that a voter has measured (server/replica/outages/meter.ts). It sends this to its leader once per heartbeat,
 * from format level 14.
 */
const outageFrame = defineFrame(55, 'outage', {
  /** The cluster time of the last entry that the sender received before the outage. */
  clusterTimeMs: count,
  /** How long ago it received that entry, by its own clock. */
  ageMs: count,
  /** Leases that were granted after this cluster time may be newer than the outage. */
  throughMs: count,
  /** No entry up to this index has counted the outage. */
  appliedIndex: count,
});
export type OutageFrame = FrameValue<typeof outageFrame>;

/**
 * Measures the round trip between two members (server/peers/round-trip-meter.ts). The receiver of a request sends it
 * back as a response.
 */
const pingFrame = defineFrame(45, 'ping', { pingId: count, isResponse: boolean });
export type PingFrame = FrameValue<typeof pingFrame>;

/**
 * A leader's request to write the store through `index`, or the response that the store holds that index
 * (server/replica/availability/store-probes.ts).
 */
const storeProbeFrame = defineFrame(49, 'storeProbe', { index: count, isResponse: boolean });
export type StoreProbeFrame = FrameValue<typeof storeProbeFrame>;

/**
 * Where the sender serves etcd clients (server/cluster/etcd-addresses.ts). It is sent once on each link.
 */
const etcdEndpointFrame = defineFrame(53, 'etcdEndpoint', {
  isEnabled: boolean,
  /** host:port, or :port on the host of the member's address. `undefined`: the member's address. */
  address: optional(ascii(fieldLimits.addressLengthMax)),
});
export type EtcdEndpointFrame = FrameValue<typeof etcdEndpointFrame>;
export type EtcdEndpoint = Omit<EtcdEndpointFrame, 'kind'>;

/**
 * The sender's priority for leadership (server/members/preferred-leader.ts), repeated while it has one.
 */
const priorityFrame = defineFrame(50, 'priority', {
  priority: count,
  /** How many other voters the sender is connected to. */
  connectedVoterCount: count,
  /** The sender is starting a transfer that an operator has requested, which priorities must not undo at once. */
  isManualTransfer: boolean,
});
export type PriorityFrame = FrameValue<typeof priorityFrame>;

/** A Raft message. On the wire it is a top-level frame, without this wrapper. */
export interface PeerRaftFrame {
  readonly kind: 'raft';
  readonly message: Message;
}

/** The handshake frames, which authenticate two nodes before any other frame is accepted. */
export type HandshakeFrame = PeerHello | PeerRejection | PeerProof | PeerBootstrap;

export type PeerFrame =
  | HandshakeFrame
  | PeerRaftFrame
  | StateHashFrame
  | ConditionFrame
  | SpaceReport
  | WriteLimitFrame
  | OutageFrame
  | PingFrame
  | PriorityFrame
  | StoreProbeFrame
  | EtcdEndpointFrame
  | SnapshotFrame
  | RelayFrame;

export const handshakeFrames = {
  hello: peerHelloFrame,
  refusal: rejectionFrame,
  proof: peerProofFrame,
  bootstrap: peerBootstrapFrame,
} as const satisfies FrameTable<HandshakeFrame>;

export const peerFrames = {
  ...handshakeFrames,
  stateHash: stateHashFrame,
  condition: conditionFrame,
  spaceReport: spaceReportFrame,
  writeLimit: writeLimitFrame,
  outage: outageFrame,
  ping: pingFrame,
  priority: priorityFrame,
  storeProbe: storeProbeFrame,
  etcdEndpoint: etcdEndpointFrame,
  ...snapshotFrames,
  ...relayFrames,
} as const satisfies FrameTable<Exclude<PeerFrame, PeerRaftFrame>>;
