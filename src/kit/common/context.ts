// Declares the context that `kvorum/kit` passes to every user handler of an event, task or migration.

import type { TransactionScope } from '../../client/index.js';

/** The second argument of a handler. */
export interface HandlerContext {
  /**
   * The scope of a transaction, as in `transact`. Its writes commit together with the handler's progress, so
   * they happen exactly once. If a key that it read has changed by then, the handler runs again.
   */
  readonly tx: TransactionScope;
  /** The same in every run for the same work. Pass it to other systems as the idempotency key. */
  readonly id: string;
  /** 1 for the first attempt. */
  readonly attempt: number;
  /** Aborts when the run can no longer commit: on a timeout, a cancellation or a lost lease. */
  readonly signal: AbortSignal;
}
