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
  /**
   * Runs each time that was missed, oldest first and one after the other, up to this many; older ones are skipped.
   * 1 to 1,000. By default, all missed times become one run.
   */
  readonly catchUp?: number | undefined;
  /** The group of every run. A purge of that group removes the schedule. */
  readonly group?: string | undefined;
  /** The priority of every run. */
  readonly priority?: number | undefined;
}

/** A stored schedule. Times are Unix milliseconds. */
export interface ScheduleStatus extends ScheduleTiming {
  readonly name: string;
  /** The `code` of the process that defined it. */
  readonly code: number;
  /** When it fires next. A time in the past means that it is catching up, or that no worker can fire it. */
  readonly nextMs: number;
  /** The id of the latest task that it started. */
  readonly lastTaskId?: string | undefined;
  /** How many times got no run, because no worker was there or the previous run had not finished. */
  readonly skipped: number;
  readonly catchUp?: number | undefined;
  readonly group?: string | undefined;
  readonly priority?: number | undefined;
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
