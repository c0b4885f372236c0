// The keys of a simulated store in order. Changes are merged in when the order is next needed, so that a large batch
// costs one pass over the keys, and not one for each of its operations.

import { lowerBound, type ByteString } from '../../../base/bytes.js';

/** Up to this many changes are cheaper one by one. */
const splicedChangesMax = 32;

export class SortedKeys {
  private sorted: ByteString[] = [];
  private readonly added = new Set<ByteString>();
  private readonly deleted = new Set<ByteString>();

  get ascending(): readonly ByteString[] {
    const { added, deleted } = this;
    if (added.size + deleted.size > splicedChangesMax) {
      this.sorted = [...this.sorted.filter((key) => !deleted.has(key)), ...added].sort();
    } else {
      for (const key of deleted) this.sorted.splice(lowerBound(this.sorted, key), 1);
      for (const key of added) this.sorted.splice(lowerBound(this.sorted, key), 0, key);
    }
    if (added.size > 0) added.clear();
    if (deleted.size > 0) deleted.clear();
    return this.sorted;
  }

  /** The key must not be present. */
  add(key: ByteString): void {
    if (!this.deleted.delete(key)) this.added.add(key);
  }

  /** The key must be present. */
  delete(key: ByteString): void {
    if (!this.added.delete(key)) this.deleted.add(key);
  }

  clear(): void {
    this.sorted = [];
    this.added.clear();
    this.deleted.clear();
  }
}
