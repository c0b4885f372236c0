// How large range reads use the key cache. LevelDB's binding allocates a buffer for each record that it returns,
// which is most of the cost of a listing. So a scan fetches only the keys of a slice if the cache has their heads,
// and takes the values that the cache has. It adds to the cache only where that evicts nothing.
//
// None of this affects results: whatever the cache lacks is read from the store.

import type { ByteString } from '../base/bytes.js';
import type { KeyCache } from './key-cache.js';
import { withoutPrefix, type LatestKeyMeta, type Version } from './records/schema.js';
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
      const head = this.cache.peek(userKey) ?? (++misses <= missesMax ? this.readMissingHead(userKey) : undefined);
      if (head === undefined) {
        this.prefersKeysOnly = false;
        return undefined;
      }
      if (nonAsciiPattern.test(key)) this.prefersKeysOnly = false;
      withHeads.push({ key, value, head });
    }
    return withHeads;
  }

  /**
   * Receives the latest states of a slice that was fetched with its records. A sample shows whether the cache could
   * have served it. The heads are cached only for a listing of values, which are cached with them.
   */
  onSliceFetched(
    slice: readonly { readonly key: ByteString; readonly latestMeta: LatestKeyMeta }[],
    readsValues: boolean,
  ): void {
    if (slice.length < cachedSliceKeysMin) return;
    const stride = Math.floor(slice.length / sampleCount);
    this.prefersKeysOnly = slice.every(
      ({ key }, at) => !nonAsciiPattern.test(key) && (at % stride !== 0 || this.cache.peek(key) !== undefined),
    );
    if (!readsValues) return;
    for (const { key, latestMeta } of slice) if (!latestMeta.deleted) this.cache.offerHead(key, latestMeta);
  }

  /** A copy of the value of that version of the key, if the cache has it. */
  peekValue(key: ByteString, head: LatestKeyMeta): Uint8Array | undefined {
    return this.cache.peekValue(key, head);
  }

  /** Receives a version that was read from the store and verified. */
  offerValue(version: Version): void {
    this.cache.offerValue(version);
  }

  private readMissingHead(key: ByteString): LatestKeyMeta | undefined {
    const head = this.readHead(key);
    if (head !== undefined) this.cache.offerHead(key, head);
    return head;
  }
}
