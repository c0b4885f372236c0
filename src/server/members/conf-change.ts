// Computes the membership that results from a change, or throws if the change is invalid or would leave no
// reachable majority. No side effects. Every change of voters goes through a joint configuration
// (wire/commands/members.ts), which the leader leaves automatically.

import { shellCommand } from '../../base/printed-command.js';
import { assertNever } from '../../base/assert.js';
import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import {
  appendRemoved,
  type ClusterMember,
  type ClusterMembers,
  type UsedJoinToken,
} from '../../wire/commands/members.js';
import { fieldLimits } from '../../wire/limits.js';
import { nodeIdWithSuffix, hasNodeName } from '../../wire/node-id.js';
import { findAddressProblem } from '../config/address.js';
import { membersMax } from '../config/node-config.js';
import { describeJoinMismatch } from './join-retry.js';

/** The limit on non-voters, both joining and permanent. More than this indicates an operator error. */
export const learnersMax = 9;
/** How long a used token is remembered after it expires, to allow for clock skew between leaders. */
const clockSkewMsMax = 24 * 3_600_000;

export type MemberChange =
  | {
      readonly kind: 'join';
      /** The node's name. Its id differs if the name was used before. */
      readonly name: string;
      readonly instanceId: string;
      readonly address: string;
      /** Join as a permanent non-voter. */
      readonly isLearner: boolean;
      /** The member to remove when this node is promoted. */
      readonly replaces: NodeId | undefined;
      /** `undefined` for a node that needs no token. */
      readonly token: Pick<UsedJoinToken, 'tokenId' | 'expiresMs'> | undefined;
    }
  /** Promotes these nodes and removes the members they replace. */
  | { readonly kind: 'promote'; readonly nodeIds: readonly NodeId[] }
  | { readonly kind: 'replace'; readonly nodeId: NodeId; readonly replacementId: NodeId }
  | { readonly kind: 'remove'; readonly nodeId: NodeId }
  | { readonly kind: 'move'; readonly nodeId: NodeId; readonly address: string }
  /** Changes nothing, but logs the addresses that the leader has from an edited cluster file. */
  | { readonly kind: 'logAddresses' };

type JoinChange = Extract<MemberChange, { kind: 'join' }>;

/** What the leader knows of the members. */
export interface LeaderView {
  readonly wallMs: number;
  /** Whether the leader has heard from the member recently. Always true for the leader itself. */
  isReachable(nodeId: NodeId): boolean;
  /** Whether the member is catching up after a repair and cannot vote yet. */
  isCatchingUp(nodeId: NodeId): boolean;
  /** Why the member does not store or apply entries although it responds; `undefined` if it does. */
  faultOf(nodeId: NodeId): string | undefined;
  /**
   * The address at which the leader dials the member. A cluster file may override the address in the
   * configuration entry.
   */
  addressOf(nodeId: NodeId): string | undefined;
}

/**
 * Returns the membership after a change, or `undefined` if it is already in effect. Throws `INVALID_ARGUMENT`
 * for an invalid change, and `CONFLICT` if a name or address is taken or no majority would be left.
 */
export function applyMemberChange(
  now: ClusterMembers,
  change: MemberChange,
  leaderView: LeaderView,
): ClusterMembers | undefined {
  const usedTokens = now.usedTokens.filter(({ expiresMs }) => expiresMs > leaderView.wallMs - clockSkewMsMax);
  const current = { ...now, usedTokens };
  switch (change.kind) {
    case 'join':
      return applyJoin(current, change, leaderView);
    case 'promote':
      return applyPromote(current, change.nodeIds, leaderView);
    case 'replace':
      return applyReplace(current, change, leaderView);
    case 'remove':
      return applyRemove(current, change.nodeId, leaderView);
    case 'move':
      return applyMove(current, change.nodeId, change.address, leaderView);
    case 'logAddresses':
      return current;
    default:
      return assertNever(change);
  }
}

/** Finds a member by the instance id of its data directory. */
export function findByInstanceId({ members }: ClusterMembers, instanceId: string): ClusterMember | undefined {
  return members.find((member) => member.instanceId === instanceId);
}

/**
 * Returns the voters that will no longer be dialed at their current address once `next` is in effect, because
 * they get another address or their address goes to their replacement. A new address is unverified, so a
 * change must not depend on these voters.
 */
export function displacedVoters(
  now: ClusterMembers,
  next: ClusterMembers,
  { addressOf }: Pick<LeaderView, 'addressOf'>,
): NodeId[] {
  const voters = now.members.filter(({ role }) => role === 'voter').map(({ nodeId }) => nodeId);
  // A sole voter commits without being dialed.
  if (voters.length === 1) return [];
  const placed = next.members.filter(({ nodeId, address, isMoved }) => isMoved && address !== addressOf(nodeId));
  return voters.filter((voter) =>
    placed.some(({ nodeId, address }) => nodeId === voter || address === addressOf(voter)),
  );
}

function applyJoin(now: ClusterMembers, change: JoinChange, leaderView: LeaderView): ClusterMembers | undefined {
  const { name, instanceId, address, isLearner, token } = change;
  const { members, usedTokens } = now;
  checkAddress(address);
  const existing = findByInstanceId(now, instanceId);
  const used = usedTokens.find(({ tokenId }) => tokenId === token?.tokenId);
  if (used !== undefined && used.nodeId !== existing?.nodeId) {
    throw new KvorumError(
      'DENIED',
      `the token was used by node ${used.nodeId} and is valid only once: create a new one (kvorum member token)`,
    );
  }
  if (usedTokens.length >= fieldLimits.usedTokensMax) {
    throw new KvorumError(
      'OVERLOADED',
      `${usedTokens.length} join tokens were used recently, which is the limit: retry one day after the oldest of them has expired`,
    );
  }
  // A retry: the response was lost, or the node stopped before receiving it.
  if (existing !== undefined) {
    checkSameJoinOptions(existing, change);
    const next = applyMove(now, existing.nodeId, address, leaderView);
    if (token === undefined || used !== undefined) return next;
    return { ...(next ?? now), usedTokens: [...usedTokens, { ...token, nodeId: existing.nodeId }] };
  }
  const replaces = change.replaces === undefined ? undefined : resolveReplacedId(now, change.replaces);
  // An earlier attempt at this replacement lost its data directory before it could vote.
  const isAbandoned = (other: ClusterMember): boolean =>
    replaces !== undefined &&
    other.replaces === replaces &&
    other.address === address &&
    hasNodeName(other.nodeId, name);
  const staying = members.filter((other) => !isAbandoned(other));
  const abandoned = members.filter(isAbandoned).map((other) => other.nodeId);
  checkCanAdd(staying, { ...change, replaces });
  const nodeId = chooseMemberId(name, instanceId, now);
  const role = isLearner ? 'learner' : 'newcomer';
  const member = { nodeId, instanceId, address, isMoved: true, role, replaces } as const;
  const next = {
    members: [...staying, member],
    usedTokens: token === undefined ? usedTokens : [...usedTokens, { ...token, nodeId }],
    removedIds: appendRemoved(now.removedIds, abandoned),
  };
  return requireReachableMajority(now, next, leaderView);
}

/**
 * Resolves `--replace name` to a member id. It prefers the member with exactly that id, then a voter that
 * joined under that name, then any member that did.
 */
function resolveReplacedId(now: ClusterMembers, name: string): NodeId {
  const instances = now.members.filter(({ nodeId }) => hasNodeName(nodeId, name));
  const intended =
    instances.find(({ nodeId }) => nodeId === name) ?? instances.find(({ role }) => role === 'voter') ?? instances[0];
  return (intended ?? requireMember(now, name)).nodeId;
}

/**
 * Throws if a repeated join request asks for a different role or replacement, which would otherwise be
 * ignored.
 */
function checkSameJoinOptions(member: ClusterMember, change: JoinChange): void {
  const mismatch = describeJoinMismatch(member, change);
  if (mismatch === undefined) return;
  throw new KvorumError(
    'CONFLICT',
    `${mismatch}: start it with the same options, or remove it (${shellCommand`kvorum member remove ${member.nodeId}`}) and its data directory`,
  );
}

/** Throws if the name or address is taken, or the cluster has too many non-voters. */
function checkCanAdd(members: readonly ClusterMember[], { name, address, replaces }: JoinChange): void {
  const addressOwner = members.find((member) => member.address === address && member.nodeId !== replaces);
  if (addressOwner !== undefined) {
    throw new KvorumError(
      'CONFLICT',
      `${address} is the address of node ${addressOwner.nodeId}: give the new node a different one (--address)`,
    );
  }
  const nameOwner = members.find(({ nodeId }) => hasNodeName(nodeId, name) && nodeId !== replaces);
  if (nameOwner !== undefined) {
    throw new KvorumError(
      'CONFLICT',
      `there is a node ${nameOwner.nodeId} at ${nameOwner.address}: choose another name (--node), or replace that member (--replace ${name})`,
    );
  }
  const waiting = members.filter(({ role }) => role === 'newcomer' || role === 'learner');
  if (waiting.length >= learnersMax) {
    throw new KvorumError(
      'OVERLOADED',
      `the cluster has ${waiting.length} non-voting members and the limit is ${learnersMax}: remove some (kvorum member remove)`,
    );
  }
}

/**
 * The member id: the name, with a prefix of the instance id appended if the name was used before. This keeps
 * the votes and acknowledgements of the two nodes apart.
 */
function chooseMemberId(name: string, instanceId: string, { members, removedIds }: ClusterMembers): NodeId {
  const isFree = !members.some((member) => member.nodeId === name) && !removedIds.includes(name);
  // Once the list of removed members is full, older ids have been forgotten and any name may have been used.
  if (isFree && removedIds.length < fieldLimits.removedMembersMax) return name;
  const nodeId = nodeIdWithSuffix(name, instanceId);
  if (!removedIds.includes(nodeId)) return nodeId;
  throw new KvorumError(
    'CONFLICT',
    `node ${nodeId} was removed from the cluster and is still using its old data: remove its data directory first`,
  );
}

function applyPromote(
  now: ClusterMembers,
  nodeIds: readonly NodeId[],
  leaderView: LeaderView,
): ClusterMembers | undefined {
  const joining = nodeIds.map((nodeId) => requireMember(now, nodeId)).filter(({ role }) => role !== 'voter');
  if (joining.length === 0) return undefined;
  const replacedIds = joining.map(({ replaces }) => replaces);
  // Another node may already have replaced the same member.
  const leaving = new Set(now.members.map(({ nodeId }) => nodeId).filter((nodeId) => replacedIds.includes(nodeId)));
  const members: ClusterMember[] = [];
  for (const member of now.members) {
    if (joining.includes(member)) members.push({ ...member, role: 'joining', replaces: undefined });
    else if (!leaving.has(member.nodeId)) members.push(member);
    // A replaced non-voter is dropped immediately; only a voter passes through `leaving`.
    else if (member.role === 'voter') members.push({ ...member, role: 'leaving' });
  }
  const gone = [...leaving].filter((nodeId) => members.every((member) => member.nodeId !== nodeId));
  return requireBothMajorities({ ...now, members, removedIds: appendRemoved(now.removedIds, gone) }, leaderView);
}

function applyReplace(
  now: ClusterMembers,
  { nodeId, replacementId }: Extract<MemberChange, { kind: 'replace' }>,
  leaderView: LeaderView,
): ClusterMembers | undefined {
  const votes = requireMember(now, replacementId).role === 'voter';
  if (nodeId === replacementId) {
    throw new KvorumError(
      'INVALID_ARGUMENT',
      `node ${replacementId} cannot replace itself: name two different members`,
    );
  }
  if (votes && now.removedIds.includes(nodeId)) return undefined;
  const old = requireMember(now, nodeId);
  if (votes) {
    throw new KvorumError(
      'INVALID_ARGUMENT',
      `node ${replacementId} is already a voter: the replacement must be a non-voting member; to shrink the cluster instead, remove node ${nodeId} (kvorum member remove)`,
    );
  }
  const members = now.members.map((member) =>
    member.nodeId === replacementId ? { ...member, replaces: old.nodeId } : member,
  );
  return applyPromote({ ...now, members }, [replacementId], leaderView);
}

function applyRemove(now: ClusterMembers, nodeId: NodeId, leaderView: LeaderView): ClusterMembers | undefined {
  if (now.removedIds.includes(nodeId)) return undefined;
  const gone = requireMember(now, nodeId);
  if (gone.role !== 'voter') {
    const members = now.members.filter((member) => member !== gone);
    return { ...now, members, removedIds: appendRemoved(now.removedIds, [nodeId]) };
  }
  if (now.members.filter(({ role }) => role === 'voter').length === 1) {
    throw new KvorumError(
      'INVALID_ARGUMENT',
      `node ${nodeId} is the only voter: add another one first (kvorum start --join)`,
    );
  }
  const members = now.members.map((member) => (member === gone ? { ...member, role: 'leaving' as const } : member));
  return requireBothMajorities({ ...now, members }, leaderView);
}

function applyMove(
  now: ClusterMembers,
  nodeId: NodeId,
  address: string,
  leaderView: LeaderView,
): ClusterMembers | undefined {
  checkAddress(address);
  const member = requireMember(now, nodeId);
  if (member.address === address && member.isMoved) return undefined;
  // A joining node may move to the address of the member that it replaces, as it may when it joins.
  const addressOwner = now.members.find(
    (other) => other.address === address && other !== member && other.nodeId !== member.replaces,
  );
  if (addressOwner !== undefined) {
    throw new KvorumError('CONFLICT', `${address} is the address of node ${addressOwner.nodeId}`);
  }
  const members = now.members.map((other) => (other === member ? { ...member, address, isMoved: true } : other));
  return requireReachableMajority(now, { ...now, members }, leaderView);
}

/**
 * Throws unless a majority is left if the new addresses are wrong. An address takes effect when its entry is
 * appended, and without a majority no later entry could correct it.
 */
function requireReachableMajority(now: ClusterMembers, next: ClusterMembers, leaderView: LeaderView): ClusterMembers {
  const displaced = displacedVoters(now, next, leaderView).filter((nodeId) => leaderView.isReachable(nodeId));
  if (displaced.length === 0) return next;
  const voters = now.members.filter(({ role }) => role === 'voter').map(({ nodeId }) => nodeId);
  const down = voters.filter((nodeId) => describeUnavailability(nodeId, leaderView) !== undefined);
  const left = voters.filter((nodeId) => !down.includes(nodeId) && !displaced.includes(nodeId));
  if (2 * left.length > voters.length) return next;
  const advice = down.length === 0 ? 'add a third voter first' : `bring back or replace ${down.join(', ')} first`;
  throw new KvorumError(
    'CONFLICT',
    `node ${displaced.join(', ')} would lose its current address, and the remaining voters are not a majority (${left.length} of ${voters.length} voters): ${advice}`,
  );
}

/**
 * Throws unless both majorities are available now. A change that cannot be committed would block every later
 * entry.
 */
function requireBothMajorities(next: ClusterMembers, leaderView: LeaderView): ClusterMembers {
  const after = next.members.filter(({ role }) => role === 'voter' || role === 'joining');
  if (after.length > membersMax) {
    throw new KvorumError(
      'INVALID_ARGUMENT',
      `the cluster would have ${after.length} voters and the limit is ${membersMax}: remove one first, or replace it`,
    );
  }
  const before = next.members.filter(({ role }) => role === 'voter' || role === 'leaving');
  for (const [voters, when] of [
    [before, 'before'],
    [after, 'after'],
  ] as const) {
    const missing = voters.flatMap(({ nodeId }) => describeUnavailability(nodeId, leaderView) ?? []);
    if (voters.length - missing.length > voters.length / 2) continue;
    throw new KvorumError(
      'CONFLICT',
      `no majority of the ${voters.length} voters ${when} the change is available (${missing.join(', ')}): start or wait for them, or first remove those that are lost (kvorum member remove)`,
    );
  }
  return next;
}

function describeUnavailability(
  nodeId: NodeId,
  { isReachable, isCatchingUp, faultOf }: LeaderView,
): string | undefined {
  if (!isReachable(nodeId)) return `${nodeId} is not responding`;
  if (isCatchingUp(nodeId)) return `${nodeId} is recovering from disk corruption`;
  const fault = faultOf(nodeId);
  return fault === undefined ? undefined : `${nodeId} is unavailable because ${fault}`;
}

/** Peers dial the address in the entry and the node restarts with it, so it must be valid. */
function checkAddress(address: string): void {
  const fault = findAddressProblem(address);
  if (fault !== undefined) throw new KvorumError('INVALID_ARGUMENT', `the address "${address}" ${fault}`);
}

function requireMember({ members }: ClusterMembers, nodeId: NodeId): ClusterMember {
  const member = members.find((candidate) => candidate.nodeId === nodeId);
  if (member !== undefined) return member;
  const known = members.map((candidate) => candidate.nodeId).join(', ');
  throw new KvorumError('INVALID_ARGUMENT', `there is no member ${nodeId}; the members are ${known}`);
}
