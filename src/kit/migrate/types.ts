// The public types of migrations.

import type { Entry, RangeSelection } from '../../client/index.js';
import type { HandlerContext } from '../common/context.js';

/** The argument of a migration's `up`. Its `tx` commits together with the record that the migration is applied. */
export interface MigrationContext extends HandlerContext {
  /**
   * Calls `fn` for every entry of a range, and commits page by page, so the range may be of any size. After a
   * crash it continues after the last committed page. Await each call before the next, and make the same
   * calls in every run.
   */
  readonly each: (range: RangeSelection, fn: (entry: Entry, context: HandlerContext) => unknown) => Promise<void>;
}

/** One change to the stored data. */
export interface Migration {
  /** Unique within the list, and never changed once it is applied. */
  readonly id: string;
  /** It may run more than once, but its writes through `tx` are committed once. */
  readonly up: (context: MigrationContext) => unknown;
  /** Any text. If it is both given and recorded, the two must be equal. */
  readonly checksum?: string | undefined;
  /**
   * What to do if `each` has committed pages under another checksum or with other ranges.
   * - `refuse` (default): fail with CONFLICT.
   * - `resume`: accept another checksum, and continue after those pages. Other ranges are still refused.
   * - `restart`: visit every entry again. The writes of those pages stay, so `up` must tolerate them.
   */
  readonly ifChanged?: 'refuse' | 'resume' | 'restart' | undefined;
}

/** The options of `migrate`. */
export interface MigrateOptions {
  /** Only verify the list and report what is pending. No `up` runs, and nothing is written. Default false. */
  readonly dryRun?: boolean | undefined;
  /** How long after this process dies another one continues. At least 1,000; default 15,000. */
  readonly ttlMs?: number | undefined;
  /** Stops the call with ABORTED. What is committed stays. */
  readonly signal?: AbortSignal | undefined;
}

/** The result of `migrate`, as ids in the order of the list. */
export interface MigrateResult {
  /** The migrations that this call applied. */
  readonly applied: readonly string[];
  /** The migrations that remain to be applied. Empty except in a dry run. */
  readonly pending: readonly string[];
}
