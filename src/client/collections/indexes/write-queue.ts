// One client's running and waiting writes of one indexed record. They take turns, with two exceptions that keep calls on
// a busy record from queuing up: a change of the TTL passes its turn on once it has begun, and calls that would change
// nothing share one read.

import type { GetResult } from '../../options.js';

export type TtlChange = 'set' | 'remove';

interface SharedRead extends GetResult {
  /** The read began after the writes up to this position were called, so it is linearizable for each of them. */
  readonly lastPosition: number;
  /** Identifies the guard that held at the read. */
  readonly guardId: string | undefined;
}

export class WriteQueue {
  /** The functions that start the waiting writes, in arrival order. Each removes itself when it is called. */
  readonly waiters = new Set<() => void>();
  /** The same for the write that has the turn, while it waits for the running changes of the TTL. */
  readonly ttlWaiters = new Set<() => void>();
  #arrivalCount = 0;
  #isTurnTaken = false;
  #ttlChangeCount = 0;
  #ttlChange: TtlChange | undefined;
  #wasLastWriteSkipped = false;
  #sharedRead: SharedRead | undefined;

  get isIdle(): boolean {
    return !this.#isTurnTaken && this.#ttlChangeCount === 0;
  }

  takePosition(): number {
    return ++this.#arrivalCount;
  }

  /** Returns false if the write must wait. */
  tryTakeTurn(): boolean {
    if (this.#isTurnTaken) return false;
    this.#isTurnTaken = true;
    return true;
  }

  passTurn(): void {
    const [startNext] = this.waiters;
    this.#isTurnTaken = startNext !== undefined;
    startNext?.();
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
    if (this.#ttlChangeCount === 0) for (const resume of this.ttlWaiters) resume();
  }

  /** Whether a shared read is at hand for the running write, or worth its round trip because the last write was skipped. */
  maySkip(position: number): boolean {
    return this.#findSharedRead(position) !== undefined || (this.#wasLastWriteSkipped && this.waiters.size > 0);
  }

  /** Returns the record as the running write would find it, except for changes of the TTL that overlap its call. */
  async shareRead(position: number, guardId: string | undefined, read: () => Promise<GetResult>): Promise<GetResult> {
    const shared = this.#findSharedRead(position);
    if (shared !== undefined && (guardId === undefined || guardId === shared.guardId)) return shared;
    const lastPosition = this.#arrivalCount;
    this.#sharedRead = { ...(await read()), lastPosition, guardId };
    return this.#sharedRead;
  }

  /** Called before anything is sent that may change the record's value. */
  onSending(): void {
    this.#sharedRead = undefined;
    this.#wasLastWriteSkipped = false;
  }

  /** Called if what was sent has probably changed nothing. */
  onSkipped(): void {
    this.#wasLastWriteSkipped = true;
  }

  #findSharedRead(position: number): SharedRead | undefined {
    return this.#sharedRead !== undefined && position <= this.#sharedRead.lastPosition ? this.#sharedRead : undefined;
  }
}
