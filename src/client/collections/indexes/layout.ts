// The keys of an index: one entry for each record, and a state key that shows whether the index has been built.

import { KvorumError } from '../../../base/errors.js';
import { indexPartsEnd } from '../../../kv/quota-rules.js';
import * as check from '../../arguments.js';
import { storeLimits } from '../../engine/limits.js';
import type { Entry } from '../../entry.js';
import type { CollectionEntry } from '../entry.js';
import { PartTypes } from './part-types.js';
import { encodeParts, partEnd } from './tuple.js';
import type { IndexDefinition } from './types.js';

/**
 * `unique` is `ready` with a completed check for duplicates. `drop` ends only with the deletion of the state key.
 * It must be the shortest name, because a store at its quota refuses a value that grows.
 */
const states = ['building', 'ready', 'unique', 'drop'] as const;
export type IndexState = (typeof states)[number];

const namePattern = /^[\w-]{1,64}$/;
const stateSuffix = '.state';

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
  readonly key: IndexDefinition<Value>['key'];
  readonly isUnique: boolean;
  readonly builtState: IndexState;
  readonly partTypes = new PartTypes(this);

  constructor(recordPrefix: string, indexPrefix: string, name: string, definition: IndexDefinition<Value>) {
    super(recordPrefix, indexPrefix, name);
    const { key, unique } = check.copyOptions(definition, `index ${name}`, ['key', 'unique']);
    if (typeof key !== 'function') {
      throw check.invalidArgumentError(
        `key of index ${name} must be a function such as (user) => [user.email], not ${check.describeArgument(key)}`,
      );
    }
    this.key = key;
    this.isUnique = check.checkBooleanOption(unique, 'unique');
    this.builtState = this.isUnique ? 'unique' : 'ready';
  }

  isBuilt(state: IndexState | undefined): boolean {
    return state === this.builtState || state === 'unique';
  }

  /** The key of a record's entry, or `undefined` if the index leaves it out. Throws if the index key is invalid. */
  entryKeyOf(id: string, value: Value): string | undefined {
    const key = this.key(value);
    if (key === undefined) return undefined;
    const entryKey = this.groupOf(key) + id;
    const [bytes, bytesMax] = [Buffer.byteLength(entryKey), storeLimits.keyBytesMax];
    if (bytes <= bytesMax) return entryKey;
    const message = `the entry of index ${this.name} has ${bytes} bytes with its prefix and id, over the limit of ${bytesMax}; index a shorter part or a hash`;
    throw new KvorumError('TOO_LARGE', message, { details: { index: this.name, bytes, bytesMax } });
  }

  /** Like `entryKeyOf`, for a record that any writer may have stored. A record that cannot be indexed has no entry. */
  storedEntryKeyOf(record: CollectionEntry<Value> | undefined): string | undefined {
    try {
      return record && this.entryKeyOf(record.id, record.value);
    } catch {
      return undefined;
    }
  }

  /** An unreadable record may have a newer schema version, so its entry does not count as stale. */
  isStale(entry: Entry, record: CollectionEntry<Value> | undefined): boolean {
    return record?.error === undefined && this.storedEntryKeyOf(record) !== entry.keyText;
  }
}
