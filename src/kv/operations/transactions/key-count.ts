// Counts the keys of one transaction against its limits. The counts decide replicated results, so the rule
// of a released format level never changes.

import type { ByteString } from '../../../base/bytes.js';
import { kvLimits } from '../../commands.js';

export class KeyCount {
  /** `undefined` below the level `distinctKeys`, where each use of a key counts as another key. */
  private readonly seen: Set<ByteString> | undefined;
  private distinct = 0;
  /** Bounds the work: ranges may cover the same keys many times. */
  private uses = 0;
  /** Bounds the response, which must fit one message. */
  private returned = 0;

  constructor(countsDistinctKeys: boolean) {
    this.seen = countsDistinctKeys ? new Set() : undefined;
  }

  get keys(): number {
    return this.distinct;
  }

  get isOver(): boolean {
    const { commandKeysMax, transactionKeyUsesMax } = kvLimits;
    if (this.distinct > commandKeysMax) return true;
    return this.seen !== undefined && (this.uses > transactionKeyUsesMax || this.returned > commandKeysMax);
  }

  /** A compare or a step uses the key. `undefined`: a key that is yet to be made, and differs from all others. */
  use(key: ByteString | undefined): void {
    this.uses++;
    if (key !== undefined && this.seen?.has(key) === true) return;
    if (key !== undefined) this.seen?.add(key);
    this.distinct++;
  }

  /** A step returns up to this many entries. */
  returns(entries: number): void {
    this.returned += entries;
  }
}
