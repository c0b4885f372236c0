// Helps to encode a large message once for many readers, who then all hold the same buffer.

/** A smaller encoding is copied for each reader, which costs less than sharing it. */
export const sharedEncodingBytesMin = 8_192;

/** Its constructor returns `target`, so a subclass adds its private fields to that object. */
class FieldTarget {
  constructor(target: object) {
    return target;
  }
}

/**
 * Returns a cache that computes one value for each object, and keeps it as long as the object lives. The value is
 * stored in a private field of the object. A `WeakMap` would keep it until a full garbage collection: V8's
 * scavenger does not free a young key's value in the same pass, so chains of such values reach the old generation.
 */
export function createObjectCache<Key extends object, Value>(): (key: Key, compute: (key: Key) => Value) => Value {
  class Entry extends FieldTarget {
    readonly #value: Value;

    constructor(key: Key, value: Value) {
      super(key);
      this.#value = value;
    }

    static getOrCompute(this: void, key: Key, compute: (key: Key) => Value): Value {
      return (#value in key ? key : new Entry(key, compute(key))).#value;
    }
  }
  return Entry.getOrCompute;
}

/** Remembers the most recently used values, up to a total size. Equal names must mean equal content. */
export class LruValueCache<Value> {
  private readonly bytesMax: number;
  /** The least recently used entry is first. */
  private readonly entries = new Map<string, { readonly value: Value; readonly totalBytes: number }>();
  private totalBytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /** Returns the value of this name, and creates it if it is not remembered. `valueBytes` is its size. */
  getOrCreate(name: string, valueBytes: number, create: () => Value): Value {
    const known = this.entries.get(name);
    const entry = known ?? { value: create(), totalBytes: valueBytes + name.length };
    if (known === undefined) this.totalBytes += entry.totalBytes;
    else this.entries.delete(name);
    this.entries.set(name, entry);
    for (const [oldest, { totalBytes }] of this.entries) {
      if (this.totalBytes <= this.bytesMax) break;
      this.entries.delete(oldest);
      this.totalBytes -= totalBytes;
    }
    return entry.value;
  }

  clear(): void {
    this.entries.clear();
    this.totalBytes = 0;
  }
}

/** Joins each run of small parts into one buffer. The large parts are returned as they are. */
export function joinSmallParts(parts: readonly Uint8Array[]): Uint8Array[] {
  const joined: Uint8Array[] = [];
  for (let start = 0, end = 0; start < parts.length; start = end) {
    while ((parts[end]?.length ?? Infinity) < sharedEncodingBytesMin) end++;
    if (end === start) end++;
    joined.push(end === start + 1 ? (parts[start] as Uint8Array) : Buffer.concat(parts.slice(start, end)));
  }
  return joined;
}
