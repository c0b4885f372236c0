// The statistics of the kit's overview. This file has no imports, so a browser can use it.

/** A statistic that a limit on scanning can cut short. */
export type TruncatedFigure =
  | 'ready'
  | 'stuck'
  | 'blocked'
  | 'oldestReadyAgeMs'
  | 'overdueSchedules'
  | 'workers'
  | 'waiting'
  | 'oldestWaitingAgeMs'
  | 'busyKeyAgeMs';

/** Why a log still has what expired more than five minutes ago. */
export interface RetentionBehind {
  /**
   * `follower`: a follower has not handled it. `slow`: the log is written, but trims are slower or do not run, and
   * 1,000 or more records have expired. `unused`: no process trims the log, but fewer have expired, or no event was
   * written for five minutes.
   */
  readonly cause: 'follower' | 'slow' | 'unused';
  /** The name of that follower. */
  readonly follower?: string;
}

/** The statistics of one task queue or event log. Those that do not apply to a log are absent. */
export interface KitSummary {
  readonly kind: 'queue' | 'log';
  readonly prefix: string;
  /** The tasks that wait for a worker, without stuck ones. For a log, the largest lag of a follower. */
  readonly ready: number;
  /** Like `ready`, these two leave out the stuck tasks. */
  readonly running?: number;
  readonly delayed?: number;
  /** The delayed tasks whose time passed more than a minute ago. Only a worker makes them ready. */
  readonly overdueTasks?: number;
  readonly stuck?: number;
  readonly dead?: number;
  /** The tasks whose status has `blockedBy`. For a log, the followers that an event blocks. */
  readonly blocked: number;
  /** The longest that a task has waited for a worker, or that an unhandled event has existed. 0 if there is none. */
  readonly oldestReadyAgeMs: number;
  /** The tasks that wait for their ordering key. */
  readonly waiting?: number;
  /** The longest that one of them has waited. */
  readonly oldestWaitingAgeMs?: number;
  /** The same for only the keys whose holder is ready or running. */
  readonly busyKeyAgeMs?: number;
  /** The schedules whose time passed more than a minute ago. */
  readonly overdueSchedules?: number;
  /** The live workers. For a log, the followers that have a live process. */
  readonly workers: number;
  readonly isPaused?: boolean;
  /** For a log with a retention: how long ago its oldest stored event or finished stream expired. 0 if none has. */
  readonly retentionOverdueMs?: number;
  readonly retentionBehind?: RetentionBehind;
  /** The statistics that were cut short. Their true values may be higher. */
  readonly truncated: readonly TruncatedFigure[];
}

/** A prefix whose keys the caller may not read, or that holds values that the kit did not write. */
export interface UnreadablePrefix {
  readonly prefix: string;
  readonly code: string;
  readonly message: string;
}

export interface KitOverview {
  readonly summaries: readonly KitSummary[];
  readonly unreadable: readonly UnreadablePrefix[];
}
