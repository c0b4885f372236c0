// Predicts for which keys a watcher will ask for the previous value, so that a slow store can prefetch it. Keys
// are grouped by their prefix up to the last slash. Each request earns its prefix a few prefetches, which bounds
// the reads that turn out to be useless.

import type { ByteString } from '../base/bytes.js';

const creditPerRequest = 4;
const creditMax = 4_096;
const prefixesMax = 512;

export class PreviousValueDemand {
  private readonly creditByPrefix = new Map<ByteString, number>();

  recordRequest(key: ByteString): void {
    const prefix = parentPrefix(key);
    const credit = this.creditByPrefix.get(prefix);
    if (credit === undefined && this.creditByPrefix.size >= prefixesMax) this.creditByPrefix.clear();
    this.creditByPrefix.set(prefix, Math.min(creditMax, (credit ?? 0) + creditPerRequest));
  }

  /** Whether to prefetch the key's previous value. If so, that uses one credit. */
  takeCredit(key: ByteString): boolean {
    if (this.creditByPrefix.size === 0) return false;
    const prefix = parentPrefix(key);
    const credit = this.creditByPrefix.get(prefix);
    if (credit === undefined) return false;
    if (credit > 1) this.creditByPrefix.set(prefix, credit - 1);
    else this.creditByPrefix.delete(prefix);
    return true;
  }
}

function parentPrefix(key: ByteString): ByteString {
  return key.slice(0, key.lastIndexOf('/') + 1);
}
