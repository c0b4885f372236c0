// Times requests for the latency histograms, and reports those that take longer than `limits.slowRequestMs`, with
// the time spent in each phase. The writes
// of a log entry share their phases, as do the reads of a ReadIndex round, so the clock is read per entry and
// per round rather than per request. Reports contain no keys and no values.

import type { Clock, Millis, EventReporter } from '../../base/env.js';
import { DurationHistogram } from '../../base/histogram.js';
import type { LogIndex } from '../../raft/types.js';
import type { NodeEventByKind } from '../events.js';
import type { Caller } from './caller.js';
import type { ProposalBatch } from './proposals.js';

export interface SlowRequestsOptions {
  readonly clock: Pick<Clock, 'nowMs'>;
  readonly thresholdMs: Millis;
  readonly report: EventReporter<NodeEventByKind<'slowWrite' | 'slowRead'>>;
}

/** A log entry that this node proposed and has not applied yet. */
interface TimedEntry {
  readonly index: LogIndex;
  readonly batch: ProposalBatch;
  readonly proposedMs: Millis;
  syncedMs: Millis | undefined;
  committedMs: Millis | undefined;
}

/** The phases of a ReadIndex round. */
export interface ReadIndexTimes {
  readonly startedMs: Millis;
  confirmedMs: Millis | undefined;
  appliedMs: Millis | undefined;
}

export interface TimedRead {
  readonly caller: Pick<Caller, 'principal'>;
  readonly frame: { readonly kind: string; readonly timeoutMs: Millis };
  readonly deadlineMs: Millis;
  /** `undefined` for a read that needed no ReadIndex. */
  readonly readIndexTimes: ReadIndexTimes | undefined;
}

/** Small gets of one round are served together, so only the first and then one in this many is timed. */
const getsPerTimingSample = 64;

export class SlowRequests {
  readonly writeDurations = new DurationHistogram();
  /** A get that is not timed counts with the duration of the last read that was. */
  readonly readDurations = new DurationHistogram();
  private readonly options: SlowRequestsOptions;
  /** In log order, and bounded by the limits on pending writes. */
  private entries: TimedEntry[] = [];
  private syncStartedMs: Millis | undefined;
  private lastSyncDurationMs: Millis = 0;
  private lastReadIndexTimes: ReadIndexTimes | undefined;
  private untimedGetCount = 0;
  private lastReadDurationMs: Millis = 0;

  constructor(options: SlowRequestsOptions) {
    this.options = options;
  }

  nowMs(): Millis {
    return this.options.clock.nowMs();
  }

  /** The batches became consecutive entries from `firstIndex`. */
  onProposed(batches: readonly ProposalBatch[], firstIndex: LogIndex): void {
    const proposedMs = this.nowMs();
    this.syncStartedMs = proposedMs;
    batches.forEach((batch, offset) => {
      const index = firstIndex + offset;
      this.entries.push({ index, batch, proposedMs, syncedMs: undefined, committedMs: undefined });
    });
  }

  /** Everything proposed so far is on this node's disk. */
  onLogSynced(): void {
    if (this.syncStartedMs === undefined) return;
    const nowMs = this.nowMs();
    this.lastSyncDurationMs = nowMs - this.syncStartedMs;
    this.syncStartedMs = undefined;
    this.recordStageTime('syncedMs', Infinity, nowMs);
  }

  onCommitted(index: LogIndex): void {
    if (this.entries.length > 0) this.recordStageTime('committedMs', index, this.nowMs());
  }

  onEntryApplied(index: LogIndex): void {
    const entry = this.entries[0];
    if (entry?.index !== index) return;
    this.entries.shift();
    this.finishEntry(entry, 'applied');
  }

  /** The pending writes have failed, because this node no longer leads. */
  onWritesDropped(): void {
    const [oldest] = this.entries;
    if (oldest !== undefined) this.finishEntry(oldest, 'unknown');
    this.entries = [];
  }

  /** `isSmallGet`: the read was a successful get that was served inline. */
  onReadFinished({ caller, frame, deadlineMs, readIndexTimes }: TimedRead, isSmallGet: boolean): void {
    if (isSmallGet && readIndexTimes === this.lastReadIndexTimes && ++this.untimedGetCount < getsPerTimingSample)
      return;
    // The get that reached the limit was counted, but is timed now.
    this.readDurations.add(this.lastReadDurationMs, Math.min(this.untimedGetCount, getsPerTimingSample - 1));
    this.lastReadIndexTimes = readIndexTimes;
    this.untimedGetCount = 0;
    const nowMs = this.nowMs();
    const arrivedMs = deadlineMs - frame.timeoutMs;
    this.lastReadDurationMs = Math.max(0, nowMs - arrivedMs);
    this.readDurations.add(this.lastReadDurationMs);
    if (nowMs - arrivedMs < this.options.thresholdMs) return;
    const startedMs = readIndexTimes?.startedMs ?? arrivedMs;
    const confirmedMs = readIndexTimes === undefined ? arrivedMs : (readIndexTimes.confirmedMs ?? nowMs);
    const appliedMs = readIndexTimes === undefined ? arrivedMs : (readIndexTimes.appliedMs ?? nowMs);
    this.options.report({
      kind: 'slowRead',
      operation: frame.kind,
      principal: caller.principal.name,
      totalMs: Math.round(nowMs - arrivedMs),
      queueMs: Math.round(startedMs - arrivedMs),
      replicationMs: Math.round(confirmedMs - startedMs),
      applyMs: Math.round(appliedMs - confirmedMs),
      executeMs: Math.round(nowMs - appliedMs),
    });
  }

  /** Sets the time of a phase in the entries through `index` that lack it. Those are at the end of the list. */
  private recordStageTime(phase: 'syncedMs' | 'committedMs', index: LogIndex, nowMs: Millis): void {
    for (let position = this.entries.length - 1; position >= 0; position--) {
      const entry = this.entries[position] as TimedEntry;
      if (entry[phase] !== undefined) return;
      if (entry.index <= index) entry[phase] = nowMs;
    }
  }

  private finishEntry(entry: TimedEntry, outcome: 'applied' | 'unknown'): void {
    const nowMs = this.nowMs();
    const { batch, proposedMs, committedMs = nowMs } = entry;
    const oldest = batch.writes.reduce((a, b) => (b.arrivedMs < a.arrivedMs ? b : a));
    const { arrivedMs } = oldest;
    if (outcome === 'applied') for (const write of batch.writes) this.writeDurations.add(nowMs - write.arrivedMs);
    if (nowMs - arrivedMs < this.options.thresholdMs) return;
    // Followers can commit an entry before the leader's own sync ends. The sync phase is then counted only up
    // to the commit.
    const syncedMs = Math.min(entry.syncedMs ?? nowMs, committedMs);
    this.options.report({
      kind: 'slowWrite',
      operation: oldest.command.operation.kind,
      principal: oldest.caller.principal.name,
      outcome,
      totalMs: Math.round(nowMs - arrivedMs),
      queueMs: Math.round(proposedMs - arrivedMs),
      fsyncMs: Math.round(syncedMs - proposedMs),
      replicationMs: Math.round(committedMs - syncedMs),
      applyMs: Math.round(nowMs - committedMs),
      lastSyncMs: Math.round(this.lastSyncDurationMs),
      writes: batch.writes.length,
      bytes: batch.payload.length,
    });
  }
}
