// An entry of a collection, with a lazily decoded value. An invalid value still yields an entry, so that a
// range or watch can continue past it.

import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import type { Entry } from '../entry.js';

type Found<Value> = { readonly value: Value } | { readonly error: KvorumError };

/** An entry of a collection: an id and a decoded, validated value. */
export class CollectionEntry<Value> {
  /** The key without the collection's prefix. */
  readonly id: string;
  /** The revision of the last write. Pass it as `ifRevision` for a compare-and-swap. */
  readonly modRevision: Revision;
  /** The underlying entry, with the full key, the raw bytes and the metadata. */
  readonly stored: Entry;
  readonly #decode: (stored: Entry) => Value;
  #found: Found<Value> | undefined;

  /** @internal */
  constructor(id: string, stored: Entry, decode: (stored: Entry) => Value) {
    this.id = id;
    this.modRevision = stored.modRevision;
    this.stored = stored;
    this.#decode = decode;
  }

  /**
   * The value, upgraded to the current version. It is decoded on first access, and later accesses return the
   * same object.
   *
   * Throws INVALID_VALUE if the stored bytes cannot be decoded or do not match the schema, and
   * INVALID_ARGUMENT if the entry was read with `keysOnly`. Check `error` to avoid the exception.
   */
  get value(): Value {
    const found = this.#look();
    if ('error' in found) throw found.error;
    return found.value;
  }

  /** The error that `value` would throw, or `undefined` if the value is valid. */
  get error(): KvorumError | undefined {
    const found = this.#look();
    return 'error' in found ? found.error : undefined;
  }

  #look(): Found<Value> {
    if (this.#found !== undefined) return this.#found;
    try {
      this.#found = { value: this.#decode(this.stored) };
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      this.#found = { error };
    }
    return this.#found;
  }

  /** For `JSON.stringify`. An unreadable value is replaced by `error`. */
  toJSON(): Record<string, unknown> {
    const { id, modRevision } = this;
    return { id, ...this.#look(), modRevision };
  }

  /** Formats the entry for `console.log`. */
  [Symbol.for('nodejs.util.inspect.custom')](_depth: number, options: object, inspect: InspectValue): string {
    return `CollectionEntry ${inspect(this.toJSON(), options)}`;
  }
}

type InspectValue = (value: unknown, options: object) => string;
