// What a change makes of the members: one list in, the next one out, or the reason why not. Pure; whether the
// cluster could go on with it is judged here as well, by whom the leader hears from. Every change of who
// votes goes over a joint configuration (wire/commands/members.ts), which its leader ends by itself.

import { assertNever } from '../../base/assert.js';
import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import {
  retire,
  type ClusterMember,
  type ClusterMembers,
  type UsedToken,
} from '../../wire/commands/members.js';
import { fieldLimits } from '../../wire/limits.js';
import { idAfterOther } from '../../wire/node-id.js';
import { addressFault } from '../config/address.js';
import { membersMax } from '../config/members.js';

/** Newcomers and learners together: whoever adds more has made a mistake. */
export const learnersMax = 9;
/** How long a used token is remembered after its time: the clocks of two leaders may be so far apart. */
const clocksApartMs = 24 * 3_600_000;

export type MemberChange =
  | {
      readonly kind: 'join';
      /** What it is called; its id is another one if somebody had that name before. */
      readonly name: string;
      readonly instanceId: string;
      readonly address: string;
      /** It stays without a vote. */
      readonly isLearner: boolean;
      /** Who leaves when it begins to vote. */
      readonly replaces: NodeId | undefined;
      /** Absent for who needs none. */
      readonly token: Pick<UsedToken, 'tokenId' | 'expiresMs'> | undefined;
    }
  /** Each of them votes from now on, and whom they replace does not. */
  | { readonly kind: 'promote'; readonly nodeIds: readonly NodeId[] }
  | { readonly kind: 'replace'; readonly nodeId: NodeId; readonly by: NodeId }
  | { readonly kind: 'remove'; readonly nodeId: NodeId }
  | { readonly kind: 'move'; readonly nodeId: NodeId; readonly address: string };

type Join = Extract<MemberChange, { kind: 'join' }>;

/** What the leader knows of the members. */
export interface Surroundings {
  readonly wallMs: number;
  /** Whether the leader has heard from it lately, itself included. */
  isHeard(nodeId: NodeId): boolean;
  /** Whether it has no vote until it has got back what its damaged disk had lost. */
  isCatchingUp(nodeId: NodeId): boolean;
}

/**
 * The members after a change; `undefined` when it is so already. Throws `INVALID_ARGUMENT` for what cannot be
 * meant, `CONFLICT` for a place that is taken and when the cluster could not go on with it.
 */
export function nextMembers(
  now: ClusterMembers,
  change: MemberChange,
  around: Surroundings,
): ClusterMembers | undefined {
  const usedTokens = now.usedTokens.filter(({ expiresMs }) => expiresMs > around.wallMs - clocksApartMs);
  const current = { ...now, usedTokens };
  switch (change.kind) {
    case 'join':
      return join(current, change);
    case 'promote':
      return promote(current, change.nodeIds, around);
    case 'replace':
      return replace(current, change, around);
    case 'remove':
      return remove(current, change.nodeId, around);
    case 'move':
      return move(current, change.nodeId, change.address);
    default:
      return assertNever(change);
  }
}

/** The member that a node is, by its folder. */
export function memberWith({ members }: ClusterMembers, instanceId: string): ClusterMember | undefined {
  return members.find((member) => member.instanceId === instanceId);
}

function join(now: ClusterMembers, change: Join): ClusterMembers | undefined {
  const { name, instanceId, address, isLearner, replaces, token } = change;
  const { members, usedTokens } = now;
  checkAddress(address);
  const again = memberWith(now, instanceId);
  const used = usedTokens.find(({ tokenId }) => tokenId === token?.tokenId);
  if (used !== undefined && used.nodeId !== again?.nodeId) {
    const fact = `the token was used by node ${used.nodeId}`;
    throw new KvorumError('DENIED', `${fact}: each is for one node; make another one (kvorum member token)`);
  }
  if (usedTokens.length >= fieldLimits.usedTokensMax) {
    const fact = `${usedTokens.length} tokens were used in a short time, which is all that are remembered`;
    throw new KvorumError('OVERLOADED', `${fact}: let the next node join tomorrow`);
  }
  // The answer was lost, or the node was stopped before it had it.
  if (again !== undefined) {
    checkSameWish(again, change);
    const next = move(now, again.nodeId, address);
    if (token === undefined || used !== undefined) return next;
    return { ...(next ?? now), usedTokens: [...usedTokens, { ...token, nodeId: again.nodeId }] };
  }
  checkPlace(now, change);
  const nodeId = idFor(name, instanceId, now);
  const role = isLearner ? 'learner' : 'newcomer';
  const member = { nodeId, instanceId, address, isMoved: true, role, replaces } as const;
  return {
    members: [...members, member],
    usedTokens: token === undefined ? usedTokens : [...usedTokens, { ...token, nodeId }],
    removed: now.removed,
  };
}

/** Throws when a node that waits as a member asks for another part than it has: it would not get it. */
function checkSameWish({ nodeId, role, replaces }: ClusterMember, change: Join): void {
  // Who votes has been promoted since, whatever it asked for.
  if (role !== 'newcomer' && role !== 'learner') return;
  if ((role === 'learner') === change.isLearner && replaces === change.replaces) return;
  const replacing = replaces === undefined ? 'neither --replace nor --learner' : `--replace ${replaces}`;
  const fact = `node ${nodeId} has joined already, with ${role === 'learner' ? '--learner' : replacing}`;
  const advice = `start it as before, or remove it (kvorum member remove ${nodeId}) and its data folder`;
  throw new KvorumError('CONFLICT', `${fact}: ${advice}`);
}

/** Throws unless the cluster has a place for one node more, under this name and at this address. */
function checkPlace(now: ClusterMembers, { name, address, replaces }: Join): void {
  const { members } = now;
  if (replaces !== undefined) memberOf(now, replaces);
  const neighbour = members.find((member) => member.address === address && member.nodeId !== replaces);
  if (neighbour !== undefined) {
    const fact = `${address} is the address of node ${neighbour.nodeId}`;
    throw new KvorumError('CONFLICT', `${fact}: give the new node one of its own (--address)`);
  }
  const namesake = members.find((member) => member.nodeId === name && member.nodeId !== replaces);
  if (namesake !== undefined) {
    const advice = `choose another name (--node), or replace that member (--replace ${name})`;
    throw new KvorumError('CONFLICT', `there is a node ${name} at ${namesake.address}: ${advice}`);
  }
  const waiting = members.filter(({ role }) => role === 'newcomer' || role === 'learner');
  if (waiting.length >= learnersMax) {
    const fact = `${waiting.length} nodes have joined and do not vote, the most is ${learnersMax}`;
    throw new KvorumError('OVERLOADED', `${fact}: remove some (kvorum member remove)`);
  }
}

/**
 * Its name, unless somebody had it: then with the first digits of its folder behind it, so that no vote and
 * no acknowledgement of the one counts for the other.
 */
function idFor(name: string, instanceId: string, { members, removed }: ClusterMembers): NodeId {
  const isFree = !members.some((member) => member.nodeId === name) && !removed.includes(name);
  // Of who was removed before those that are remembered, nothing is known.
  if (isFree && removed.length < fieldLimits.removedMembersMax) return name;
  const nodeId = idAfterOther(name, instanceId);
  if (!removed.includes(nodeId)) return nodeId;
  throw new KvorumError(
    'CONFLICT',
    `node ${nodeId} was removed from the cluster, and this is its data folder: remove its data folder first`,
  );
}

function promote(
  now: ClusterMembers,
  nodeIds: readonly NodeId[],
  around: Surroundings,
): ClusterMembers | undefined {
  const joining = nodeIds.map((nodeId) => memberOf(now, nodeId)).filter(({ role }) => role !== 'voter');
  if (joining.length === 0) return undefined;
  const places = joining.map(({ replaces }) => replaces);
  // Another one may have taken the same place before.
  const leaving = new Set(
    now.members.map(({ nodeId }) => nodeId).filter((nodeId) => places.includes(nodeId)),
  );
  const members: ClusterMember[] = [];
  for (const member of now.members) {
    if (joining.includes(member)) members.push({ ...member, role: 'joining', replaces: undefined });
    else if (!leaving.has(member.nodeId)) members.push(member);
    // Who does not vote is simply gone.
    else if (member.role === 'voter') members.push({ ...member, role: 'leaving' });
  }
  const gone = [...leaving].filter((nodeId) => members.every((member) => member.nodeId !== nodeId));
  return withMajorities({ ...now, members, removed: retire(now.removed, gone) }, around);
}

function replace(
  now: ClusterMembers,
  { nodeId, by }: Extract<MemberChange, { kind: 'replace' }>,
  around: Surroundings,
): ClusterMembers | undefined {
  const votes = memberOf(now, by).role === 'voter';
  if (votes && now.removed.includes(nodeId)) return undefined;
  const old = memberOf(now, nodeId);
  if (votes) {
    const advice = `choose one that has joined and does not, or remove node ${nodeId} (kvorum member remove)`;
    throw new KvorumError('INVALID_ARGUMENT', `node ${by} votes already: ${advice}`);
  }
  const members = now.members.map((member) =>
    member.nodeId === by ? { ...member, replaces: old.nodeId } : member,
  );
  return promote({ ...now, members }, [by], around);
}

function remove(now: ClusterMembers, nodeId: NodeId, around: Surroundings): ClusterMembers | undefined {
  if (now.removed.includes(nodeId)) return undefined;
  const gone = memberOf(now, nodeId);
  if (gone.role !== 'voter') {
    const members = now.members.filter((member) => member !== gone);
    return { ...now, members, removed: retire(now.removed, [nodeId]) };
  }
  if (now.members.filter(({ role }) => role === 'voter').length === 1) {
    const fact = `node ${nodeId} is the only one that votes`;
    throw new KvorumError('INVALID_ARGUMENT', `${fact}: let another one join first (kvorum start --join)`);
  }
  const members = now.members.map((member) =>
    member === gone ? { ...member, role: 'leaving' as const } : member,
  );
  return withMajorities({ ...now, members }, around);
}

function move(now: ClusterMembers, nodeId: NodeId, address: string): ClusterMembers | undefined {
  checkAddress(address);
  const member = memberOf(now, nodeId);
  if (member.address === address && member.isMoved) return undefined;
  const neighbour = now.members.find((other) => other.address === address && other !== member);
  if (neighbour !== undefined) {
    throw new KvorumError('CONFLICT', `${address} is the address of node ${neighbour.nodeId}`);
  }
  const members = now.members.map((other) =>
    other === member ? { ...member, address, isMoved: true } : other,
  );
  return { ...now, members };
}

/**
 * Throws unless both majorities could be reached now: a change that nobody can commit would hold up
 * everything after it.
 */
function withMajorities(next: ClusterMembers, { isHeard, isCatchingUp }: Surroundings): ClusterMembers {
  const after = next.members.filter(({ role }) => role === 'voter' || role === 'joining');
  if (after.length > membersMax) {
    const fact = `${after.length} nodes would vote, the most is ${membersMax}`;
    throw new KvorumError('INVALID_ARGUMENT', `${fact}: remove one first, or replace it`);
  }
  const before = next.members.filter(({ role }) => role === 'voter' || role === 'leaving');
  for (const [voters, when] of [
    [before, 'before'],
    [after, 'after'],
  ] as const) {
    const missing = voters.flatMap(({ nodeId }) => {
      if (!isHeard(nodeId)) return [`${nodeId} is not heard from`];
      return isCatchingUp(nodeId) ? [`${nodeId} gets back what its damaged disk had lost`] : [];
    });
    if (voters.length - missing.length > voters.length / 2) continue;
    const fact = `of ${voters.length} that vote ${when} the change, ${missing.join(', ')}`;
    const advice = 'start or wait for them, or remove those that are lost first (kvorum member remove)';
    throw new KvorumError('CONFLICT', `${fact}, and no majority would be left: ${advice}`);
  }
  return next;
}

/** What is in the entry is dialed by all others, and what the node itself is started with. */
function checkAddress(address: string): void {
  const fault = addressFault(address);
  if (fault !== undefined) throw new KvorumError('INVALID_ARGUMENT', `the address "${address}" ${fault}`);
}

function memberOf({ members }: ClusterMembers, nodeId: NodeId): ClusterMember {
  const member = members.find((candidate) => candidate.nodeId === nodeId);
  if (member !== undefined) return member;
  const known = members.map((candidate) => candidate.nodeId).join(', ');
  throw new KvorumError('INVALID_ARGUMENT', `there is no member ${nodeId}; the members are ${known}`);
}
