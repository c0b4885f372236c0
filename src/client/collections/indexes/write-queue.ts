// One client's running and waiting writes of one indexed record. They take turns, with two exceptions that keep calls on
// a busy record from queuing up. A change of the TTL passes its turn on once it has begun. And after a write that has
// changed nothing, the waiting ones are tried out together, because they will probably change nothing either.

import { KeyWaiters } from '../../calls/key-waiters.js';

export type TtlChange = 'set' | 'remove';

/** A run of a write that changes nothing. It resolves with `undefined` unless the real run would change nothing either. */
export interface DryRun<Outcome = unknown> {
  /** With `sendsCommit`, it also finds out whether the store would refuse the commit. It never rejects. */
  start(sendsCommit: boolean): Promise<Outcome | undefined>;
  latest?: { readonly round: number; readonly outcome: Promise<Outcome | undefined> };
}

/** Once dry runs were wasted, each write that changes nothing allows this many more. */
const dryRunsPerUnchangedWrite = 4;

/** The dry runs in progress in all queues of a client. */
export interface DryRunCount {
  count: number;
  readonly countMax: number;
}

export class WriteQueue {
  readonly waiters = new KeyWaiters<DryRun | undefined>();
  /** The write that has the turn, while it waits for the running changes of the TTL. */
  readonly ttlWaiters = new KeyWaiters<undefined>();
  readonly #dryRuns: DryRunCount;
  #isTurnTaken = false;
  #ttlChangeCount = 0;
  #ttlChange: TtlChange | undefined;
  /** The outcome of a dry run holds only in the round in which it began. */
  #round = 0;
  /** The consecutive writes that have changed nothing. */
  #unchangedCount = 0;
  #wasCommitRefused = false;
  #hasWastedDryRuns = false;

  constructor(dryRuns: DryRunCount) {
    this.#dryRuns = dryRuns;
  }

  get isIdle(): boolean {
    return !this.#isTurnTaken && this.#ttlChangeCount === 0;
  }

  /** Returns false if the write must wait. */
  tryTakeTurn(): boolean {
    if (this.#isTurnTaken) return false;
    this.#isTurnTaken = true;
    return true;
  }

  passTurn(): void {
    this.#isTurnTaken = this.waiters.startNext();
  }

  /** Whether a write must wait for running changes of the TTL. Only changes of the same kind overlap. */
  isBlockedByTtlChanges(own?: TtlChange): boolean {
    return this.#ttlChangeCount > 0 && own !== this.#ttlChange;
  }

  onTtlChangeStarted(change: TtlChange): void {
    this.#ttlChangeCount++;
    this.#ttlChange = change;
  }

  onTtlChangeEnded(): void {
    this.#ttlChangeCount--;
    if (this.#ttlChangeCount === 0) this.ttlWaiters.startNext();
  }

  /**
   * Returns the outcome of a valid dry run of the write that has the turn, if there is one or if one is worth its round
   * trip. That run may miss the changes of the TTL that overlap the write's call.
   */
  findDryOutcome<Outcome>(own: DryRun<Outcome>): Promise<Outcome | undefined> | undefined {
    if (own.latest?.round === this.#round) return own.latest.outcome;
    if (this.#unchangedCount === 0 || this.waiters.size === 0) return undefined;
    const outcome = this.#start(own);
    let allowed = this.#hasWastedDryRuns ? dryRunsPerUnchangedWrite * this.#unchangedCount : Infinity;
    for (const dryRun of this.waiters.details()) {
      if (allowed-- === 0 || this.#dryRuns.count >= this.#dryRuns.countMax) break;
      if (dryRun !== undefined) void this.#start(dryRun);
    }
    return outcome;
  }

  /** Called after a write that may have changed the record. */
  onChanged(): void {
    this.#round++;
    this.#hasWastedDryRuns ||= this.#unchangedCount > 0;
    this.#unchangedCount = 0;
    this.#wasCommitRefused = false;
  }

  onUnchanged(wasCommitRefused: boolean): void {
    this.#unchangedCount++;
    if (!wasCommitRefused || this.#wasCommitRefused) return;
    // The dry runs so far have sent no commits.
    this.#wasCommitRefused = true;
    this.#round++;
  }

  #start<Outcome>(dryRun: DryRun<Outcome>): Promise<Outcome | undefined> {
    this.#dryRuns.count++;
    const outcome = dryRun.start(this.#wasCommitRefused).finally(() => this.#dryRuns.count--);
    dryRun.latest = { round: this.#round, outcome };
    return outcome;
  }
}
