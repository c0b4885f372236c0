// Sends this member's condition to the other members, and keeps theirs. A healthy member sends nothing. A member
// with a problem repeats its report, and a report that is not repeated expires, so a lost frame does no lasting harm.

import type { Millis, NodeId } from '../../../base/env.js';
import type { MemberCondition } from '../../../wire/peers/frames.js';
import type { AvailabilityContext } from './context.js';
import { forgetFormerMembers } from './former-members.js';

const repeatIntervalMs: Millis = 500;
/** How long a member's longest stall is remembered, for the choice of a successor. */
const stallMemoryMs: Millis = 600_000;

const healthy: MemberCondition = { fault: '', stallMs: 0, isShortOfSpace: false };

/** A member's stalls, none of which was more than `stallMemoryMs` before the next. */
export interface StallHistory {
  readonly longestMs: Millis;
  readonly lastSeenMs: Millis;
}

export class ConditionReports {
  private readonly context: AvailabilityContext;
  /** Only members can send reports, which bounds these tables. */
  private readonly reportsByPeer = new Map<NodeId, { readonly condition: MemberCondition; readonly atMs: Millis }>();
  private readonly stallsByPeer = new Map<NodeId, StallHistory>();
  private readonly shortOfSpaceAtMsByPeer = new Map<NodeId, Millis>();
  private lastSent = { condition: healthy, atMs: -Infinity };

  constructor(context: AvailabilityContext) {
    this.context = context;
  }

  /** Sends the condition if it has changed or is due again. Called once per heartbeat. */
  publish(condition: MemberCondition, nowMs: Millis): void {
    const { view, peers } = this.context;
    const isRepeatDue = !isAlike(condition, healthy) && nowMs - this.lastSent.atMs >= repeatIntervalMs;
    if (!isRepeatDue && isAlike(condition, this.lastSent.condition)) return;
    this.lastSent = { condition, atMs: nowMs };
    for (const { nodeId } of view.otherMembers) peers.sendCondition(nodeId, { kind: 'condition', ...condition });
  }

  receive(peer: NodeId, condition: MemberCondition): void {
    const nowMs = this.context.env.clock.nowMs();
    this.reportsByPeer.set(peer, { condition, atMs: nowMs });
    if (condition.isShortOfSpace) this.shortOfSpaceAtMsByPeer.set(peer, nowMs);
    if (condition.stallMs === 0) return;
    const longestMs = Math.max(condition.stallMs, this.stallsOf(peer, nowMs)?.longestMs ?? 0);
    this.stallsByPeer.set(peer, { longestMs, lastSeenMs: nowMs });
  }

  conditionOf(peer: NodeId, nowMs: Millis): MemberCondition {
    const report = this.reportsByPeer.get(peer);
    const lifetimeMs = 2 * repeatIntervalMs + this.context.config.raft.electionTimeoutMsMax;
    return report === undefined || nowMs - report.atMs > lifetimeMs ? healthy : report.condition;
  }

  stallsOf(peer: NodeId, nowMs: Millis): StallHistory | undefined {
    const stalls = this.stallsByPeer.get(peer);
    return stalls === undefined || nowMs - stalls.lastSeenMs > stallMemoryMs ? undefined : stalls;
  }

  /** How long ago the peer last reported a shortage of space; `Infinity` if it never did. */
  msSinceShortage(peer: NodeId, nowMs: Millis): Millis {
    return nowMs - (this.shortOfSpaceAtMsByPeer.get(peer) ?? -Infinity);
  }

  /** Forgets the nodes that are no longer members. */
  retainOnly(memberIds: readonly NodeId[]): void {
    forgetFormerMembers(this.reportsByPeer, memberIds);
    forgetFormerMembers(this.stallsByPeer, memberIds);
    forgetFormerMembers(this.shortOfSpaceAtMsByPeer, memberIds);
  }
}

/** Whether two conditions differ only in their durations. */
function isAlike(one: MemberCondition, other: MemberCondition): boolean {
  return (
    (one.fault === '') === (other.fault === '') &&
    (one.stallMs === 0) === (other.stallMs === 0) &&
    (one.slowSyncMs === undefined) === (other.slowSyncMs === undefined) &&
    one.disconnectedPeers?.join() === other.disconnectedPeers?.join() &&
    one.isShortOfSpace === other.isShortOfSpace
  );
}
