// An entry of a collection, with a lazily decoded value. An invalid value still yields an entry, so that a
// range or watch can continue past it.

import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import type { Entry } from '../entry.js';

type DecodeResult<Value> = { readonly value: Value } | { readonly error: KvorumError };

/** An entry of a collection: an id and a decoded, validated value. */
export class CollectionEntry<Value> {
  /** The key without the collection's prefix. */
  readonly id: string;
  /** The revision of the last write. Pass it as `ifRevision` for a compare-and-swap. */
  readonly modRevision: Revision;
  /** The underlying entry, with the full key, the raw bytes and the metadata. */
  readonly stored: Entry;
  readonly #decode: (stored: Entry) => Value;
  #decoded: DecodeResult<Value> | undefined;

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
    const decoded = this.#decodeOnce();
    if ('error' in decoded) throw decoded.error;
    return decoded.value;
  }

  /** The error that `value` would throw, or `undefined` if the value is valid. */
  get error(): KvorumError | undefined {
    const decoded = this.#decodeOnce();
    return 'error' in decoded ? decoded.error : undefined;
  }

  #decodeOnce(): DecodeResult<Value> {
    if (this.#decoded !== undefined) return this.#decoded;
    try {
      this.#decoded = { value: this.#decode(this.stored) };
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      this.#decoded = { error };
    }
    return this.#decoded;
  }

  /** For `JSON.stringify`. An unreadable value is replaced by `error`. */
  toJSON(): Record<string, unknown> {
    const { id, modRevision } = this;
    return { id, ...this.#decodeOnce(), modRevision };
  }

  /** Formats the entry for `console.log`. */
  [Symbol.for('nodejs.util.inspect.custom')](_depth: number, options: object, inspect: InspectValue): string {
    return `CollectionEntry ${inspect(this.toJSON(), options)}`;
  }
}

type InspectValue = (value: unknown, options: object) => string;
