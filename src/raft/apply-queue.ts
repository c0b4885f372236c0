// The Raft core's record of which entries were handed to the state machine, and which of them it has applied.
// `raft/apply.ts` decides what to hand over and when.

import type { Millis } from '../base/env.js';
import { OutstandingBatches } from './byte-window.js';
import type { LogIndex } from './types.js';

export class ApplyQueue {
  /** appliedIndex <= applyingIndex <= min(commitIndex, durableIndex). */
  appliedIndex: LogIndex;
  applyingIndex: LogIndex;
  /** Entries handed to the state machine but not yet applied. */
  readonly unappliedBatches = new OutstandingBatches();
  /** A `ReadEntriesRequest` for the state machine is outstanding. */
  isReading = false;
  /**
   * When to retry a `ReadEntriesRequest` that returned nothing; Infinity if no retry is pending. It is a separate
   * deadline because a follower with a healthy leader has no other timeout.
   */
  retryReadAtMs: Millis = Infinity;

  constructor(appliedIndex: LogIndex) {
    this.appliedIndex = appliedIndex;
    this.applyingIndex = appliedIndex;
  }
}
