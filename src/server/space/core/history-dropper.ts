// Makes history give way to a full disk. Each member reports its shortage of space to the leader, and the leader
// chooses a compaction that ends the largest shortage of a voter (history-drop-rule.ts). Space returns only some
// time after a compaction, so the leader uses only what a member has measured after freeing all that it could.

import type { Millis, NodeId } from '../../../base/env.js';
import type { Revision } from '../../../kv/commands.js';
import type { SpaceReport } from '../../../wire/peers/frames.js';
import type { NodeEvent, NodeEventByKind } from '../../events.js';
import { decideHistoryDrop, type SpaceNeed } from './history-drop-rule.js';
import type { SpaceSample } from './io.js';

export type HistoryDropped = NodeEventByKind<'historyDropped'>;
export type HistoryKept = NodeEventByKind<'historyKept'>;

/** A member reports twice a second, so a report of this age is from a member that has stopped or is cut off. */
const reportTtlMs: Millis = 5_000;
/** How long `status` shows that history was dropped. */
const dropWarningMs: Millis = 3_600_000;

export class HistoryDropper {
  /** The drops that `status` shows, as one period. */
  recentDrops: (HistoryDropped & { readonly atMs: Millis }) | undefined;
  /** Why this leader drops nothing for a shortage. */
  refusal: HistoryKept | undefined;
  private readonly isEnabled: boolean;
  /** The latest report of each member that is short of space, including this one. */
  private readonly reportByMember = new Map<NodeId, SpaceReport & { readonly receivedMs: Millis }>();
  /** The compacted revision at the previous measurement, if no space was waiting to be freed then. */
  private idleAtRevision: Revision | undefined;
  private wasShort = false;
  /** The latest compaction that was proposed. It is reported once it has been applied. */
  private proposedDrop: HistoryDropped | undefined;

  constructor(isEnabled: boolean) {
    this.isEnabled = isEnabled;
  }

  /** This member's report after a measurement, while it is short of space and once afterwards. */
  buildReport(need: SpaceNeed | undefined, isIdle: boolean, compactedRevision: Revision): SpaceReport | undefined {
    // A measurement takes time, so it counts only if the store was already idle at the previous one.
    const isSettled = isIdle && this.wasShort && this.idleAtRevision === compactedRevision;
    this.idleAtRevision = isIdle ? compactedRevision : undefined;
    if (need === undefined && !this.wasShort) return undefined;
    this.wasShort = need !== undefined;
    const { neededBytes = 0, wantedBytes = 0 } = need ?? {};
    return { kind: 'spaceReport', neededBytes, wantedBytes, compactedRevision, isSettled };
  }

  /**
   * A shortage counts only if it was reported while the member followed the log. A member that receives a snapshot
   * holds two stores for a while, and the replica that starts afterwards does not withdraw the earlier reports.
   */
  receive(member: NodeId, report: SpaceReport, { followers, nowMs }: Pick<SpaceSample, 'followers' | 'nowMs'>): void {
    const isFollowingLog = !followers.some(({ peer, mode }) => peer === member && mode !== 'replicate');
    if (report.neededBytes === 0) this.reportByMember.delete(member);
    else if (isFollowingLog) this.reportByMember.set(member, { ...report, receivedMs: nowMs });
  }

  /** Reports a drop that has been applied, and forgets what is outdated. */
  update({ role, followers, history, nowMs }: SpaceSample, events: NodeEvent[]): void {
    for (const [member, { receivedMs }] of this.reportByMember) {
      const getsSnapshot = followers.some(({ peer, mode }) => peer === member && mode === 'snapshot');
      if (role === 'follower' || getsSnapshot || nowMs - receivedMs > reportTtlMs) this.reportByMember.delete(member);
    }
    if (this.refusal !== undefined && !this.reportByMember.has(this.refusal.member)) this.refusal = undefined;
    if (this.recentDrops !== undefined && nowMs - this.recentDrops.atMs > dropWarningMs) this.recentDrops = undefined;
    const drop = this.proposedDrop;
    if (drop === undefined || history.compactedRevision < drop.revision) return;
    this.proposedDrop = undefined;
    // The proposal was lost with the leadership, and another compaction went further.
    if (history.compactedRevision > drop.revision && role === 'follower') return;
    events.push(drop);
    const { fromRevision, fromMs } = this.recentDrops ?? drop;
    const freedBytes = drop.freedBytes + (this.recentDrops?.freedBytes ?? 0);
    this.recentDrops = { ...drop, fromRevision, fromMs, freedBytes, atMs: nowMs };
  }

  /** The revision that the leader should compact to now, or `undefined`. The caller must propose it. */
  takeRevisionToCompact(
    { history, voters }: SpaceSample,
    clusterTimeMs: Millis,
    events: NodeEvent[],
  ): Revision | undefined {
    const fromRevision = history.compactedRevision;
    const reports = [...this.reportByMember].filter(
      ([member, report]) => report.isSettled && report.compactedRevision === fromRevision && voters.includes(member),
    );
    if (reports.length === 0) return undefined;
    let chosen: HistoryDropped | undefined;
    let refusal: HistoryKept | undefined;
    for (const [member, need] of reports) {
      const decision = decideHistoryDrop(history, need, clusterTimeMs);
      if (decision.kind !== 'drop' || !this.isEnabled) {
        const reason = decision.kind === 'notTheCause' || this.isEnabled ? decision.kind : 'turnedOff';
        if (reason !== 'drop') refusal ??= { kind: 'historyKept', member, reason, neededBytes: need.neededBytes };
      } else if (decision.revision > (chosen?.revision ?? 0)) {
        const fromMs = Math.min(history.writtenAtMs(fromRevision + 1) ?? Infinity, decision.throughMs);
        chosen = { ...decision, kind: 'historyDropped', member, fromRevision, fromMs };
      }
    }
    if (refusal !== undefined && (refusal.member !== this.refusal?.member || refusal.reason !== this.refusal.reason))
      events.push(refusal);
    this.refusal = refusal;
    this.proposedDrop = chosen ?? this.proposedDrop;
    return chosen?.revision;
  }
}
