// Changes a record and its index entries in a transaction. Nothing is buffered until every check has passed, so a
// function that catches a failed write can still commit its other writes.

import { KvorumError } from '../../../base/errors.js';
import * as check from '../../arguments.js';
import { withKeyContext } from '../../calls/call-errors.js';
import type { Entry } from '../../entry.js';
import { findScopeControl, requireScopeControl } from '../../transactions/control.js';
import type { PutExpiry, TransactionScope } from '../../transactions/types.js';
import { readWithoutLocks } from '../lock-keys.js';
import type { DeclaredIndex } from './layout.js';
import type { IndexRegistry, Registration } from './registry.js';
import { resolveEntries, scopeSnapshot, toRecord, type Records } from './snapshot.js';

/** A validated value. */
export interface EncodedRecord<Value> {
  readonly bytes: Uint8Array;
  /** The value as readers decode it. */
  readonly value: Value;
}

/** Buffers a prepared write if `accepts` returns true for the stored record, which is also the result. */
export type PreparedWrite = (accepts?: (stored: Entry | undefined) => boolean) => Promise<Entry | undefined>;

/** What a put has read of one index. */
interface IndexChange<Value> {
  readonly index: DeclaredIndex<Value>;
  readonly isBuilt: boolean;
  /** Whether it is built or being built. */
  readonly hasState: boolean;
  readonly oldKeys: readonly string[];
  readonly newEntries: readonly NewEntry[];
}

interface NewEntry {
  readonly newKey: string;
  /** The entry `newKey` if it exists, and in a unique index all others with the same index key. */
  readonly existing: readonly Entry[];
}

/** What a put has read. */
interface CurrentState<Value> {
  readonly stored: Entry | undefined;
  readonly changes: readonly IndexChange<Value>[];
  /** `undefined` if the client may not change it. */
  readonly registration: Registration | undefined;
}

interface RecordPut {
  readonly bytes: Uint8Array;
  readonly expiry: PutExpiry | undefined;
}

export class IndexWriter<Value> {
  readonly #records: Records<Value>;
  readonly #registry: IndexRegistry;
  readonly #indexes: readonly DeclaredIndex<Value>[];

  constructor(records: Records<Value>, registry: IndexRegistry, indexes: readonly DeclaredIndex<Value>[]) {
    this.#records = records;
    this.#registry = registry;
    this.#indexes = indexes;
  }

  /** Reads what the put needs. The result takes the writes into account that the transaction has buffered by then. */
  async preparePut(
    scope: TransactionScope,
    id: string,
    { bytes, value }: EncodedRecord<Value>,
    expiry: PutExpiry | undefined,
  ): Promise<PreparedWrite> {
    const currentState = await this.#read(scope, id, value);
    return async (accepts = () => true) => {
      const state = currentState();
      if (accepts(state.stored)) await this.#put(scope, id, { bytes, expiry }, state);
      return state.stored;
    };
  }

  async prepareDelete(scope: TransactionScope, id: string): Promise<PreparedWrite> {
    const key = this.#records.prefix + id;
    const currentEntries = await findScopeControl(scope)?.readTogether([key], []);
    return async (accepts = () => true) => {
      const stored = currentEntries === undefined ? await scope.get(key) : currentEntries().get(key)?.[0];
      if (accepts(stored)) {
        const record = toRecord(this.#records, stored);
        scope.delete(key);
        for (const index of this.#indexes)
          for (const entryKey of index.storedEntryKeysOf(record)) scope.delete(entryKey);
      }
      return stored;
    };
  }

  async #put(
    scope: TransactionScope,
    id: string,
    { bytes, expiry }: RecordPut,
    { stored, changes, registration }: CurrentState<Value>,
  ): Promise<void> {
    const { prefix } = this.#records;
    const staleEntries: Entry[] = [];
    for (const change of changes)
      for (const entry of change.newEntries) staleEntries.push(...(await this.#claim(scope, id, change, entry)));
    const mayBeFirst = stored === undefined && changes.some(({ isBuilt }) => !isBuilt);
    const isFirst = mayBeFirst && (await this.#isEmpty(scope));
    const undeclared =
      registration?.stateKeys.filter((key) => !this.#indexes.some(({ stateKey }) => stateKey === key)) ?? [];
    const missed = undeclared.length === 0 ? [] : await this.#registry.filterWritable(undeclared);
    scope.put(prefix + id, bytes, expiry);
    for (const { key } of staleEntries) scope.delete(key);
    for (const { index, isBuilt, oldKeys, newEntries } of changes) {
      for (const oldKey of oldKeys) if (!newEntries.some(({ newKey }) => newKey === oldKey)) scope.delete(oldKey);
      for (const { newKey, existing } of newEntries)
        if (!existing.some(({ keyText }) => keyText === newKey)) scope.put(newKey, '');
      if (isFirst && !isBuilt) scope.put(index.stateKey, index.encodeState(index.builtState));
    }
    if (registration === undefined) return;
    // An index without a state key is not built, and a running build of it fails.
    for (const stateKey of missed) {
      requireScopeControl(scope).addIndex(stateKey, stateKey);
      scope.delete(stateKey);
    }
    const maintained = changes.filter(({ hasState }) => hasState || isFirst).map(({ index }) => index.stateKey);
    const outOfReach = undeclared.filter((key) => !missed.includes(key));
    this.#registry.write(scope, registration, [...maintained, ...outOfReach], isFirst && outOfReach.length === 0);
  }

  /** Only an empty collection is compared. Otherwise an insert would conflict with the writes of the first records. */
  async #isEmpty(scope: TransactionScope): Promise<boolean> {
    const { prefix } = this.#records;
    const [first] = await readWithoutLocks((limit) => requireScopeControl(scope).peekKeys(prefix, limit), 1);
    if (first === undefined) requireScopeControl(scope).requireStillEmpty(prefix);
    return first === undefined;
  }

  /** Reads all that a put usually needs, in one request. */
  async #read(scope: TransactionScope, id: string, value: Value): Promise<() => CurrentState<Value>> {
    const control = requireScopeControl(scope);
    const keys = [this.#records.prefix + id];
    const prefixes: string[] = [];
    const planned = this.#indexes.map((index) => {
      const targets = index
        .entryKeysOf(id, value)
        .map((newKey) => ({ newKey, target: index.isUnique ? newKey.slice(0, -id.length) : newKey }));
      control.addIndex(index.stateKey, index.entryPrefix);
      keys.push(index.stateKey);
      for (const { target } of targets) (index.isUnique ? prefixes : keys).push(target);
      return { index, targets };
    });
    const rights = this.#registry.rights();
    const registryKeys = this.#registry.keysFor('change', rights instanceof Promise ? await rights : rights);
    if (registryKeys.length > 0) this.#registry.declareIn(scope);
    const currentEntries = await control.readTogether([...keys, ...registryKeys], prefixes);
    return () => {
      const found = currentEntries();
      const stored = found.get(this.#records.prefix + id)?.[0];
      const record = toRecord(this.#records, stored);
      const registration =
        registryKeys.length === 0 ? undefined : this.#registry.decode(registryKeys.map((key) => found.get(key)?.[0]));
      const changes = planned.flatMap(({ index, targets }) => {
        const state = index.decodeState(found.get(index.stateKey)?.[0]);
        if (state === 'drop') return [];
        const newEntries = targets.map(({ newKey, target }) => ({ newKey, existing: found.get(target) ?? [] }));
        const isBuilt = index.isBuilt(state) && registration?.isInvalidated !== true;
        return [
          { index, isBuilt, hasState: state !== undefined, oldKeys: index.storedEntryKeysOf(record), newEntries },
        ];
      });
      return { stored, changes, registration };
    };
  }

  /** Throws if another record has the new key of a unique index. Otherwise, it returns the stale entries with that key. */
  async #claim(
    scope: TransactionScope,
    id: string,
    { index, oldKeys }: IndexChange<Value>,
    { newKey, existing }: NewEntry,
  ): Promise<Entry[]> {
    const others = existing.filter(({ keyText }) => keyText !== newKey);
    // A duplicate that `reindex` has found must not block changes to the other fields of its records.
    const isHolder = oldKeys.includes(newKey) && others.length < existing.length;
    if (others.length === 0 || isHolder) return [];
    const { resolved } = await resolveEntries(scopeSnapshot(scope), this.#records, index, others);
    const holder = resolved.find(({ entry, record }) => !index.isStale(entry, record))?.id;
    if (holder === undefined) return others;
    const message = `record ${check.describeArgument(holder)} has the same key in the unique index ${index.name}; nothing was changed`;
    const error = new KvorumError('CONFLICT', message, { details: { reason: 'duplicate', index: index.name, holder } });
    throw withKeyContext('put', check.checkKey(this.#records.prefix + id), error);
  }
}
