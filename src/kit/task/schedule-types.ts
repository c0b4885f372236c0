// The public types of schedules.

/** When a schedule fires: either `cron`, with an optional `timeZone`, or `everyMs`. */
export interface ScheduleTiming {
  /** Five fields: minute, hour, day of the month, month and day of the week, such as `0 9 * * MON-FRI`. */
  readonly cron?: string | undefined;
  /** The IANA time zone of `cron`, such as `Europe/Oslo`, or a fixed offset such as `+01:00`. Default `UTC`. */
  readonly timeZone?: string | undefined;
  /** Fires at each multiple of this interval in Unix time. From 1,000 to 366 days. */
  readonly everyMs?: number | undefined;
}

/** The options of `schedule`. */
export interface ScheduleOptions<Input = unknown> extends ScheduleTiming {
  /** The input of every run. */
  readonly input: Input;
}

/** A stored schedule. Times are Unix milliseconds. */
export interface ScheduleStatus extends ScheduleTiming {
  readonly name: string;
  /** The `code` of the process that defined it. */
  readonly code: number;
  /** When it fires next. A time in the past means that the queue has no worker that can fire it. */
  readonly nextMs: number;
  /** The id of the latest task that it started. */
  readonly lastTaskId?: string | undefined;
  /** How many times were skipped because the previous run had not finished. */
  readonly skipped: number;
}

/** Selects a page of schedules, which are ordered by name. */
export interface SchedulePageOptions {
  /** Starts after this name, usually the `next` of the previous page. */
  readonly after?: string | undefined;
  /** The size of the page. 1 to 1,000; default 100. */
  readonly limit?: number | undefined;
}

/** The result of `schedules`. */
export interface SchedulePage {
  readonly schedules: readonly ScheduleStatus[];
  /** The `after` of the next page; `undefined` on the last one. */
  readonly next: string | undefined;
}
