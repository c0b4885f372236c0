// Tracks the committed entries that a follower has not applied. It decides how fast the follower asks the leader to
// write, and when the follower accepts no more entries, which bounds its log under any leader.

import type { Millis } from '../../../base/env.js';
import type { Raft } from '../../../raft/raft.js';
import type { LogIndex } from '../../../raft/types.js';
import type { Wal } from '../../../storage/wal/wal.js';
import type { NodeConfig } from '../../config/node-config.js';
import { RecentRate } from './recent-rate.js';

export interface ApplyBacklogContext {
  readonly config: {
    readonly snapshot: Pick<NodeConfig['snapshot'], 'logBytesMax'>;
    readonly wal: Pick<NodeConfig['wal'], 'quotaBytes'>;
    readonly raft: Pick<NodeConfig['raft'], 'inFlightBytesMax'>;
  };
  readonly raft: Pick<Raft, 'appliedIndex' | 'commitIndex'>;
  readonly wal: Pick<Wal, 'entryBytesBetween'>;
}

/** A follower asks for a limit once an entry has waited this long. */
const lagMsMin: Millis = 500;
/** The limit stays this long after the last such wait. Without it, the writers would rebuild the backlog at once. */
const limitMemoryMs: Millis = 10_000;
/** The limit steers the backlog towards what the follower applies in this time. */
const targetLagMs: Millis = 1_000;
/** The bounds of the limit, as multiples of the rate at which the follower has lately applied entries. */
const rateFactorMin = 0.25;
const rateFactorMax = 2;
/** The lowest limit fills the log in this many seconds, so ordinary load continues beside a hung store. */
const fillSecondsMax = 1_024;
const rateMemoryMs: Millis = 2_000;

/** The unapplied entries at which a follower accepts no more. The rest of the quota is for entries in transit. */
export function unappliedBytesMax({ snapshot, wal }: Pick<ApplyBacklogContext['config'], 'snapshot' | 'wal'>): number {
  return Math.min(snapshot.logBytesMax, wal.quotaBytes / 4);
}

export class ApplyBacklog {
  private readonly context: ApplyBacklogContext;
  private readonly rate = new RecentRate(rateMemoryMs);
  private lastSample: { readonly appliedIndex: LogIndex; readonly atMs: Millis };
  /** An index that is not known to be applied, and when it was seen to be committed. */
  private awaited: { readonly index: LogIndex; readonly sinceMs: Millis };
  private limitUntilMs: Millis = -Infinity;
  private wasFull = false;

  constructor(context: ApplyBacklogContext, nowMs: Millis) {
    this.context = context;
    this.lastSample = { appliedIndex: context.raft.appliedIndex, atMs: nowMs };
    this.awaited = { index: 0, sinceMs: nowMs };
  }

  /** Uncommitted entries do not count. Only further entries could commit or replace them. */
  get bytes(): number {
    const { raft, wal } = this.context;
    return raft.commitIndex > raft.appliedIndex ? wal.entryBytesBetween(raft.appliedIndex, raft.commitIndex) : 0;
  }

  /**
   * Whether entries must be refused. Applying needs no further message, so this always ends. It ends only when there
   * is space for all that the leader sends at once, because the leader would otherwise send most entries many times.
   */
  checkFull(): boolean {
    const { config } = this.context;
    const bytesMax = unappliedBytesMax(config);
    const marginBytes = this.wasFull ? Math.min(bytesMax / 4, config.raft.inFlightBytesMax) : 0;
    this.wasFull = this.bytes > bytesMax - marginBytes;
    return this.wasFull;
  }

  /** The rate of new entries that this member asks for; `Infinity` if it keeps up. */
  limitBytesPerSecond(nowMs: Millis): number {
    if (nowMs >= this.limitUntilMs) return Infinity;
    const { bytesPerSecond } = this.rate;
    const bytesPerSecondMin = unappliedBytesMax(this.context.config) / fillSecondsMax;
    const factor = (bytesPerSecond * targetLagMs) / (1_000 * Math.max(1, this.bytes));
    return Math.max(bytesPerSecondMin, bytesPerSecond * Math.min(rateFactorMax, Math.max(rateFactorMin, factor)));
  }

  /** Called once per heartbeat. */
  sample(nowMs: Millis): void {
    const { raft, wal } = this.context;
    const { appliedIndex, commitIndex } = raft;
    const { appliedIndex: earlierIndex, atMs } = this.lastSample;
    if (appliedIndex === earlierIndex && commitIndex > appliedIndex) this.rate.recordWait(nowMs - atMs);
    else this.rate.record(wal.entryBytesBetween(earlierIndex, appliedIndex), nowMs - atMs);
    this.lastSample = { appliedIndex, atMs: nowMs };
    if (appliedIndex >= this.awaited.index) this.awaited = { index: commitIndex, sinceMs: nowMs };
    else if (nowMs - this.awaited.sinceMs >= lagMsMin) this.limitUntilMs = nowMs + limitMemoryMs;
  }
}
