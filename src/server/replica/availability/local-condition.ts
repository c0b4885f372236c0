// Determines whether this member stores and applies entries, from its unfinished storage calls and from how long
// committed entries have waited to be applied.

import type { Millis } from '../../../base/env.js';
import { formatDuration } from '../../../base/units.js';
import type { MemberCondition } from '../../../wire/peers/frames.js';
import { FollowerLag } from '../follower-lag.js';
import type { AvailabilityContext } from './context.js';

/** With this interval, `FollowerLag` covers five minutes, which is more than the largest `raft.diskHungMs`. */
export const indexSampleIntervalMs: Millis = 500;

/** A longer sync is reported as slow. With the default timeouts, the status warns from the same duration. */
const slowSyncMsMin: Millis = 200;

export class LocalCondition {
  /** When each index was known to be committed. */
  readonly commitTimes = new FollowerLag();
  private readonly context: AvailabilityContext;
  private readonly isShortOfSpace: () => boolean;

  constructor(context: AvailabilityContext, isShortOfSpace: () => boolean) {
    this.context = context;
    this.isShortOfSpace = isShortOfSpace;
  }

  /** The age of the oldest committed entry that is not applied. */
  applyLagMs(nowMs: Millis): Millis {
    return this.commitTimes.lagMsForIndex(this.context.stateMachine.appliedIndex, nowMs);
  }

  /** The slowest recent sync of the log, including one in progress. */
  slowestSyncMs(nowMs: Millis): Millis {
    const { raft } = this.context;
    return Math.round(Math.max(raft.slowestSyncMs, nowMs - (raft.diskBusySinceMs ?? nowMs)));
  }

  /** The problems that leave this member available. */
  details(nowMs: Millis): Pick<MemberCondition, 'disconnectedPeers' | 'slowSyncMs'> {
    const { view, peers } = this.context;
    const disconnected = view.otherMembers.map(({ nodeId }) => nodeId).filter((peer) => !peers.isUp(peer));
    const syncMs = this.slowestSyncMs(nowMs);
    return {
      disconnectedPeers: disconnected.length > 0 ? disconnected : undefined,
      slowSyncMs: syncMs > slowSyncMsMin ? syncMs : undefined,
    };
  }

  assess(nowMs: Millis): MemberCondition {
    const { raft, storageCalls, config } = this.context;
    const { diskHungMs } = config.raft;
    const logWriteMs = nowMs - (raft.diskBusySinceMs ?? nowMs);
    const storeWriteMs = storageCalls.oldest('batch write to')?.forMs ?? 0;
    const applyLagMs = this.applyLagMs(nowMs);
    // Any other call, such as a read for a backup, matters only while entries wait to be applied.
    const blockedApplyMs = Math.min(applyLagMs, storageCalls.oldest()?.forMs ?? 0);
    let fault = '';
    if (logWriteMs > diskHungMs) fault = `a write to its log has taken ${formatDuration(logWriteMs)}`;
    else if (storeWriteMs > diskHungMs) fault = `a write to its store has taken ${formatDuration(storeWriteMs)}`;
    else if (applyLagMs > diskHungMs) fault = describeApplyLag(applyLagMs);
    const stallMs = Math.round(Math.max(logWriteMs, storeWriteMs, blockedApplyMs));
    // A stall is announced early, so that a leader whose disk is just as slow knows of it before it hands over.
    return { fault, stallMs: stallMs >= diskHungMs / 2 ? stallMs : 0, isShortOfSpace: this.isShortOfSpace() };
  }
}

function describeApplyLag(lagMs: Millis): string {
  return `it has not applied entries that were committed ${formatDuration(lagMs)} ago`;
}
