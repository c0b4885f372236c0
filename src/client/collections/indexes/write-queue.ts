// One client's running and waiting writes of one indexed record. They take turns, with two exceptions that keep calls on
// a busy record from queuing up when their order cannot matter: identical calls run together, and calls that would change
// nothing share one read.

import type { GetResult } from '../../options.js';

interface SharedRead extends GetResult {
  /** The read began after the writes up to this position were called, so it is linearizable for each of them. */
  readonly lastPosition: number;
}

export class WriteQueue {
  /** The functions that start the waiting writes, in arrival order, with their `QueuedWrite.repeatable`. */
  readonly waiters = new Map<() => void, string | undefined>();
  #arrivalCount = 0;
  #runningCount = 0;
  #runningRepeatable: string | undefined;
  #wasLastWriteSkipped = false;
  #sharedRead: SharedRead | undefined;

  get isIdle(): boolean {
    return this.#runningCount === 0;
  }

  takePosition(): number {
    return ++this.#arrivalCount;
  }

  /** Returns false if the write must wait. */
  tryStart(repeatable: string | undefined): boolean {
    if (this.waiters.size > 0 || !this.#mayRun(repeatable)) return false;
    this.#onStarted(repeatable);
    return true;
  }

  onEnded(): void {
    this.#runningCount--;
    for (const [start, repeatable] of this.waiters) {
      if (!this.#mayRun(repeatable)) return;
      this.#onStarted(repeatable);
      start();
    }
  }

  /** Whether a shared read is at hand for the running write, or worth its round trip because the last write was skipped. */
  maySkip(position: number): boolean {
    return this.#findSharedRead(position) !== undefined || (this.#wasLastWriteSkipped && this.waiters.size > 0);
  }

  /** Returns the record as the running write would find it. */
  async shareRead(position: number, read: () => Promise<GetResult>): Promise<GetResult> {
    const lastPosition = this.#arrivalCount;
    this.#sharedRead = this.#findSharedRead(position) ?? { ...(await read()), lastPosition };
    return this.#sharedRead;
  }

  /** Called before anything is sent that may change the record. */
  onSending(): void {
    this.#sharedRead = undefined;
    this.#wasLastWriteSkipped = false;
  }

  /** Called if what was sent has changed nothing. */
  onSkipped(): void {
    this.#wasLastWriteSkipped = true;
  }

  #findSharedRead(position: number): SharedRead | undefined {
    return this.#sharedRead !== undefined && position <= this.#sharedRead.lastPosition ? this.#sharedRead : undefined;
  }

  #mayRun(repeatable: string | undefined): boolean {
    return this.isIdle || (repeatable !== undefined && repeatable === this.#runningRepeatable);
  }

  #onStarted(repeatable: string | undefined): void {
    this.#runningCount++;
    this.#runningRepeatable = repeatable;
  }
}
