// Reads index entries and their records at one revision, through the client or inside a transaction.

import { KvorumError } from '../../../base/errors.js';
import type { Revision } from '../../../kv/commands.js';
import type { Kvorum } from '../../api.js';
import type { Entry } from '../../entry.js';
import type { RangeOptions, ReadOptions } from '../../options.js';
import type { RangeStep, TransactionScope } from '../../transactions/types.js';
import type { CollectionEntry } from '../entry.js';
import { isLockKey, readWithoutLocks } from '../lock-keys.js';
import type { IndexLayout } from './layout.js';

export interface Snapshot {
  /** Set by the first range. A transaction does not show its revision. */
  readonly revision?: Revision | undefined;
  range(selection: RangeStep['range']): Promise<Entry[]>;
  /** Must follow a range. */
  getMany(keys: readonly string[]): Promise<(Entry | undefined)[]>;
}

/** The part of a collection that decodes its records. */
export interface Records<Value> {
  readonly prefix: string;
  entryOf(stored: Entry): CollectionEntry<Value>;
}

/** An index entry, and the record that it names. */
export interface ResolvedEntry<Value> {
  readonly entry: Entry;
  readonly id: string;
  readonly record: CollectionEntry<Value> | undefined;
}

export class ClientSnapshot implements Snapshot {
  readonly #client: Kvorum;
  #options: ReadOptions;

  constructor(client: Kvorum, options: ReadOptions) {
    this.#client = client;
    this.#options = options;
  }

  get revision(): Revision | undefined {
    return this.#options.revision;
  }

  async range(selection: RangeStep['range'] & Pick<RangeOptions, 'after'>): Promise<Entry[]> {
    const range = this.#client.range({ ...selection, ...this.#options });
    const entries = await range.all();
    const revision = this.revision ?? range.revision;
    // The state at a revision never changes, so later reads need no quorum.
    this.#options = { ...this.#options, revision, minRevision: revision, consistency: 'serializable' };
    return entries;
  }

  async getMany(keys: readonly string[]): Promise<(Entry | undefined)[]> {
    if (keys.length === 0) return [];
    try {
      return await this.#client.getMany(keys, this.#options);
    } catch (error) {
      // The values exceed what one transaction may read.
      if (!KvorumError.is(error, 'TOO_LARGE')) throw error;
      return Promise.all(keys.map((key) => this.#client.get(key, this.#options)));
    }
  }
}

export function scopeSnapshot(scope: TransactionScope): Snapshot {
  return {
    range: (selection) => scope.range(selection),
    getMany: (keys) => Promise.all(keys.map((key) => scope.get(key))),
  };
}

export function toRecord<Value>(
  records: Records<Value>,
  stored: Entry | undefined,
): CollectionEntry<Value> | undefined {
  return stored === undefined || isLockKey(stored) ? undefined : records.entryOf(stored);
}

/** Reads the records of the entries and the index's state key, in one round trip. Keys that are no entries are left out. */
export async function resolveEntries<Value>(
  snapshot: Snapshot,
  records: Records<Value>,
  index: IndexLayout,
  entries: readonly Entry[],
): Promise<{ resolved: ResolvedEntry<Value>[]; storedState: Entry | undefined }> {
  const named = entries.flatMap((entry) => {
    const id = index.idOf(entry);
    return id === undefined ? [] : [{ entry, id }];
  });
  const [storedState, ...stored] = await snapshot.getMany([
    index.stateKey,
    ...named.map(({ id }) => records.prefix + id),
  ]);
  return { resolved: named.map((one, at) => ({ ...one, record: toRecord(records, stored[at]) })), storedState };
}

export async function hasNoRecords(snapshot: Snapshot, prefix: string): Promise<boolean> {
  return (await readWithoutLocks((limit) => snapshot.range({ prefix, limit, keysOnly: true }), 1)).length === 0;
}
