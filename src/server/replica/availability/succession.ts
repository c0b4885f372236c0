// Decides which voters would lead better than a leader whose storage has stalled, and hands over to one of them
// when the store makes no progress. The Raft core uses the same choice for a hung log and for every other transfer.
//
// Leadership must not circle among members that all stall in the same way, as they do on equally slow disks or
// during the compaction that each runs. So a member that has stalled recently succeeds the leader only if the
// leader's stall is clearly worse than any of its own.

import type { Millis, NodeId } from '../../../base/env.js';
import type { ConditionReports } from './condition-reports.js';
import type { AvailabilityContext } from './context.js';

/** The leader's stall is clearly worse if it is this many times as long as the member's longest. */
export const worseStallFactor = 1.5;
/**
 * After a stall of this many times `raft.diskHungMs`, a member that has worked during the second half of that time
 * succeeds the leader whatever its past, so that one long outage does not exclude it from the next hand-over.
 */
const longStallFactor = 6;
/** The wait after a failed hand-over, as a multiple of `raft.diskHungMs`. Writes pause during each attempt. */
const retryFactor = 2;

type AvailabilityOf = (member: NodeId) => { readonly isAvailable: boolean; readonly isShortOfSpace: boolean };

export class Succession {
  private readonly context: AvailabilityContext;
  private readonly reports: ConditionReports;
  /** What was last passed to the core. */
  private unfitVoters: readonly NodeId[] = [];
  private wasStalled = false;
  private nextAttemptMs = -Infinity;

  constructor(context: AvailabilityContext, reports: ConditionReports) {
    this.context = context;
    this.reports = reports;
  }

  /** Called when the leader or the term changes. */
  reset(): void {
    this.unfitVoters = [];
    this.wasStalled = false;
    this.nextAttemptMs = -Infinity;
  }

  /** Called on the leader once per heartbeat, with the duration of its own stall. */
  tick(stallMs: Millis, availabilityOf: AvailabilityOf, nowMs: Millis): void {
    const { nodeId, raft, loop, env, config } = this.context;
    const { diskHungMs } = config.raft;
    const { voters, outgoingVoters = [] } = raft.configuration;
    const others = [...new Set([...voters, ...outgoingVoters])].filter((voter) => voter !== nodeId);
    // The core acts as soon as a log write reaches `diskHungMs`, so it needs the choice for that moment in advance.
    const available = others.filter((voter) => availabilityOf(voter).isAvailable);
    // If no voter is available during a long stall, they may all be waiting for entries that the leader cannot read.
    const isStuck = available.length === 0 && stallMs >= longStallFactor * diskHungMs;
    const candidates = isStuck ? others.filter((voter) => this.isResponding(voter, nowMs)) : available;
    const able = candidates.filter((voter) => this.doesBetter(voter, Math.max(stallMs, diskHungMs), nowMs));
    const withSpace = able.filter((voter) => !availabilityOf(voter).isShortOfSpace);
    const fit = withSpace.length > 0 ? withSpace : able;
    this.updateCore(others.filter((voter) => !fit.includes(voter)));
    // After a pause of the process, the first tick comes before the calls that have finished meanwhile.
    const isConfirmed = this.wasStalled && stallMs > diskHungMs;
    this.wasStalled = stallMs > diskHungMs;
    if (!isConfirmed || fit.length === 0 || raft.isTransferring || nowMs < this.nextAttemptMs) return;
    this.nextAttemptMs = nowMs + retryFactor * diskHungMs + config.raft.electionTimeoutMsMax;
    env.report({ kind: 'handsOverForStore', forMs: stallMs });
    loop.step({ kind: 'transferLeadership' });
  }

  private isResponding(voter: NodeId, nowMs: Millis): boolean {
    const { raft, config } = this.context;
    const lastContactMs = raft.progress().find(({ peer }) => peer === voter)?.lastContactMs ?? -Infinity;
    return nowMs - lastContactMs <= config.raft.electionTimeoutMsMax;
  }

  private doesBetter(voter: NodeId, ownStallMs: Millis, nowMs: Millis): boolean {
    if (this.reports.conditionOf(voter, nowMs).stallMs > 0) return false;
    const stalls = this.reports.stallsOf(voter, nowMs);
    if (stalls === undefined || ownStallMs > worseStallFactor * stalls.longestMs) return true;
    const longStallMs = longStallFactor * this.context.config.raft.diskHungMs;
    return ownStallMs >= longStallMs && nowMs - stalls.lastSeenMs >= longStallMs / 2;
  }

  private updateCore(unfitVoters: readonly NodeId[]): void {
    if (unfitVoters.join() === this.unfitVoters.join()) return;
    this.unfitVoters = unfitVoters;
    this.context.loop.step({ kind: 'unfitSuccessors', peers: unfitVoters });
  }
}
