// Builds or repairs indexes beside running writers: it adds the missing entries, deletes the stale ones, and looks for
// duplicates. Each batch reads the newest revision, so a long run does not depend on the retained history.

import { KvorumError } from '../../../base/errors.js';
import { kvLimits, type Revision } from '../../../kv/commands.js';
import type { Kvorum } from '../../api.js';
import type { Entry } from '../../entry.js';
import type { CallOptions } from '../../options.js';
import type { CompareOptions, StepResult, Transaction } from '../../transactions/types.js';
import { beginBuild } from './begin-build.js';
import { transactionEntriesMax } from './drop.js';
import type { DeclaredIndex } from './layout.js';
import type { IndexRegistry } from './registry.js';
import {
  ClientSnapshot,
  hasNoRecords,
  resolveEntries,
  toRecord,
  type Records,
  type ResolvedEntry,
} from './snapshot.js';
import type { IndexDuplicate, ReindexResult } from './types.js';

const reportedMax = 1_000;
const nestedTransactionsMax = kvLimits.transactionsMax - 1;
/** The pause between two reads of a record, so that a key which holds the current time differs. */
const rereadDelayMs = 2;

export class Reindexer<Value> {
  readonly #client: Kvorum;
  readonly #records: Records<Value>;
  readonly #registry: IndexRegistry;
  readonly #options: CallOptions;
  readonly #isCheckOnly: boolean;
  /** For each index, compares that hold until it is dropped, or a record is written without it. */
  #notDropped = new Map<DeclaredIndex<Value>, CompareOptions[]>();
  readonly #duplicates: IndexDuplicate[] = [];
  readonly #reasonBySkippedId = new Map<string, string>();
  /** The revision of the first batch. */
  #startRevision: Revision | undefined;
  /** Whether all missing entries have been added. */
  #isFilled = false;
  #added = 0;
  #removed = 0;

  constructor(
    client: Kvorum,
    records: Records<Value>,
    registry: IndexRegistry,
    options: CallOptions,
    isCheckOnly: boolean,
  ) {
    this.#client = client;
    this.#records = records;
    this.#registry = registry;
    this.#options = options;
    this.#isCheckOnly = isCheckOnly;
  }

  async run(indexes: readonly DeclaredIndex<Value>[]): Promise<ReindexResult> {
    return this.#isCheckOnly ? this.#check(indexes) : this.#repair(indexes);
  }

  async #check(indexes: readonly DeclaredIndex<Value>[]): Promise<ReindexResult> {
    const snapshot = new ClientSnapshot(this.#client, this.#options);
    const isEmpty = await hasNoRecords(snapshot, this.#records.prefix);
    const registryKeys = this.#registry.keysFor('query', await this.#registry.rights());
    const stored = await snapshot.getMany([...indexes.map(({ stateKey }) => stateKey), ...registryKeys]);
    const { isInvalidated } = this.#registry.decode(stored.slice(indexes.length));
    const notBuilt = indexes.filter(
      (index, at) => (!index.isBuilt(index.decodeState(stored[at])) || isInvalidated) && !isEmpty,
    );
    await this.#scanRecords(indexes);
    for (const index of indexes) await this.#checkEntries(index);
    return { ...this.#result(), notBuilt: notBuilt.map(({ name }) => name) };
  }

  async #repair(indexes: readonly DeclaredIndex<Value>[]): Promise<ReindexResult> {
    const builtBefore = await this.#fill(indexes).catch(async (error: unknown) => {
      if (!KvorumError.is(error, 'NO_SPACE')) throw error;
      // The stale entries may be what fills the store.
      for (const index of indexes) await this.#checkEntries(index);
      this.#duplicates.length = 0;
      return this.#fill(indexes);
    });
    for (const index of indexes) {
      const hasDuplicates = await this.#checkEntries(index);
      const mark = { put: index.stateKey, value: index.encodeState(index.builtState) };
      await this.#commit(index, hasDuplicates || builtBefore.has(index) ? [] : [mark]);
    }
    return this.#result();
  }

  #result(): ReindexResult {
    const skipped = [...this.#reasonBySkippedId].map(([id, reason]) => ({ id, reason }));
    return { added: this.#added, removed: this.#removed, duplicates: this.#duplicates, skipped };
  }

  /** Adds all missing entries, and returns the indexes that were already built. */
  async #fill(indexes: readonly DeclaredIndex<Value>[]): Promise<Set<DeclaredIndex<Value>>> {
    const { builtBefore, comparesByIndex } = await beginBuild(this.#client, this.#registry, indexes, this.#options);
    this.#notDropped = comparesByIndex;
    await this.#scanRecords(indexes);
    this.#isFilled = true;
    return builtBefore;
  }

  async #scanRecords(indexes: readonly DeclaredIndex<Value>[]): Promise<void> {
    await this.#scan(this.#records.prefix, async (stored, snapshot) => {
      this.#startRevision ??= snapshot.revision;
      for (const index of indexes) await this.#addMissing(index, stored, snapshot);
    });
  }

  /** Visits the keys of a prefix in batches. A batch is repeated if its revision is compacted while it is read. */
  async #scan(prefix: string, visit: (batch: Entry[], snapshot: ClientSnapshot) => Promise<void>): Promise<void> {
    for (let after: Uint8Array | undefined; ;) {
      const snapshot = new ClientSnapshot(this.#client, this.#options);
      try {
        const batch = await snapshot.range({ prefix, after, limit: transactionEntriesMax });
        await visit(batch, snapshot);
        if (batch.length < transactionEntriesMax) return;
        after = batch.at(-1)?.key;
      } catch (error) {
        if (!KvorumError.is(error, 'COMPACTED')) throw error;
      }
    }
  }

  /** The puts do not compare their records, so a busy record cannot delay them. At worst they add a stale entry. */
  async #addMissing(index: DeclaredIndex<Value>, batch: readonly Entry[], snapshot: ClientSnapshot): Promise<void> {
    const wanted = batch.flatMap((stored) => this.#entryKeysOf(index, stored).map((key) => ({ stored, key })));
    for (let at = 0; at < wanted.length; at += transactionEntriesMax)
      await this.#addEntries(index, wanted.slice(at, at + transactionEntriesMax), snapshot);
  }

  async #addEntries(
    index: DeclaredIndex<Value>,
    wanted: readonly { readonly stored: Entry; readonly key: string }[],
    snapshot: ClientSnapshot,
  ): Promise<void> {
    const existing = await snapshot.getMany(wanted.map(({ key }) => key));
    const missing = wanted.filter((_, at) => existing[at] === undefined);
    if (missing.length === 0) return;
    await this.#client.clock.sleep(rereadDelayMs, { signal: this.#options.signal });
    const puts: { put: string; value: string }[] = [];
    for (const { stored, key } of missing) {
      if (this.#entryKeysOf(index, stored).includes(key)) puts.push({ put: key, value: '' });
      else this.#skipUnstable(index, stored.keyText.slice(this.#records.prefix.length));
    }
    if (puts.length > 0 && !this.#isCheckOnly) await this.#commit(index, puts);
    this.#added += puts.length;
  }

  #entryKeysOf(index: DeclaredIndex<Value>, stored: Entry): string[] {
    const record = toRecord(this.#records, stored);
    if (record === undefined) return [];
    try {
      if (!Buffer.from(stored.keyText).equals(stored.key)) throw new Error('its id is not valid UTF-8');
      return index.entryKeysOf(record.id, record.value);
    } catch (error) {
      this.#skip(record.id, error instanceof Error ? error.message : String(error));
      return [];
    }
  }

  #skip(id: string, reason: string): void {
    if (this.#reasonBySkippedId.size < reportedMax) this.#reasonBySkippedId.set(id, reason);
  }

  #skipUnstable(index: DeclaredIndex<Value>, id: string): void {
    this.#skip(
      id,
      `its key in index ${index.name} changes from one read to the next; if a field has a default such as the current time, write the record again to store it`,
    );
  }

  /** Finds keys that change slowly: the record is older than this run, yet lacks the entry that the run has given it. */
  async #findUnstable(
    index: DeclaredIndex<Value>,
    stale: readonly ResolvedEntry<Value>[],
    snapshot: ClientSnapshot,
  ): Promise<void> {
    const unchanged = stale.flatMap(({ id, record }) => {
      const isUnchanged = record !== undefined && record.modRevision <= (this.#startRevision ?? 0);
      return isUnchanged ? index.storedEntryKeysOf(record).map((key) => ({ id, key })) : [];
    });
    while (unchanged.length > 0) {
      const part = unchanged.splice(0, transactionEntriesMax);
      const existing = await snapshot.getMany(part.map(({ key }) => key));
      // A drop also removes entries, but it makes the run fail.
      for (const [at, { id }] of part.entries()) if (existing[at] === undefined) this.#skipUnstable(index, id);
    }
  }

  /** Deletes the stale entries, and returns whether a unique index has duplicates. */
  async #checkEntries(index: DeclaredIndex<Value>): Promise<boolean> {
    let hasDuplicates = false;
    // Entries with the same index key are adjacent.
    let group: { readonly prefix: string; readonly first: Entry; readonly ids: string[] } | undefined;
    await this.#scan(index.entryPrefix, async (batch, snapshot) => {
      // The last holder of the previous batch is read again, because its key may have passed to another record since.
      const carried = group?.ids.length === 1 ? [group.first] : [];
      const { resolved, storedState } = await resolveEntries(snapshot, this.#records, index, [...carried, ...batch]);
      // This throws if the entries belong to another collection.
      index.decodeState(storedState);
      if (carried.length > 0) group = undefined;
      const stale = new Set(resolved.filter(({ entry, record }) => index.isStale(entry, record)));
      if (this.#isCheckOnly) this.#removed += stale.size;
      else {
        if (this.#isFilled) await this.#findUnstable(index, [...stale], snapshot);
        await this.#removeStale(index, [...stale]);
      }
      for (const { entry, id, record } of index.isUnique ? resolved.filter((one) => !stale.has(one)) : []) {
        const keys = record !== undefined && record.error === undefined ? index.keysOf(record.value) : [];
        const key = keys.find((one) => index.groupOf(one) + id === entry.keyText);
        if (key === undefined) continue;
        const prefix = index.groupOf(key);
        if (group?.prefix !== prefix) group = { prefix, first: entry, ids: [] };
        if (group.ids.length < reportedMax) group.ids.push(id);
        if (group.ids.length !== 2) continue;
        hasDuplicates = true;
        if (this.#duplicates.length < reportedMax) this.#duplicates.push({ index: index.name, key, ids: group.ids });
      }
    });
    return hasDuplicates;
  }

  /** An entry is deleted only if its record is unchanged, because a writer may have made it valid again. */
  async #removeStale(index: DeclaredIndex<Value>, stale: readonly ResolvedEntry<Value>[]): Promise<void> {
    const steps = stale.map(({ entry, id, record }) => ({
      transaction: {
        compare: [{ key: this.#records.prefix + id, modRevision: record?.modRevision ?? 0 }],
        success: [{ delete: entry.key }],
      },
    }));
    while (steps.length > 0) {
      for (const { transaction } of await this.#commit(index, steps.splice(0, nestedTransactionsMax)))
        this.#removed += transaction?.results[0]?.deleted ?? 0;
    }
  }

  async #commit(index: DeclaredIndex<Value>, success: Transaction['success']): Promise<readonly StepResult[]> {
    const { succeeded, results } = await this.#client.txn(
      { compare: this.#notDropped.get(index) ?? [], success },
      this.#options,
    );
    if (succeeded) return results;
    const message = `reindex: index ${index.name} was dropped while it was being built, or a writer that does not declare it wrote a record; declare it in every writer, and call reindex() again`;
    throw new KvorumError('CONFLICT', message, { details: { index: index.name, reason: 'dropped' } });
  }
}
