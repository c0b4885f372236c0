// Counts the keys that one transaction uses, to enforce the transaction limits. The counts affect replicated
// results, so the counting rule of a released format level must never change.

import type { ByteString } from '../../../base/bytes.js';
import { kvLimits } from '../../commands.js';

export class TransactionKeyCounter {
  /**
   * The keys counted so far. It is `undefined` below the format level `distinctKeys`, where every use of a
   * key counts as a separate key.
   */
  private readonly seenKeys: Set<ByteString> | undefined;
  private distinctCount = 0;
  /**
   * The number of key uses, including repeats. It is limited to bound the work, because ranges may cover the
   * same keys many times.
   */
  private keyUseCount = 0;
  /**
   * The number of entries that the steps may return. It is limited because the response must fit in one
   * message.
   */
  private returnedEntryCount = 0;

  constructor(countsDistinctKeys: boolean) {
    this.seenKeys = countsDistinctKeys ? new Set() : undefined;
  }

  get keyCount(): number {
    return this.distinctCount;
  }

  get isOverLimit(): boolean {
    const { commandKeysMax, transactionKeyUsesMax } = kvLimits;
    if (this.distinctCount > commandKeysMax) return true;
    return (
      this.seenKeys !== undefined &&
      (this.keyUseCount > transactionKeyUsesMax || this.returnedEntryCount > commandKeysMax)
    );
  }

  /**
   * Counts one use of a key by a compare or a step. Pass `undefined` for a sequential key that is not
   * generated yet, which differs from all other keys.
   */
  countKey(key: ByteString | undefined): void {
    this.keyUseCount++;
    if (key !== undefined && this.seenKeys?.has(key) === true) return;
    if (key !== undefined) this.seenKeys?.add(key);
    this.distinctCount++;
  }

  /** Counts a step that returns up to `entries` entries. */
  countReturnedEntries(entries: number): void {
    this.returnedEntryCount += entries;
  }
}
