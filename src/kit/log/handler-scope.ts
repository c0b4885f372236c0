// The transaction scope (`tx`) that one event handler call receives. The handlers of a batch of events share
// one transaction, so a handler that has returned, thrown or timed out must not be able to add to it.

import type { Entry, RangeStep, TransactionScope } from '../../client/index.js';
import {
  neverSettles,
  formatKey,
  invalidArgumentError,
  checkKey,
  scopeControl,
  type BytesLike,
  type ScopeControl,
} from '../../client/internal.js';
import { ForwardingScope } from '../common/forwarding-scope.js';

export const unawaitedCallError = (): Error =>
  invalidArgumentError('the handler returned while it was still reading or writing; await every call that uses its tx');

const describedKeysMax = 5;

export class HandlerScope extends ForwardingScope {
  readonly #pendingReads = new Set<Promise<unknown>>();
  readonly #state: { isClosed: boolean; wasUsedAfterReturn: boolean };
  readonly #verifications: (() => void)[] = [];
  #hasReturned = false;
  /** The first keys that were read, and whether more was, for the message about a lasting conflict. */
  readonly #keysRead: BytesLike[] = [];
  #hasUnlistedReads = false;

  constructor(tx: TransactionScope) {
    const state = { isClosed: false, wasUsedAfterReturn: false };
    super(() => {
      if (!state.isClosed) return tx;
      state.wasUsedAfterReturn = true;
      throw unawaitedCallError();
    });
    this.#state = state;
  }

  /** Whether the handler used its `tx` after `close`, so that some of its writes may be missing. */
  get wasUsedAfterReturn(): boolean {
    return this.#state.wasUsedAfterReturn;
  }

  get isReading(): boolean {
    return this.#pendingReads.size > 0;
  }

  describeReads(): string {
    const named = new Set(this.#keysRead.map((key) => formatKey(checkKey(key))));
    return [...named, ...(this.#hasUnlistedReads ? ['further keys or ranges'] : [])].join(', ');
  }

  override get [scopeControl](): ScopeControl {
    const control = super[scopeControl];
    return {
      ...control,
      readTogether: (keys, prefixes) => {
        this.#hasUnlistedReads = true;
        return this.#trackRead(() => control.readTogether(keys, prefixes));
      },
      peekKeys: (prefix, limit) => this.#trackRead(() => control.peekKeys(prefix, limit)),
      // A refused write fails only its own event, not the batch.
      verifyBeforeCommit: (verify) => void this.#verifications.push(verify),
    };
  }

  /** Throws if the handler has left a write pending, or has ignored its refusal. */
  verifyWrites(): void {
    for (const verify of this.#verifications) verify();
  }

  override async get(key: BytesLike): Promise<Entry | undefined> {
    const entry = await this.#trackRead(() => super.get(key));
    if (this.#keysRead.length < describedKeysMax) this.#keysRead.push(key);
    else this.#hasUnlistedReads = true;
    return entry;
  }

  override range(selection?: RangeStep['range']): Promise<Entry[]> {
    this.#hasUnlistedReads = true;
    return this.#trackRead(() => super.range(selection));
  }

  /** Rejects further calls, and resolves when the pending reads have finished. */
  async close(hasReturned: boolean): Promise<void> {
    this.#state.isClosed = true;
    this.#hasReturned = hasReturned;
    if (this.#pendingReads.size === 0) return;
    this.#state.wasUsedAfterReturn = true;
    await Promise.allSettled(this.#pendingReads);
  }

  /**
   * Tracks a read. If the handler returns while the read is pending, the returned promise never settles. If
   * it were rejected instead, nothing would catch the rejection, and the process would exit.
   */
  async #trackRead<T>(start: () => Promise<T>): Promise<T> {
    const read = new Promise<T>((resolve) => resolve(start()));
    this.#pendingReads.add(read);
    await Promise.allSettled([read]);
    this.#pendingReads.delete(read);
    return this.#hasReturned ? neverSettles() : read;
  }
}
