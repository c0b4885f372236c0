// Decides when a node saves its next scheduled backup, and tracks the outcome for the metrics and the status.
// One attempt runs at a time. A failure is reported and retried, and never stops the node.

import { exponentialBackoffMs } from '../../base/backoff.js';
import type { Clock, Millis, EventReporter, TimerHandle, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { BackupSchedule } from '../config/backup.js';
import type { NodeEvent } from '../events.js';
import type { BackupDirectory, YieldPoint, StoredBackup } from './backup-directory.js';
import type { BackupOrigin } from './encrypted-file.js';
import { backupPeriod } from './periods.js';

type BackupDestination = Pick<BackupDirectory, 'findNewest' | 'save' | 'prune'>;

export interface BackupSchedulerOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly report: EventReporter<NodeEvent>;
  readonly schedule: BackupSchedule;
  /** `undefined` until the node knows its cluster. */
  directory(): BackupDestination | undefined;
  /** Starts a new backup; `undefined` while no replica runs. */
  openBackup(signal: AbortSignal): PendingBackup | undefined;
}

/** A backup that is being read from the node. */
export interface PendingBackup {
  /** The bytes of the backup, read lazily. */
  readonly chunks: AsyncIterable<Uint8Array>;
  /** Whether the backup has not begun because the node is still joining, or has received data since the last call. */
  isWaitingForCatchUp(): boolean;
  /** Whether the backup ended because the node replaced its data, as it does when it installs a snapshot. */
  wasDataReplaced(): boolean;
}

export interface BackupStats {
  readonly intervalMs: Millis;
  /** The age of the newest verified backup or, if there is none, of the scheduler. */
  readonly ageMs: Millis;
  /** When the newest verified backup was saved, in Unix milliseconds. */
  readonly savedMs: number | undefined;
  /** The time that no backup covers between those that this process has saved and still keeps. */
  readonly gapMs: Millis;
  /** Why the last attempt failed; `undefined` if it succeeded. */
  readonly failure: string | undefined;
}

/** How often the scheduler checks whether the node has started. */
const nodeStartPollMs: Millis = 200;
/** An attempt that makes no progress for this long has failed. */
const stallTimeoutMs: Millis = 60_000;
const retryMsMin: Millis = 5_000;
const retryMsMax: Millis = 900_000;
/** How long `stop` waits for an attempt to remove its partial file. */
const stopTimeoutMs: Millis = 1_000;
/** After a restart, a backup that is dated more than this far in the future does not count as the newest. */
const clockSkewMsMax: Millis = 60_000;

export class BackupScheduler {
  private readonly options: BackupSchedulerOptions;
  private timer: TimerHandle | undefined;
  private runningAttempt: { readonly abortController: AbortController; readonly ended: Promise<void> } | undefined;
  private hasReadDirectory = false;
  private lastSavedMs: number | undefined;
  /** On the monotonic clock: when the newest backup was saved, or else when the scheduler was created. */
  private intervalStartMs: Millis;
  /** The uncovered time before each kept backup but the oldest. */
  private readonly gapsMs: Millis[] = [];
  /** Where the period of the last backup that this process saved ends, in Unix milliseconds. */
  private coveredUntilMs: number | undefined;
  private lastFailure: string | undefined;
  private retryCount = 0;
  private isStopped = false;

  constructor(options: BackupSchedulerOptions) {
    this.options = options;
    this.intervalStartMs = options.clock.nowMs();
  }

  get stats(): BackupStats {
    const { schedule, clock } = this.options;
    const { lastSavedMs, lastFailure } = this;
    return {
      intervalMs: schedule.intervalMs,
      ageMs: clock.nowMs() - this.intervalStartMs,
      savedMs: lastSavedMs,
      gapMs: this.gapsMs.reduce((sum, gapMs) => sum + gapMs, 0),
      failure: lastFailure,
    };
  }

  start(): void {
    this.runAfter(0);
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    this.clearTimer();
    const { runningAttempt } = this;
    if (runningAttempt === undefined) return;
    runningAttempt.abortController.abort(new KvorumError('ABORTED', 'the node is stopping'));
    const { timers } = this.options;
    await new Promise<void>((resolve) => {
      const deadline = timers.set(stopTimeoutMs, resolve);
      void runningAttempt.ended.then(() => timers.clear(deadline)).then(resolve);
    });
  }

  private runAfter(delayMs: Millis): void {
    this.setTimer(delayMs, () => {
      const abortController = new AbortController();
      const ended = this.run(abortController)
        .catch((error: unknown) => {
          // A stall was reported when it was detected, and a stop is no failure.
          if (!abortController.signal.aborted) this.onFailure(error);
          return this.nextRetryMs();
        })
        .then((nextMs) => {
          this.runningAttempt = undefined;
          this.runAfter(nextMs);
        });
      this.runningAttempt = { abortController, ended };
    });
  }

  /** Saves a backup if one is due. Resolves with the time until the next check. */
  private async run(aborter: AbortController): Promise<Millis> {
    const { clock, schedule, report } = this.options;
    const directory = this.options.directory();
    if (directory === undefined) return nodeStartPollMs;
    let source: PendingBackup | undefined = undefined;
    const step = this.watchProgress(aborter, () => source?.isWaitingForCatchUp() === true);
    if (!this.hasReadDirectory) {
      const found = await directory.findNewest(clock.wallMs() + clockSkewMsMax, step);
      if (found !== undefined) this.recordNewestBackup(found);
      this.hasReadDirectory = true;
      if (found !== undefined && this.msUntilNextBackup() > 0) {
        this.onSuccess();
        return this.msUntilNextBackup();
      }
    }
    source = this.options.openBackup(aborter.signal);
    if (source === undefined) return nodeStartPollMs;
    const startedMs = clock.nowMs();
    const saved = await directory.save(source.chunks, step).catch((error: unknown) => {
      if (!source.wasDataReplaced()) throw error;
    });
    if (saved === undefined) return nodeStartPollMs;
    this.recordGapBefore(saved);
    this.recordNewestBackup(saved);
    const tookMs = Math.round(clock.nowMs() - startedMs);
    report({ kind: 'backupSaved', file: saved.file, revision: saved.header.revision, tookMs });
    try {
      await directory.prune(saved, schedule.keep, step);
      this.onSuccess();
    } catch (error) {
      // Do not retry early: a retry would save another backup, and the extra backups would displace the older
      // ones ahead of time.
      if (!aborter.signal.aborted) this.onFailure(error, 'it was saved, but an old backup could not be deleted: ');
    }
    // If backups take longer than the interval, still pause between them, so that the node is not saving
    // backups all the time.
    return Math.max(this.msUntilNextBackup(), Math.min(tookMs, schedule.intervalMs));
  }

  /**
   * Aborts the attempt if it stalls. Each step restarts that timeout and yields to the event loop. The wait for the
   * node to catch up is no stall; if it never ends, the age of the newest backup shows that.
   */
  private watchProgress(aborter: AbortController, isWaitingForCatchUp: () => boolean): YieldPoint {
    const arm = (): void =>
      this.setTimer(stallTimeoutMs, () => {
        if (isWaitingForCatchUp()) return arm();
        const message = `no progress for ${stallTimeoutMs} ms: the directory does not respond, or the node has no quorum`;
        const error = new KvorumError('TIMEOUT', message);
        this.onFailure(error);
        aborter.abort(error);
      });
    arm();
    return async () => {
      await new Promise<void>((resolve) => this.options.timers.set(1, resolve));
      aborter.signal.throwIfAborted();
      arm();
    };
  }

  private recordGapBefore({ header }: StoredBackup): void {
    // A backup that has the history since the cluster's first write leaves no gap before it.
    const historyStartMs = header.compactedRevision === 0 ? 0 : (header.historyStartMs ?? 0);
    this.gapsMs.push(Math.max(0, historyStartMs - 1 - (this.coveredUntilMs ?? this.lastSavedMs ?? Infinity)));
    this.coveredUntilMs = backupPeriod(header).endMs;
    if (this.gapsMs.length >= this.options.schedule.keep) this.gapsMs.shift();
  }

  private recordNewestBackup({ header: { savedMs } }: StoredBackup<BackupOrigin>): void {
    const { clock } = this.options;
    this.lastSavedMs = savedMs;
    this.intervalStartMs = clock.nowMs() - Math.max(0, clock.wallMs() - savedMs);
  }

  private msUntilNextBackup(): Millis {
    return this.options.schedule.intervalMs - this.stats.ageMs;
  }

  private onSuccess(): void {
    this.lastFailure = undefined;
    this.retryCount = 0;
  }

  private onFailure(cause: unknown, prefix = ''): void {
    const { directory } = this.options.schedule;
    const error = prefix + (cause instanceof Error ? cause.message : String(cause));
    this.lastFailure = `the scheduled backup to ${directory} failed: ${error}`;
    this.options.report({ kind: 'backupFailed', directory, error });
  }

  private nextRetryMs(): Millis {
    return exponentialBackoffMs(this.retryCount++, retryMsMin, Math.min(retryMsMax, this.options.schedule.intervalMs));
  }

  private setTimer(delayMs: Millis, fire: () => void): void {
    this.clearTimer();
    if (!this.isStopped) this.timer = this.options.timers.set(delayMs, fire);
  }

  private clearTimer(): void {
    if (this.timer !== undefined) this.options.timers.clear(this.timer);
    this.timer = undefined;
  }
}
