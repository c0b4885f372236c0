// The keys of an index: one entry for each key of a record, and a state key that shows whether the index has been built.

import { KvorumError } from '../../../base/errors.js';
import { indexPartsEnd } from '../../../kv/quota-rules.js';
import * as check from '../../arguments.js';
import { storeLimits } from '../../engine/limits.js';
import type { Entry } from '../../entry.js';
import type { CollectionEntry } from '../entry.js';
import { PartTypes } from './part-types.js';
import { encodeParts, partEnd } from './tuple.js';
import type { IndexDefinition, IndexKey, MultiKeyIndexDefinition } from './types.js';

/**
 * `unique` is `ready` with a completed check for duplicates. `drop` ends only with the deletion of the state key.
 * It must be the shortest name, because a store at its quota refuses a value that grows.
 */
const states = ['building', 'ready', 'unique', 'drop'] as const;
export type IndexState = (typeof states)[number];

const namePattern = /^[\w-]{1,64}$/;
const stateSuffix = '.state';
/** A transaction may read 256 ranges, and each key of a unique index takes one. */
const recordKeysMax = 64;

/** What is known of an index without its declaration. */
export class IndexLayout {
  readonly name: string;
  readonly recordPrefix: string;
  readonly entryPrefix: string;
  readonly stateKey: string;

  constructor(recordPrefix: string, indexPrefix: string, name: string) {
    if (typeof name !== 'string' || !namePattern.test(name)) {
      throw check.invalidArgumentError(
        `the name of an index must have 1 to 64 letters, digits, _ or -, not ${check.describeArgument(name)}`,
      );
    }
    this.name = name;
    this.recordPrefix = recordPrefix;
    this.entryPrefix = `${indexPrefix}${name}/`;
    this.stateKey = indexPrefix + name + stateSuffix;
  }

  /** The common prefix of the entries that have exactly this index key. */
  groupOf(key: unknown): string {
    const parts = encodeParts(key, `the key of index ${this.name}`);
    if (parts === '') throw check.invalidArgumentError(`the key of index ${this.name} must have at least one part`);
    return this.entryPrefix + parts + partEnd;
  }

  /** Returns `undefined` for a key that is not an entry. */
  idOf({ keyText }: Entry): string | undefined {
    const at = keyText.indexOf(indexPartsEnd, this.entryPrefix.length);
    return at < 0 ? undefined : keyText.slice(at + 2);
  }

  encodeState(state: IndexState): string {
    return `${state} ${this.recordPrefix}`;
  }

  /** Throws if the key belongs to another collection, whose entries this one would delete as stale. */
  decodeState(stored: Entry | undefined): IndexState | undefined {
    if (stored === undefined) return undefined;
    const text = stored.text();
    const state = states.find((candidate) => this.encodeState(candidate) === text);
    if (state !== undefined) return state;
    throw check.invalidArgumentError(
      `${this.stateKey} is not the state of an index of ${this.recordPrefix}: it holds ${check.describeArgument(text)}; give each collection its own index prefix`,
    );
  }
}

export class DeclaredIndex<Value> extends IndexLayout {
  readonly isUnique: boolean;
  readonly isMultiKey: boolean;
  readonly builtState: IndexState;
  readonly partTypes = new PartTypes(this);
  readonly #extract: (value: Value) => unknown;

  constructor(
    recordPrefix: string,
    indexPrefix: string,
    name: string,
    definition: Partial<IndexDefinition<Value> & MultiKeyIndexDefinition<Value>>,
  ) {
    super(recordPrefix, indexPrefix, name);
    const { key, keys, unique } = check.copyOptions(definition, `index ${name}`, ['key', 'keys', 'unique']);
    if (key !== undefined && keys !== undefined)
      throw check.invalidArgumentError(`key and keys of index ${name} exclude each other; give one of them`);
    this.isMultiKey = keys !== undefined;
    const extract = keys ?? key;
    if (typeof extract !== 'function') {
      const [field, example] = this.isMultiKey ? ['keys', '(post) => post.tags'] : ['key', '(user) => [user.email]'];
      throw check.invalidArgumentError(
        `${field} of index ${name} must be a function such as ${example}, not ${check.describeArgument(extract)}`,
      );
    }
    this.#extract = extract;
    this.isUnique = check.checkBooleanOption(unique, 'unique');
    this.builtState = this.isUnique ? 'unique' : 'ready';
  }

  isBuilt(state: IndexState | undefined): boolean {
    return state === this.builtState || state === 'unique';
  }

  /** A record's index keys, which have not been validated. */
  keysOf(value: Value): IndexKey[] {
    const found = this.#extract(value);
    if (found === undefined) return [];
    if (!this.isMultiKey) return [found as IndexKey];
    if (Array.isArray(found))
      return Array.from(found, (key: unknown) => (Array.isArray(key) ? key : [key]) as unknown as IndexKey);
    throw check.invalidArgumentError(
      `the keys of index ${this.name} must be an array, not ${check.describeArgument(found)}`,
    );
  }

  /** The distinct keys of a record's entries. Throws if an index key is invalid, or if there are too many. */
  entryKeysOf(id: string, value: Value): string[] {
    const entryKeys = [...new Set(this.keysOf(value).map((key) => this.#entryKeyOf(id, key)))];
    if (entryKeys.length <= recordKeysMax) return entryKeys;
    const [count, max] = [entryKeys.length, recordKeysMax];
    const message = `the record has ${count} keys in index ${this.name}, over the limit of ${max}; index fewer of them`;
    throw new KvorumError('TOO_LARGE', message, { details: { index: this.name, count, max } });
  }

  /** Like `entryKeysOf`, for a record that any writer may have stored. A record that cannot be indexed has no entries. */
  storedEntryKeysOf(record: CollectionEntry<Value> | undefined): string[] {
    try {
      return record === undefined ? [] : this.entryKeysOf(record.id, record.value);
    } catch {
      return [];
    }
  }

  /** An unreadable record may have a newer schema version, so its entry does not count as stale. */
  isStale(entry: Entry, record: CollectionEntry<Value> | undefined): boolean {
    return record?.error === undefined && !this.storedEntryKeysOf(record).includes(entry.keyText);
  }

  #entryKeyOf(id: string, key: IndexKey): string {
    const entryKey = this.groupOf(key) + id;
    const [bytes, bytesMax] = [Buffer.byteLength(entryKey), storeLimits.keyBytesMax];
    if (bytes <= bytesMax) return entryKey;
    const message = `the entry of index ${this.name} has ${bytes} bytes with its prefix and id, over the limit of ${bytesMax}; index a shorter part or a hash`;
    throw new KvorumError('TOO_LARGE', message, { details: { index: this.name, bytes, bytesMax } });
  }
}
