// Reads index entries and their records at one revision, through the client or inside a transaction.

import { KvorumError } from '../../../base/errors.js';
import type { Revision } from '../../../kv/commands.js';
import type { Kvorum } from '../../api.js';
import type { Entry } from '../../entry.js';
import type { RangeOptions, RangeSelection, ReadOptions } from '../../options.js';
import { findScopeControl } from '../../transactions/control.js';
import type { RangeStep, TransactionScope } from '../../transactions/types.js';
import type { CollectionEntry } from '../entry.js';
import { isHiddenKey, readWithoutLocks } from '../lock-keys.js';
import type { IndexLayout } from './layout.js';

export interface Snapshot {
  /** Set by the first range. A transaction does not show its revision. */
  readonly revision?: Revision | undefined;
  range(selection: RangeStep['range']): Promise<Entry[]>;
  /** The first key with this prefix. A transaction does not compare it. Must follow a range. */
  peek(prefix: string): Promise<string | undefined>;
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
  readonly #needsQuorum: boolean;
  #options: ReadOptions;

  constructor(client: Kvorum, options: ReadOptions) {
    this.#client = client;
    this.#options = options;
    this.#needsQuorum = (options.consistency ?? 'linearizable') === 'linearizable';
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

  async peek(prefix: string): Promise<string | undefined> {
    return (await this.range({ prefix, limit: 1, keysOnly: true }))[0]?.keyText;
  }

  /** Must follow a range. */
  count(selection: RangeSelection): Promise<number> {
    return this.#client.count({ ...selection, ...this.#options });
  }

  /** Whether each key is known to have existed from its revision until now. No value is read. */
  async haveAllExisted(keys: readonly { readonly key: string; readonly sinceRevision: Revision }[]): Promise<boolean> {
    if (keys.length === 0) return true;
    // Compares need a quorum, which the caller has chosen to do without.
    if (!this.#needsQuorum) return false;
    const compare = keys.map(({ key, sinceRevision }) => ({
      key,
      exists: true,
      createRevision: { '<': sinceRevision + 1 },
    }));
    const { timeoutMs, signal } = this.#options;
    try {
      return (await this.#client.txn({ compare }, { timeoutMs, signal })).succeeded;
    } catch (error) {
      if (KvorumError.is(error, 'TOO_LARGE')) return false;
      throw error;
    }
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
    peek: async (prefix) => (await findScopeControl(scope)?.peekKeys(prefix, 1))?.[0]?.keyText,
    getMany: (keys) => Promise.all(keys.map((key) => scope.get(key))),
  };
}

export function toRecord<Value>(
  records: Records<Value>,
  stored: Entry | undefined,
): CollectionEntry<Value> | undefined {
  return stored === undefined || isHiddenKey(stored) ? undefined : records.entryOf(stored);
}

/** Reads the records of the entries, the index's state key and `otherKeys`, in one round trip. Keys that are no entries are left out. */
export async function resolveEntries<Value>(
  snapshot: Snapshot,
  records: Records<Value>,
  index: IndexLayout,
  entries: readonly Entry[],
  otherKeys: readonly string[] = [],
): Promise<{ resolved: ResolvedEntry<Value>[]; storedState: Entry | undefined; others: (Entry | undefined)[] }> {
  const named = entries.flatMap((entry) => {
    const id = index.idOf(entry);
    return id === undefined ? [] : [{ entry, id }];
  });
  const [storedState, ...stored] = await snapshot.getMany([
    index.stateKey,
    ...named.map(({ id }) => records.prefix + id),
    ...otherKeys,
  ]);
  return {
    resolved: named.map((one, at) => ({ ...one, record: toRecord(records, stored[at]) })),
    storedState,
    others: stored.slice(named.length),
  };
}

export async function hasNoRecords(snapshot: Snapshot, prefix: string): Promise<boolean> {
  return (await readWithoutLocks((limit) => snapshot.range({ prefix, limit, keysOnly: true }), 1)).length === 0;
}
