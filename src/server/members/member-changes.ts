// The leader's side of membership changes: validates requests, proposes one change at a time, and responds
// once the whole change is applied locally. The cluster secret is never sent to a joining node before its
// entry is committed. See newcomers.ts for automatic changes, next-members.ts for the resulting
// configuration, and raft/membership-change.ts for joint consensus.

import { assertNever } from '../../base/assert.js';
import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { memberChangesLevel } from '../../kv/format-level.js';
import type { LogIndex } from '../../raft/types.js';
import type { ChangeMemberRequest, JoinRequest, MembersRequest } from '../../wire/clients/requests.js';
import { encodeMembers, votersOf, type ClusterMembers } from '../../wire/commands/members.js';
import { errorAnswer, type AnswerFrame, type Caller } from '../front/caller.js';
import type { Membership } from '../cluster/formation-record.js';
import { removedError } from '../cluster/identity.js';
import { heardLately, isLeading, isSettled, type MemberChangesContext } from './context.js';
import { isProved, sealFor } from './introduction.js';
import { LeadershipTransfers } from './leadership-transfers.js';
import { memberList } from './member-list.js';
import { Newcomers, type ExpectedNode } from './newcomers.js';
import { displacedVoters, memberWith, nextMembers, type MemberChange } from './next-members.js';
import { tokenKey } from './token.js';

/** The limit on membership requests waiting for a response. */
const pendingMax = 16;
/** Before a change, each majority must have responded within this many heartbeat intervals. */
const answeredHeartbeats = 3;

export type MemberRequest = MembersRequest | ChangeMemberRequest | JoinRequest;

/** The caller of a change, and the response to send once it is complete. */
interface Asked {
  readonly caller: Caller;
  readonly requestId: number;
  answer(): AnswerFrame;
}

interface Pending extends Asked {
  /** The index of the proposed entry, which may not be the last one of the change. */
  readonly index: LogIndex;
}

export class MemberChanges {
  private readonly context: MemberChangesContext;
  private readonly newcomers: Newcomers;
  private readonly transfers: LeadershipTransfers;
  private pending: Pending[] = [];

  constructor(context: MemberChangesContext) {
    this.context = context;
    this.newcomers = new Newcomers(context, (change) => void this.propose(change));
    this.transfers = new LeadershipTransfers(context);
  }

  /** As `Newcomers.expect`. */
  expect(node: ExpectedNode): void {
    this.newcomers.expect(node);
  }

  request(caller: Caller, frame: MemberRequest): void {
    const { requestId } = frame;
    try {
      this.checkLeads();
      switch (frame.kind) {
        case 'members':
          caller.answer({ kind: 'members', requestId, members: memberList(this.context, this.newcomers) });
          return;
        case 'changeMember':
          this.change(caller, frame);
          return;
        case 'join':
          this.join(caller, frame);
          return;
        default:
          assertNever(frame);
      }
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      const { code, message } = error;
      if (frame.kind !== 'members' && code !== 'NOT_LEADER' && code !== 'OVERLOADED') {
        this.context.env.report({ kind: 'memberChangeRefused', code, reason: message });
      }
      caller.answer(errorAnswer(requestId, code, message));
    }
  }

  /** Called after entries are applied, so it must be cheap when no request is pending. */
  applied(): void {
    if (this.pending.length > 0) this.check();
  }

  /** The peer has applied the log through `index` (applied-probe.ts). */
  peerApplied(peer: NodeId, index: LogIndex): void {
    const { raft, loop, peers } = this.context;
    // A member that is being repaired cannot lead, whatever its applied index.
    if (raft.role !== 'leader' || peers.isCatchingUp(peer)) return;
    loop.step({ kind: 'peerApplied', peer, index });
    this.transfers.peerApplied(peer, index);
  }

  /** Called periodically. */
  check(): void {
    const { raft, view, nodeId, fail } = this.context;
    if (this.pending.length > 0 && isSettled(this.context)) {
      const done = this.pending.filter(({ index }) => index <= raft.configurationIndex);
      this.pending = this.pending.filter(({ index }) => index > raft.configurationIndex);
      for (const { caller, answer } of done) caller.answer(answer());
    }
    this.transfers.check();
    this.newcomers.check();
    // A removed leader transfers leadership before it stops.
    if (view.isRemoved(nodeId) && raft.role !== 'leader') fail(removedError(nodeId));
  }

  /**
   * Fails the pending requests. Their entries may still be committed, which a retry at the next leader
   * reveals.
   */
  leadershipEnded(): void {
    const message = 'this node lost leadership before the change was committed; retry at the new leader';
    for (const { caller, requestId } of this.pending.splice(0)) {
      caller.answer(errorAnswer(requestId, 'NOT_LEADER', message));
    }
    this.newcomers.leadershipEnded();
  }

  private change(caller: Caller, frame: ChangeMemberRequest): void {
    const { requestId, nodeId, by = '', address = '' } = frame;
    const asked: Asked = { caller, requestId, answer: () => ({ kind: 'memberChanged', requestId }) };
    switch (frame.change) {
      case 'promote':
        this.newcomers.checkCaughtUp(nodeId);
        this.make({ kind: 'promote', nodeIds: [nodeId] }, asked);
        return;
      case 'replace':
        this.newcomers.checkCaughtUp(by);
        this.make({ kind: 'replace', nodeId, by }, asked);
        return;
      case 'remove':
        this.make({ kind: 'remove', nodeId }, asked);
        return;
      case 'move':
        this.make({ kind: 'move', nodeId, address }, asked);
        return;
      case 'transfer':
        this.transfers.begin(caller, frame);
        return;
      default:
        assertNever(frame.change);
    }
  }

  private join(caller: Caller, frame: JoinRequest): void {
    const { requestId, tokenId, expiresMs, name, instanceId, address, isLearner, replaces } = frame;
    const { env, formatLevel } = this.context;
    const key = tokenKey(this.context.membership().secret, tokenId, expiresMs);
    if (!isProved(frame, key)) {
      throw new KvorumError(
        'DENIED',
        'the token was not issued by this cluster: create a new one on the machine of a member (kvorum member token)',
      );
    }
    const seal = sealFor(frame, key, env.entropy);
    if (expiresMs <= env.clock.wallMs()) {
      throw new KvorumError(
        'DENIED',
        `the token expired at ${new Date(expiresMs).toISOString()}: create a new one (kvorum member token)`,
      );
    }
    if (frame.formatLevelMax < formatLevel) {
      throw new KvorumError(
        'FORMAT',
        `node ${name} supports format levels up to ${frame.formatLevelMax}, but the cluster is at ${formatLevel}: upgrade its software first`,
      );
    }
    const token = { tokenId, expiresMs };
    const answer = (): AnswerFrame => ({
      kind: 'joined',
      requestId,
      ...seal(this.membershipOf(instanceId)),
    });
    const change = { kind: 'join', name, instanceId, address, isLearner, replaces, token } as const;
    this.make(change, { caller, requestId, answer });
  }

  /** Proposes the change, or throws if it is not allowed. Responds immediately if it is already in effect. */
  private make(change: MemberChange, asked: Asked): void {
    // Checked before proposing, so that a rejected change never takes effect.
    if (this.pending.length >= pendingMax) {
      throw new KvorumError(
        'OVERLOADED',
        `${pendingMax} membership changes are already pending: try again later`,
      );
    }
    const index = this.propose(change) ?? this.context.raft.configurationIndex;
    this.pending.push({ ...asked, index });
    this.check();
  }

  /** Returns the index of the entry, or `undefined` if nothing has to change. */
  private propose(change: MemberChange): LogIndex | undefined {
    const { loop, view, env, peers } = this.context;
    const underWay = 'another membership change is in progress; retry';
    if (!isSettled(this.context)) throw new KvorumError('OVERLOADED', underWay);
    const around = {
      wallMs: env.clock.wallMs(),
      isHeard: heardLately(this.context),
      isCatchingUp: (peer: string) => peers.isCatchingUp(peer),
      addressOf: (peer: string) => view.addressOf(peer),
    };
    const next = nextMembers(view.current, change, around);
    if (next === undefined) return undefined;
    this.checkSoftware();
    this.checkAnswers(next, displacedVoters(view.current, next, around));
    const proposals = [{ kind: 'configuration' as const, payload: encodeMembers(next) }];
    const result = loop.step({ kind: 'propose', proposals })?.proposal;
    if (result?.accepted === true) return result.firstIndex;
    if (result?.reason === 'notLeader' || result === undefined) this.checkLeads();
    throw new KvorumError(
      'OVERLOADED',
      result?.reason === 'changing' ? underWay : 'the log cannot accept more entries right now; retry',
    );
  }

  /**
   * Requires very recent responses from each majority. A member that has just died is detected only later,
   * and a change that depends on it would block itself and every later entry. If the voters change, only
   * members that can vote count (next-members.ts). A response from before an address change does not count:
   * the member must be connected at its current address.
   */
  private checkAnswers(next: ClusterMembers, displaced: readonly NodeId[]): void {
    const { raft, nodeId, env, config, peers, view } = this.context;
    const dialed = view.others.map((other) => other.nodeId);
    const sinceMs = env.clock.nowMs() - answeredHeartbeats * config.raft.heartbeatIntervalMs;
    const { voters, outgoingVoters } = votersOf(next);
    const answered = new Set([nodeId]);
    for (const { peer, hasAnswered, heardMs } of raft.progress()) {
      if (outgoingVoters !== undefined && peers.isCatchingUp(peer)) continue;
      if (!peers.isUp(peer) || !dialed.includes(peer)) continue;
      if (hasAnswered && heardMs >= sinceMs) answered.add(peer);
    }
    for (const voter of displaced) answered.delete(voter);
    for (const half of [voters, outgoingVoters ?? voters]) {
      const missing = half.filter((voter) => !answered.has(voter));
      if (2 * missing.length < half.length) continue;
      throw new KvorumError(
        'OVERLOADED',
        `the change needs a recent response from ${missing.join(', ')}; retry`,
      );
    }
  }

  /** Software without support for membership changes would keep using the old configuration. */
  private checkSoftware(): void {
    const { view, peers } = this.context;
    const isOld = (peer: string): boolean => (peers.formatLevelMaxOf(peer) ?? Infinity) < memberChangesLevel;
    const tooOld = view.others.filter(({ nodeId }) => isOld(nodeId)).map(({ nodeId }) => nodeId);
    if (tooOld.length === 0) return;
    throw new KvorumError(
      'CONFLICT',
      `the software of ${tooOld.join(', ')} does not support membership changes: upgrade it first`,
    );
  }

  private checkLeads(): void {
    if (isLeading(this.context)) return;
    const { raft, nodeId } = this.context;
    const who = raft.leaderId === undefined ? 'no leader is known' : `the leader is node ${raft.leaderId}`;
    throw new KvorumError('NOT_LEADER', `node ${nodeId} is not the leader; ${who}`);
  }

  /** The membership to send to the node with this instance id. */
  private membershipOf(instanceId: string): Membership {
    const { view, raft } = this.context;
    const { formation, secret } = this.context.membership();
    const memberId = memberWith(view.current, instanceId)?.nodeId;
    const members = { index: raft.configurationIndex, payload: encodeMembers(view.current) };
    return { formation, secret, memberId, members };
  }
}
