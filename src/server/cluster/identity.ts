// Pure identity checks for this node and its peers. All rules are here so that the log, the rejected peer and
// the operator get the same message.

import { assertNever } from '../../base/assert.js';
import type { NodeId } from '../../base/env.js';
import type { Formation } from '../../wire/commands/entry-codec.js';
import type { ClusterView } from './cluster-view.js';
import { KvorumError } from '../../base/errors.js';
import { formatLevels } from '../../kv/format-level.js';
import type { PeerHello, PeerRefusal } from '../../wire/peers/frames.js';
import { agreedProtocol, ownVersions } from '../../wire/versions.js';

export interface OwnIdentity {
  readonly nodeId: NodeId;
  readonly instanceId: string;
  /** A random id, new at each process start. */
  readonly incarnation: string;
  /** The highest format level that this software reads and writes. */
  readonly formatLevelMax: number;
  /** Ids in the cluster file, sorted. */
  readonly memberIds: readonly NodeId[];
}

type KnownOthers = Pick<ClusterView, 'isRemoved' | 'mayJoin' | 'mayBeAdmitted'>;

const nobodyElse: KnownOthers = {
  isRemoved: () => false,
  mayJoin: () => false,
  mayBeAdmitted: () => false,
};

/** Returns the reason to reject the peer, worded for both sides, or `undefined` to accept it. */
export function refusePeer(
  own: OwnIdentity,
  formed: Formation | undefined,
  hello: PeerHello,
  view: KnownOthers = nobodyElse,
): PeerRefusal | undefined {
  const refuse = (code: PeerRefusal['code'], message: string): PeerRefusal => ({
    kind: 'refusal',
    code,
    message,
  });
  try {
    agreedProtocol(ownVersions, hello, `node ${own.nodeId}`, `node ${hello.nodeId}`);
  } catch (error) {
    if (!KvorumError.is(error, 'PROTOCOL')) throw error;
    return refuse('PROTOCOL', error.message);
  }
  if (hello.nodeId === own.nodeId) {
    return refuse(
      'IDENTITY',
      `two nodes have the id ${own.nodeId}: check --node and the addresses in the cluster file`,
    );
  }
  if (formed === undefined) return refuseUnformed(own, hello, refuse);
  // An empty node cannot authenticate. All others prove their membership and instance id later in the
  // handshake (server/peers/peers.ts), so they pass here: this node may not know yet that they joined.
  if (hello.instanceId === undefined || view.mayJoin(hello.nodeId, hello.instanceId)) return undefined;
  if (formed.earlierIds !== undefined && view.mayBeAdmitted(hello.nodeId)) {
    return refuse(
      'IDENTITY',
      `node ${hello.nodeId} is not a member yet according to node ${own.nodeId}: the node that restored the backup will add it`,
    );
  }
  // Unauthenticated peers can trigger these rejections, so the messages reveal no cluster id or instance id.
  const member = formed.members.find((candidate) => candidate.nodeId === hello.nodeId);
  if (member === undefined || view.isRemoved(member.nodeId)) {
    return refuse(
      'noMember',
      `node ${hello.nodeId} is not a member of the cluster of node ${own.nodeId}: stop it, or ${howToJoin}`,
    );
  }
  return hello.instanceId === member.instanceId ? undefined : refuse('otherData', otherData(hello.nodeId));
}

function refuseUnformed(
  own: OwnIdentity,
  hello: PeerHello,
  refuse: (code: PeerRefusal['code'], message: string) => PeerRefusal,
): PeerRefusal | undefined {
  if (hello.formatLevelMax < formatLevels.min) {
    return refuse(
      'FORMAT',
      `node ${hello.nodeId} supports format levels up to ${hello.formatLevelMax}, but a new cluster needs at least ${formatLevels.min}: upgrade it`,
    );
  }
  if (!own.memberIds.includes(hello.nodeId)) {
    return refuse(
      'IDENTITY',
      `node ${hello.nodeId} is not in the cluster file of ${own.nodeId}: add it to the file, or stop it`,
    );
  }
  // The peer belongs to a cluster, whose configuration overrides the cluster files.
  if (hello.instanceId === undefined) return undefined;
  if (hello.memberIds.join() !== own.memberIds.join()) {
    return refuse(
      'IDENTITY',
      `the cluster files differ: ${hello.nodeId} lists ${hello.memberIds.join(', ')}; ${own.nodeId} lists ${own.memberIds.join(', ')}: start all nodes with the same one`,
    );
  }
  return undefined;
}

/** Rejects a member whose software is too old for this node's format level; otherwise `undefined`. */
export function refuseLevel(
  own: OwnIdentity,
  formatLevel: number,
  peer: Pick<PeerHello, 'nodeId' | 'formatLevelMax'>,
): PeerRefusal | undefined {
  const { nodeId, formatLevelMax } = peer;
  if (formatLevelMax >= formatLevel) return undefined;
  return {
    kind: 'refusal',
    code: 'FORMAT',
    message: belowLevel(nodeId, formatLevelMax, own.nodeId, formatLevel),
  };
}

/** `FORMAT` when this node's software is too old for the store of a peer; `undefined` when it is not. */
export function outdatedBy(
  { nodeId, formatLevelMax }: OwnIdentity,
  peer: { readonly nodeId: NodeId; readonly formatLevel: number },
): KvorumError | undefined {
  const { formatLevel } = peer;
  if (formatLevel <= formatLevelMax) return undefined;
  return new KvorumError('FORMAT', belowLevel(nodeId, formatLevelMax, peer.nodeId, formatLevel), {
    details: { formatLevel, formatLevelMax },
  });
}

function belowLevel(nodeId: NodeId, formatLevelMax: number, of: NodeId, formatLevel: number): string {
  return `node ${nodeId} supports format levels up to ${formatLevelMax}, but the store of node ${of} is at level ${formatLevel}: upgrade node ${nodeId}`;
}

/**
 * Checks that this empty node is a member of the bootstrap configuration that a peer sent. If not, returns
 * the error to stop with: a node with an empty disk must never vote under its old identity.
 */
export function refuseFormation(
  own: OwnIdentity,
  { members }: Pick<Formation, 'members'>,
  peer: { readonly nodeId: NodeId; readonly formatLevel: number },
): KvorumError | undefined {
  const member = members.find((candidate) => candidate.nodeId === own.nodeId);
  if (member === undefined) {
    return new KvorumError(
      'IDENTITY',
      `the cluster was bootstrapped without node ${own.nodeId}: ${howToJoin}`,
    );
  }
  if (member.instanceId !== own.instanceId) return new KvorumError('IDENTITY', otherData(own.nodeId));
  return outdatedBy(own, peer);
}

/** The error to stop with when a member rejects this empty node; `undefined` if it may keep retrying. */
export function turnedAwayFor({ code, message }: PeerRefusal): KvorumError | undefined {
  switch (code) {
    case 'otherData':
    case 'noMember':
    case 'removed':
      return new KvorumError('IDENTITY', message);
    case 'PROTOCOL':
    case 'IDENTITY':
    case 'FORMAT':
      return undefined;
    default:
      return assertNever(code);
  }
}

/** A removed member learns of its removal from this rejection or from its own log. */
export function refuseRemoved(nodeId: NodeId): PeerRefusal {
  return { kind: 'refusal', code: 'removed', message: removedError(nodeId).message };
}

/** The error that a removed node stops with. */
export function removedError(nodeId: NodeId): KvorumError {
  return new KvorumError(
    'IDENTITY',
    `node ${nodeId} was removed from the cluster and its data is obsolete: remove its data directory, then, if it is still needed, ${howToJoin}`,
  );
}

const howToJoin = 'add it by starting it with --join and a token from `kvorum member token`';

function otherData(nodeId: NodeId): string {
  return `node ${nodeId} was a member with other data (a different data directory): restore that directory, or replace the member (kvorum start --join, with --replace)`;
}
