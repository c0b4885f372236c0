// How large range reads use the key cache. LevelDB's binding allocates a buffer for each record that it returns,
// which is most of the cost of a listing. So a scan fetches only the keys of a slice if the cache has their heads.
// It never adds to the cache.
//
// None of this affects results: whatever the cache lacks is read from the store.

import type { ByteString } from '../base/bytes.js';
import type { KeyCache } from './key-cache.js';
import { withoutPrefix, type LatestKeyMeta } from './records/schema.js';
import type { StoreRecord } from './store.js';

/** A fetched live-key (`L/`) record. With `head`, its value was not read. */
export interface LiveRecord extends StoreRecord {
  readonly head?: LatestKeyMeta;
}

/** Smaller slices do not use the cache, because the gain is not worth the risk of a second fetch. */
const cachedSliceKeysMin = 32;
/** Up to this many heads of a slice are read from the store one by one. */
const missesMax = 16;
const sampleCount = 8;
/** LevelDB's binding returns other keys only in buffers, and the store finds that out by reading them twice. */
const nonAsciiPattern = /[\u0080-\uffff]/;

export class RangeCache {
  private readonly cache: KeyCache;
  private readonly readHead: (key: ByteString) => LatestKeyMeta | undefined;
  /** Whether the last large slice had ASCII keys, and the cache had their heads. */
  private prefersKeysOnly = false;

  /** `readHead` returns a key's latest state, or `undefined` instead of waiting for the disk. */
  constructor(cache: KeyCache, readHead: (key: ByteString) => LatestKeyMeta | undefined) {
    this.cache = cache;
    this.readHead = readHead;
  }

  /** Whether to fetch the next slice without its records. */
  shouldFetchKeysOnly(sliceKeys: number): boolean {
    return this.prefersKeysOnly && sliceKeys >= cachedSliceKeysMin;
  }

  /** Adds the latest heads to a slice of keys, or returns `undefined` if too many are missing. */
  addHeads(records: readonly StoreRecord[]): LiveRecord[] | undefined {
    const withHeads: LiveRecord[] = [];
    let misses = 0;
    for (const { key, value } of records) {
      const userKey = withoutPrefix(key);
      const head = this.cache.peek(userKey) ?? (++misses <= missesMax ? this.readHead(userKey) : undefined);
      if (head === undefined) {
        this.prefersKeysOnly = false;
        return undefined;
      }
      if (nonAsciiPattern.test(key)) this.prefersKeysOnly = false;
      withHeads.push({ key, value, head });
    }
    return withHeads;
  }

  /** Receives a slice that was fetched with its records. A sample shows whether the cache could have served it. */
  onSliceFetched(slice: readonly { readonly key: ByteString }[]): void {
    if (slice.length < cachedSliceKeysMin) return;
    const stride = Math.floor(slice.length / sampleCount);
    this.prefersKeysOnly = slice.every(
      ({ key }, at) => !nonAsciiPattern.test(key) && (at % stride !== 0 || this.cache.peek(key) !== undefined),
    );
  }
}
