// Adds up keys by prefix for `kvorum du`. The keys arrive in order, so a prefix is complete when a key outside it
// arrives, and only the largest complete ones are kept. The memory therefore does not depend on the number of keys.

import type { ByteString } from '../base/bytes.js';
import { entryDataBytes } from '../kv/quota-rules.js';

export interface PrefixSize {
  readonly prefix: ByteString;
  keys: number;
  bytes: number;
}

export interface KeySize {
  readonly key: ByteString;
  readonly bytes: number;
}

export interface PrefixSizeOptions {
  /** The prefix of all keys. Depths count from its end. */
  readonly prefix: ByteString;
  readonly separator: ByteString;
  readonly depth: number;
  /** The rows of each list. */
  readonly limit: number;
}

export interface SizeReport {
  readonly total: PrefixSize;
  /** The keys that have no separator after the common prefix, and so are in none of the prefixes. */
  readonly ungrouped: PrefixSize;
  readonly prefixes: readonly PrefixSize[];
  /** The number of prefixes, including those that are too small to be listed. */
  readonly prefixCount: number;
  readonly largestKeys: readonly KeySize[];
}

class LargestItems<Item extends { readonly bytes: number }> {
  private items: Item[] = [];
  private bytesMin = 0;
  private readonly limit: number;

  constructor(limit: number) {
    this.limit = limit;
  }

  add(item: Item): void {
    if (item.bytes < this.bytesMin) return;
    this.items.push(item);
    if (this.items.length < 2 * this.limit) return;
    this.items = this.list();
    this.bytesMin = this.items.at(-1)?.bytes ?? 0;
  }

  /** Largest first. */
  list(): Item[] {
    return this.items.toSorted((one, other) => other.bytes - one.bytes).slice(0, this.limit);
  }
}

export class PrefixSizes {
  readonly total: PrefixSize;
  private readonly options: PrefixSizeOptions;
  private readonly ungrouped: PrefixSize;
  /** The prefixes of the latest key, shortest first. */
  private readonly openPrefixes: PrefixSize[] = [];
  private readonly largestPrefixes: LargestItems<PrefixSize>;
  private readonly largestKeys: LargestItems<KeySize>;
  private prefixCount = 0;

  constructor(options: PrefixSizeOptions) {
    this.options = options;
    this.total = { prefix: options.prefix, keys: 0, bytes: 0 };
    this.ungrouped = { ...this.total };
    this.largestPrefixes = new LargestItems(options.limit);
    this.largestKeys = new LargestItems(options.limit);
  }

  /** The keys must ascend. */
  add(key: ByteString, valueBytes: number): void {
    const bytes = entryDataBytes(key, valueBytes);
    const leftAt = this.openPrefixes.findIndex(({ prefix }) => !key.startsWith(prefix));
    if (leftAt !== -1) this.closePrefixes(leftAt);
    this.openPrefixesOf(key);
    for (const size of [this.total, ...(this.openPrefixes.length === 0 ? [this.ungrouped] : this.openPrefixes)]) {
      size.keys++;
      size.bytes += bytes;
    }
    this.largestKeys.add({ key, bytes });
  }

  finish(): SizeReport {
    this.closePrefixes(0);
    const { total, ungrouped, prefixCount } = this;
    const prefixes = this.largestPrefixes
      .list()
      .sort((one, other) => other.bytes - one.bytes || one.prefix.length - other.prefix.length);
    return { total, ungrouped, prefixes, prefixCount, largestKeys: this.largestKeys.list() };
  }

  private closePrefixes(fromDepth: number): void {
    for (const size of this.openPrefixes.splice(fromDepth)) this.largestPrefixes.add(size);
  }

  private openPrefixesOf(key: ByteString): void {
    const { separator, depth } = this.options;
    while (this.openPrefixes.length < depth) {
      const parent = this.openPrefixes.at(-1) ?? this.total;
      // A level is never empty, so the first prefix of /registry/pods/web is /registry/.
      const startsLevel = parent.prefix === '' || parent.prefix.endsWith(separator);
      const at = key.indexOf(separator, parent.prefix.length + (startsLevel ? 1 : 0));
      if (at === -1) return;
      this.openPrefixes.push({ prefix: key.slice(0, at + separator.length), keys: 0, bytes: 0 });
      this.prefixCount++;
    }
  }
}
