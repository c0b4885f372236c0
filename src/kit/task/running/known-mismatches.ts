// Remembers the sagas that one worker's handler does not fit, so that their periodic check does not replay it. The
// same code with the same journal would fail in the same way.

import type { Kvorum } from '../../../client/index.js';
import type { Claim } from '../attempt/claim.js';
import { EarlyHandlerFailure, isRetriable, type JournalMismatch } from '../stored/errors.js';

/** A handler may choose its steps by something outside the journal, so it is still replayed this often. */
const replayIntervalMs = 300_000;
/** Above this number, further sagas are replayed at every check. */
const rememberedSagasMax = 10_000;

interface KnownMismatch {
  readonly error: JournalMismatch;
  readonly journalVersion: string;
  readonly expiresAtMs: number;
}

export class KnownMismatches {
  readonly #clock: Kvorum['clock'];
  /** In the order of their expiry. */
  readonly #mismatchesById = new Map<string, KnownMismatch>();

  constructor(clock: Kvorum['clock']) {
    this.#clock = clock;
  }

  remember(claim: Claim, error: JournalMismatch): void {
    const { id } = claim.queueEntry;
    if (this.#mismatchesById.get(id)?.error === error) return;
    this.#mismatchesById.delete(id);
    this.#deleteExpired();
    // An ordinary error of the handler may be temporary.
    const isTemporary = error instanceof EarlyHandlerFailure && isRetriable(error.cause);
    if (isTemporary || this.#mismatchesById.size >= rememberedSagasMax) return;
    const expiresAtMs = this.#clock.nowMs() + replayIntervalMs;
    this.#mismatchesById.set(id, { error, journalVersion: describeJournal(claim), expiresAtMs });
  }

  /** Throws the error of the last replay if another replay would repeat it. */
  throwIfKnown(claim: Claim): void {
    this.#deleteExpired();
    const known = this.#mismatchesById.get(claim.queueEntry.id);
    // An operator's `retry` clears `declinedBy`.
    if (known?.journalVersion === describeJournal(claim) && claim.wasDeclinedByThisWorker) throw known.error;
  }

  #deleteExpired(): void {
    for (const [id, { expiresAtMs }] of this.#mismatchesById) {
      if (expiresAtMs > this.#clock.nowMs()) return;
      this.#mismatchesById.delete(id);
    }
  }
}

/** A journal only grows within a round, and the creation time separates tasks that have had the same id. */
function describeJournal({ record, journal }: Claim): string {
  return `${record.createdMs}.${record.round ?? 0}.${journal.length}`;
}
