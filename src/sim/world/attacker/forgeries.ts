// Builds the forged frames of a simulated attacker that can reach a node, but cannot eavesdrop and lacks the
// cluster secret. It can produce every peer frame, but no valid proof. No side effects.

import { assertNever } from '../../../base/assert.js';
import { formatLevels } from '../../../kv/format-level.js';
import type { Message } from '../../../raft/messages.js';
import { encodeEntryPayload } from '../../../wire/commands/entry-codec.js';
import { proofBytes, type PeerFrame, type PeerHello } from '../../../wire/peers/frames.js';
import { localVersions } from '../../../wire/versions.js';

/** The attacker's strategies. */
export const forgeryKinds = [
  /** Peer frames without a handshake. */
  'noGreeting',
  /** Peer frames in the same message as the hello. */
  'framesWithHello',
  'framesAfterHello',
  /** Claims a newer process, a high term and a high format level, with an invented proof. */
  'forgedProof',
  /** The same claims, with the node's own proof reflected back. */
  'reflectedProof',
  /** Claims to be an empty node, like a member that missed the bootstrap. */
  'emptyNode',
  /** Offers only incompatible protocol versions. */
  'otherVersions',
  /** Rejects the node with a code that it recognizes. */
  'refusal',
] as const;
export type Forgery = (typeof forgeryKinds)[number];

export interface ForgedIdentity {
  /** The impersonated node. */
  readonly from: string;
  /** The target node. */
  readonly to: string;
  /** The forged term, which is higher than any member's. */
  readonly term: number;
  /**
   * Selects which forged frame is sent first. This must vary, because a node ignores everything after a
   * rejected frame.
   */
  readonly firstFrameIndex: number;
}

/** The messages that the attacker sends without waiting for a response. */
export function forgeOpeningMessages(forgery: Forgery, identity: ForgedIdentity): readonly (readonly PeerFrame[])[] {
  const hello = forgedHello(identity);
  const frames = forgedFrames(identity);
  switch (forgery) {
    case 'noGreeting':
      return [frames];
    case 'framesWithHello':
      return [[hello, ...frames]];
    case 'framesAfterHello':
      return [[hello], frames];
    case 'forgedProof':
      return [[{ ...hello, proof: fakeProof }], [forgedProofFrame(fakeProof)], frames];
    // `reflectHandshake` builds the rest once the node has responded.
    case 'reflectedProof':
      return [[hello]];
    case 'emptyNode':
      return [[{ ...hello, instanceId: '0'.repeat(32), memberIds: [identity.from, identity.to].sort() }]];
    case 'otherVersions':
      return [[{ ...hello, protocolMin: 1, protocolMax: 1, formatLevelMax: 0 }]];
    case 'refusal': {
      const codes = ['otherData', 'noMember', 'FORMAT', 'IDENTITY', 'PROTOCOL'] as const;
      const code = codes[identity.firstFrameIndex % codes.length] ?? 'IDENTITY';
      return [[{ kind: 'refusal', code, message: 'go away, and never come back' }]];
    }
    default:
      return assertNever(forgery);
  }
}

/** Continues `reflectedProof` by replaying the node's own proof. */
export function reflectHandshake(
  intercepted: readonly PeerFrame[],
  identity: ForgedIdentity,
): readonly (readonly PeerFrame[])[] {
  const proof = intercepted.flatMap((frame) => ('proof' in frame && frame.proof) || []).at(0);
  return proof === undefined ? [] : [[forgedProofFrame(proof)], forgedFrames(identity)];
}

const fakeProof = new Uint8Array(proofBytes).fill(7);

function forgedHello({ from, to }: ForgedIdentity): PeerHello {
  const nonce = new Uint8Array(proofBytes).fill(1);
  const nothing = { instanceId: undefined, memberIds: [], proof: undefined };
  return { kind: 'hello', ...localVersions, listsWarnings: true, nodeId: from, to, nonce, ...nothing };
}

function forgedProofFrame(proof: Uint8Array): PeerFrame {
  const claim = { incarnation: 'f'.repeat(32), formatLevel: formatLevels.max, catchingUp: true };
  return { kind: 'proof', ...claim, currentTerm: 2 ** 45, proof };
}

/** One frame of every kind except `hello`, rotated to vary which comes first. */
function forgedFrames({ from, to, term, firstFrameIndex }: ForgedIdentity): readonly PeerFrame[] {
  const sendingId = 1;
  const index = 1_000_000;
  const hash = 'f'.repeat(16);
  const others: { readonly [K in Exclude<PeerFrame['kind'], 'raft' | 'hello'>]: PeerFrameByKind<K> } = {
    refusal: { kind: 'refusal', code: 'FORMAT', message: 'too old' },
    proof: { kind: 'proof', incarnation: 'e'.repeat(32), ...forgedNodeState, proof: fakeProof },
    bootstrap: {
      kind: 'bootstrap',
      bootstrap: fakeProof,
      secret: fakeProof,
      formatLevel: 1,
      echoes: [fakeProof],
    },
    stateHash: { kind: 'stateHash', index: 2, term: 1, formatLevel: 1, hash, asks: true },
    storeProbe: { kind: 'storeProbe', index, isResponse: true },
    condition: { kind: 'condition', fault: 'forged', stallMs: 60_000, isShortOfSpace: true },
    snapshotOffer: {
      kind: 'snapshotOffer',
      sendingId,
      appliedIndex: index,
      appliedTerm: term,
      revision: index,
      formatLevel: 1,
    },
    snapshotCursor: { kind: 'snapshotCursor', sendingId, revision: 0, sub: 0 },
    snapshotChunk: { kind: 'snapshotChunk', sendingId, sequence: 1, part: 'history', records: [], hash },
    snapshotResult: { kind: 'snapshotResult', sendingId, sequence: 0, state: 'staged', message: '' },
    relayRequests: {
      kind: 'relayRequests',
      callerId: 1,
      principal: 'anonymous',
      tokenId: undefined,
      address: undefined,
      supportsSlots: true,
      supportsHealth: true,
      message: fakeProof,
    },
    spaceReport: { kind: 'spaceReport', neededBytes: 1, wantedBytes: 1, compactedRevision: 0, isSettled: true },
    outage: {
      kind: 'outage',
      clusterTimeMs: 1_000_000,
      ageMs: 1_000_000,
      throughMs: 1_000_000,
      appliedIndex: 1_000_000,
    },
    writeLimit: { kind: 'writeLimit', historyBytesPerSecond: 1, logBytesPerSecond: 1 },
    ping: { kind: 'ping', pingId: 1, isResponse: false },
    etcdEndpoint: { kind: 'etcdEndpoint', isEnabled: true, address: 'forged:2379' },
    priority: { kind: 'priority', priority: 1_000, connectedVoterCount: 6, isManualTransfer: true },
    relayResponses: { kind: 'relayResponses', message: fakeProof },
  };
  const messages = forgedMessages(from, to, term).map((message): PeerFrame => ({ kind: 'raft', message }));
  const frames = [...messages, ...Object.values(others)];
  const first = firstFrameIndex % frames.length;
  return [...frames.slice(first), ...frames.slice(0, first)];
}

type PeerFrameByKind<K extends PeerFrame['kind']> = Extract<PeerFrame, { readonly kind: K }>;

const forgedNodeState = { formatLevel: formatLevels.max, currentTerm: 2 ** 45, catchingUp: true };

/** One Raft message of each kind, including forged votes, unreadable entries and a conflicting history. */
function forgedMessages(from: string, to: string, term: number): Message[] {
  const envelope = { from, to, term };
  const last = { lastLogIndex: 9e9, lastLogTerm: term };
  const payload = encodeEntryPayload({ clusterTimeMs: 5, wallTimeMs: 5 }, 1, [Uint8Array.of(0xc1)]);
  const poison = { index: 2, term, kind: 'command', payload } as const;
  const messages: { readonly [K in Message['kind']]: Extract<Message, { readonly kind: K }> } = {
    requestVote: { kind: 'requestVote', ...envelope, ...last, leadershipTransfer: true },
    requestVoteResult: {
      kind: 'requestVoteResult',
      ...envelope,
      term: 2 ** 50,
      voteGranted: false,
      refusal: undefined,
    },
    heartbeat: { kind: 'heartbeat', ...envelope, leaderCommit: 0, round: 1 },
    appendEntries: {
      kind: 'appendEntries',
      ...envelope,
      prevLogIndex: 1,
      prevLogTerm: 1,
      leaderCommit: 2,
      entries: [poison],
    },
    preVote: { kind: 'preVote', ...envelope, ...last },
    preVoteResult: { kind: 'preVoteResult', ...envelope, voteGranted: true, refusal: undefined },
    appendEntriesResult: {
      kind: 'appendEntriesResult',
      ...envelope,
      success: true,
      matchIndex: 3,
      hintIndex: 0,
      hintTerm: 0,
    },
    heartbeatResult: { kind: 'heartbeatResult', ...envelope, round: 9e9, commitIndex: 9e9, commitTerm: term },
    historyDiffers: { kind: 'historyDiffers', ...envelope, index: 1, leaderTerm: term },
    readIndex: { kind: 'readIndex', ...envelope, requestId: 1 },
    readIndexResult: { kind: 'readIndexResult', ...envelope, requestId: 1, readIndex: 1 },
    timeoutNow: { kind: 'timeoutNow', ...envelope },
  };
  return Object.values(messages);
}
