// The prefix cache: the complete key lists of small prefixes that commands read as a whole, such as a lock's
// wait queue. Reading them from the store would cost a third of a write's time on every replica. A cached
// list must never miss a key. The cache never affects results: a miss reads the store.

import type { ByteString } from '../base/bytes.js';
import type { KeySpan } from './commands.js';

/** Only prefixes that end with this separator are cached, so a write can find all prefixes of its key. */
const separator = '/';
/** The byte after the separator, which ends the span of such a prefix. */
const characterAfterSeparator = '0';

/** The maximum number of separators in a prefix, because each write looks up every prefix of its key. */
const depthMax = 16;
/** Beyond this number, the oldest prefix is evicted. */
const prefixesMax = 1_024;
/** A prefix with more keys is read from the store. */
const keysMax = 128;
/**
 * The limit on the total size of cached keys and prefixes. A key counts once under each of its cached
 * prefixes.
 */
const bytesMax = 1_048_576;
/** The estimated overhead per key or prefix. */
const overheadBytes = 64;

export class PrefixCache {
  private readonly bytesMax: number;
  private readonly keysByPrefix = new Map<ByteString, Set<ByteString>>();
  private sizeBytes = 0;

  /** `cacheBytesMax` is the store's total cache budget. 0 disables the cache. */
  constructor(cacheBytesMax: number) {
    this.bytesMax = Math.min(bytesMax, cacheBytesMax);
  }

  /** The live keys of a span in ascending order, or `undefined` if the span is not cached. */
  getKeys(span: KeySpan): readonly ByteString[] | undefined {
    const keys = this.keysByPrefix.get(span.start);
    return keys === undefined || cacheablePrefix(span) === undefined ? undefined : [...keys].sort();
  }

  /** Caches the complete list of live keys that was just read for a span. */
  set(span: KeySpan, keys: readonly ByteString[]): void {
    const prefix = cacheablePrefix(span);
    if (prefix === undefined || keys.length > keysMax || this.bytesMax === 0) return;
    this.evict(prefix);
    this.keysByPrefix.set(prefix, new Set(keys));
    for (const each of [prefix, ...keys]) this.sizeBytes += each.length + overheadBytes;
    this.evictToFit();
  }

  /** Records that a key was written or deleted. */
  onWrite(key: ByteString, exists: boolean): void {
    if (this.keysByPrefix.size === 0) return;
    let at = key.indexOf(separator);
    for (let depth = 1; at >= 0 && depth <= depthMax; depth++, at = key.indexOf(separator, at + 1)) {
      const prefix = key.slice(0, at + 1);
      const keys = this.keysByPrefix.get(prefix);
      if (keys === undefined || keys.has(key) === exists) continue;
      if (exists) keys.add(key);
      else keys.delete(key);
      this.sizeBytes += (exists ? 1 : -1) * (key.length + overheadBytes);
      if (keys.size > keysMax) this.evict(prefix);
    }
    this.evictToFit();
  }

  private evictToFit(): void {
    while (this.sizeBytes > this.bytesMax || this.keysByPrefix.size > prefixesMax) {
      const [first] = this.keysByPrefix.keys();
      if (first === undefined) return;
      this.evict(first);
    }
  }

  private evict(prefix: ByteString): void {
    const keys = this.keysByPrefix.get(prefix);
    if (keys === undefined) return;
    this.keysByPrefix.delete(prefix);
    for (const each of [prefix, ...keys]) this.sizeBytes -= each.length + overheadBytes;
  }
}

/** The prefix whose keys are exactly this span, if it is cacheable. */
function cacheablePrefix({ start, end }: KeySpan): ByteString | undefined {
  if (!start.endsWith(separator) || end !== start.slice(0, -1) + characterAfterSeparator) return undefined;
  return start.split(separator).length - 1 <= depthMax ? start : undefined;
}
