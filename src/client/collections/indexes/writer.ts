// Changes a record and its index entries in a transaction. Nothing is buffered until every check has passed, so a
// function that catches a failed write can still commit its other writes.

import { KvorumError } from '../../../base/errors.js';
import * as check from '../../arguments.js';
import { withKeyContext } from '../../call-errors.js';
import type { Entry } from '../../entry.js';
import { requireScopeControl } from '../../transactions/control.js';
import type { PutExpiry, TransactionScope } from '../../transactions/types.js';
import type { DeclaredIndex } from './layout.js';
import { hasNoRecords, resolveEntries, scopeSnapshot, toRecord, type Records } from './snapshot.js';

/** A validated value. */
export interface EncodedRecord<Value> {
  readonly bytes: Uint8Array;
  /** The value as readers decode it. */
  readonly value: Value;
}

/** What a put has read of one index. */
interface IndexChange<Value> {
  readonly index: DeclaredIndex<Value>;
  readonly isBuilt: boolean;
  readonly oldKey: string | undefined;
  readonly newKey: string | undefined;
  /** The entry `newKey` if it exists, and in a unique index all others with the same index key. */
  readonly existing: readonly Entry[];
}

export class IndexWriter<Value> {
  readonly #records: Records<Value>;
  readonly #indexes: readonly DeclaredIndex<Value>[];

  constructor(records: Records<Value>, indexes: readonly DeclaredIndex<Value>[]) {
    this.#records = records;
    this.#indexes = indexes;
  }

  /** Writes the record if `accepts` returns true for the stored one, which is also the result. */
  async put(
    scope: TransactionScope,
    id: string,
    { bytes, value }: EncodedRecord<Value>,
    expiry: PutExpiry | undefined,
    accepts: (stored: Entry | undefined) => boolean = () => true,
  ): Promise<Entry | undefined> {
    const { prefix } = this.#records;
    const { stored, changes } = await this.#read(scope, id, value);
    if (!accepts(stored)) return stored;
    const staleEntries: Entry[] = [];
    for (const change of changes) staleEntries.push(...(await this.#claim(scope, id, change)));
    const mayBeFirst = stored === undefined && changes.some(({ isBuilt }) => !isBuilt);
    const isFirst = mayBeFirst && (await hasNoRecords(scopeSnapshot(scope), prefix));
    scope.put(prefix + id, bytes, expiry);
    for (const { key } of staleEntries) scope.delete(key);
    for (const { index, isBuilt, oldKey, newKey, existing } of changes) {
      if (oldKey !== undefined && oldKey !== newKey) scope.delete(oldKey);
      if (newKey !== undefined && !existing.some(({ keyText }) => keyText === newKey)) scope.put(newKey, '');
      if (isFirst && !isBuilt) scope.put(index.stateKey, index.encodeState(index.builtState));
    }
    return stored;
  }

  /** Like `put`. */
  async delete(
    scope: TransactionScope,
    id: string,
    accepts: (stored: Entry | undefined) => boolean = () => true,
  ): Promise<Entry | undefined> {
    const key = this.#records.prefix + id;
    const stored = await scope.get(key);
    if (!accepts(stored)) return stored;
    const record = toRecord(this.#records, stored);
    scope.delete(key);
    for (const index of this.#indexes) {
      const entryKey = index.storedEntryKeyOf(record);
      if (entryKey !== undefined) scope.delete(entryKey);
    }
    return stored;
  }

  /** Reads all that a put usually needs, in one request. */
  async #read(
    scope: TransactionScope,
    id: string,
    value: Value,
  ): Promise<{ stored: Entry | undefined; changes: IndexChange<Value>[] }> {
    const keys = [this.#records.prefix + id];
    const prefixes: string[] = [];
    const planned = this.#indexes.map((index) => {
      const newKey = index.entryKeyOf(id, value);
      const target = index.isUnique ? newKey?.slice(0, -id.length) : newKey;
      keys.push(index.stateKey);
      if (target !== undefined) (index.isUnique ? prefixes : keys).push(target);
      return { index, newKey, target };
    });
    const found = await requireScopeControl(scope).readTogether(keys, prefixes);
    const stored = found.get(this.#records.prefix + id)?.[0];
    const record = toRecord(this.#records, stored);
    const changes = planned.flatMap(({ index, newKey, target }) => {
      const state = index.decodeState(found.get(index.stateKey)?.[0]);
      if (state === 'drop') return [];
      const existing = found.get(target ?? '') ?? [];
      return [{ index, isBuilt: index.isBuilt(state), oldKey: index.storedEntryKeyOf(record), newKey, existing }];
    });
    return { stored, changes };
  }

  /** Throws if another record has the new key of a unique index. Otherwise, it returns the stale entries with that key. */
  async #claim(
    scope: TransactionScope,
    id: string,
    { index, oldKey, newKey, existing }: IndexChange<Value>,
  ): Promise<Entry[]> {
    const others = existing.filter(({ keyText }) => keyText !== newKey);
    // A duplicate that `reindex` has found must not block changes to the other fields of its records.
    const isHolder = oldKey === newKey && others.length < existing.length;
    if (others.length === 0 || isHolder) return [];
    const { resolved } = await resolveEntries(scopeSnapshot(scope), this.#records, index, others);
    const holder = resolved.find(({ entry, record }) => !index.isStale(entry, record))?.id;
    if (holder === undefined) return others;
    const message = `record ${check.describeArgument(holder)} has the same key in the unique index ${index.name}; nothing was changed`;
    const error = new KvorumError('CONFLICT', message, { details: { reason: 'duplicate', index: index.name, holder } });
    throw withKeyContext('put', check.checkKey(this.#records.prefix + id), error);
  }
}
