// Queries one index in one snapshot. An entry is only a hint, because a writer without the declaration or a TTL may
// have changed its record. Each record is therefore checked before it is returned.

import { toByteString, toBytes } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import * as check from '../../arguments.js';
import type { Entry } from '../../entry.js';
import { remainingRange, toRangeSelection, type KeyRange } from '../../keys/key-order.js';
import type { CollectionEntry } from '../entry.js';
import type { DeclaredIndex } from './layout.js';
import { encodeCursor, type IndexCountQuery, type IndexQuery } from './query-arguments.js';
import type { IndexRegistry, Registration } from './registry.js';
import { hasNoRecords, resolveEntries, type ClientSnapshot, type Records, type Snapshot } from './snapshot.js';
import type { IndexPage, IndexPart } from './types.js';

/** With the extra entry that shows whether more follow, this fills one response of a range. */
const batchEntriesMax = 998;
/** Each batch that stale entries make necessary is this much larger than the one before. */
const batchGrowthFactor = 4;
const unreadableMax = 100;

interface Match<Value> {
  readonly entry: Entry;
  /** It either has the entry's key, or has an `error`. */
  readonly record: CollectionEntry<Value>;
  readonly isLast: boolean;
}

export class IndexReader<Value> {
  readonly #snapshot: Snapshot;
  readonly #records: Records<Value>;
  readonly #registry: IndexRegistry;
  readonly #index: DeclaredIndex<Value>;

  constructor(snapshot: Snapshot, records: Records<Value>, registry: IndexRegistry, index: DeclaredIndex<Value>) {
    this.#snapshot = snapshot;
    this.#records = records;
    this.#registry = registry;
    this.#index = index;
  }

  /** Of duplicates, it returns the record that was indexed first. */
  async get(key: unknown): Promise<CollectionEntry<Value> | undefined> {
    const index = this.#index;
    if (!index.isUnique)
      throw check.invalidArgumentError(`getBy needs a unique index, but ${index.name} is not; use page`);
    const equals = (Array.isArray(key) ? key : [key]) as IndexPart[];
    const span = check.checkRange({ prefix: index.groupOf(equals) });
    let oldest: Match<Value> | undefined;
    for await (const match of this.#matches({
      span,
      whole: span,
      parts: { equals, bounds: [] },
      reverse: false,
      limit: Infinity,
    }))
      if (oldest === undefined || match.entry.createRevision < oldest.entry.createRevision) oldest = match;
    if (oldest?.record.error !== undefined) throw oldest.record.error;
    return oldest?.record;
  }

  async page(query: IndexQuery): Promise<Omit<IndexPage<Value>, 'revision'>> {
    const entries: CollectionEntry<Value>[] = [];
    const unreadable: CollectionEntry<Value>[] = [];
    for await (const { entry, record, isLast } of this.#matches(query)) {
      if (record.error === undefined) entries.push(record);
      else if (unreadable.length < unreadableMax) unreadable.push(record);
      if (entries.length === query.limit && !isLast)
        return { entries, next: encodeCursor(entry.key, this.#snapshot.revision), unreadable };
    }
    return { entries, next: undefined, unreadable };
  }

  async *range(query: IndexQuery): AsyncGenerator<CollectionEntry<Value>, void, void> {
    let count = 0;
    for await (const { record } of this.#matches(query)) {
      if (record.error !== undefined) throw record.error;
      yield record;
      if (++count === query.limit) return;
    }
  }

  /** `snapshot` must be the reader's own. */
  async count(snapshot: ClientSnapshot, { span, parts, isApproximate }: IndexCountQuery): Promise<number> {
    const index = this.#index;
    let rest: KeyRange | undefined = span ?? this.#emptySpan();
    const readEntries = (range: KeyRange, limit: number): Promise<Entry[]> =>
      snapshot.range({ ...toRangeSelection(range), limit, keysOnly: true });
    const [first, rights] = await Promise.all([
      readEntries(rest, isApproximate ? 1 : batchEntriesMax),
      this.#registry.rights(),
    ]);
    const [[storedState, ...registration]] = await Promise.all([
      snapshot.getMany([index.stateKey, ...this.#registry.keysFor('query', rights)]),
      index.partTypes.check(snapshot, parts, first[0]?.keyText),
    ]);
    await this.#requireBuilt(storedState, this.#registry.decode(registration));
    if (isApproximate) return snapshot.count(toRangeSelection(rest));
    let count = 0;
    const seenIds = new Set<string>();
    for (let entries = first; ; entries = await readEntries(rest, batchEntriesMax)) {
      const ids = await this.#findCurrentIds(snapshot, entries);
      if (index.isMultiKey) for (const id of ids) seenIds.add(id);
      else count += ids.length;
      const last = entries[batchEntriesMax - 1];
      rest = last && remainingRange(rest, toByteString(last.key), false);
      if (rest === undefined) return count + seenIds.size;
    }
  }

  /**
   * The ids of the entries that are not stale. Indexed writers remove the entries that they outdate, so an entry is
   * current if its record has existed ever since the entry was written. The records are read only if one has not.
   */
  async #findCurrentIds(snapshot: ClientSnapshot, entries: readonly Entry[]): Promise<string[]> {
    const index = this.#index;
    const named = entries.flatMap((entry) => {
      const id = index.idOf(entry);
      return id === undefined ? [] : [{ id, key: index.recordPrefix + id, sinceRevision: entry.modRevision }];
    });
    if (await snapshot.haveAllExisted(named)) return named.map(({ id }) => id);
    const { resolved } = await resolveEntries(snapshot, this.#records, index, entries);
    return resolved.filter(({ entry, record }) => !index.isStale(entry, record)).map(({ id }) => id);
  }

  /** `limit` is only the size of the first batch. The caller ends the iteration. */
  async *#matches({
    span,
    whole,
    parts,
    reverse,
    limit,
  }: Omit<IndexQuery, 'readOptions'>): AsyncGenerator<Match<Value>, void, void> {
    const index = this.#index;
    let rest = span ?? this.#emptySpan();
    for (let wanted = limit; ; wanted *= batchGrowthFactor) {
      const size = Math.min(wanted, batchEntriesMax);
      const bounds = toRangeSelection(rest);
      const [found, rights] = await Promise.all([
        this.#snapshot.range({ ...bounds, reverse, limit: size + 1, keysOnly: true }),
        this.#registry.rights(),
      ]);
      const registryKeys = this.#registry.keysFor('query', rights);
      const [{ resolved, storedState, others }] = await Promise.all([
        resolveEntries(this.#snapshot, this.#records, index, found.slice(0, size), registryKeys),
        wanted === limit && index.partTypes.check(this.#snapshot, parts, found[0]?.keyText),
      ]);
      await this.#requireBuilt(storedState, this.#registry.decode(others));
      for (const { entry, record } of resolved)
        if (record !== undefined && !index.isStale(entry, record) && !this.#isRepeat(entry, record, whole, reverse))
          yield { entry, record, isLast: entry === found.at(-1) };
      const last = found.length > size ? found[size - 1] : undefined;
      const next = last && remainingRange(rest, toByteString(last.key), reverse);
      if (next === undefined) return;
      rest = next;
    }
  }

  /** Whether the query meets another entry of the record first. The record shows this, so a cursor needs no list of ids. */
  #isRepeat(entry: Entry, record: CollectionEntry<Value>, { start, end }: KeyRange, reverse: boolean): boolean {
    if (!this.#index.isMultiKey) return false;
    const own = toByteString(entry.key);
    return this.#index
      .storedEntryKeysOf(record)
      .map((key) => toByteString(toBytes(key)))
      .some((key) => (reverse ? key > own && (end === undefined || key < end) : key < own && key >= start));
  }

  /** A query that cannot match still needs a revision and a built index, so it reads a span that has no entries. */
  #emptySpan(): KeyRange {
    return check.checkRange({ prefix: `${this.#index.entryPrefix}\0` });
  }

  async #requireBuilt(storedState: Entry | undefined, { isInvalidated }: Registration): Promise<void> {
    const index = this.#index;
    const isBuilt = index.isBuilt(index.decodeState(storedState)) && !isInvalidated;
    if (isBuilt || (await hasNoRecords(this.#snapshot, index.recordPrefix))) return;
    const advice = index.isUnique ? 'call reindex() until it reports no duplicates' : 'call reindex()';
    const message = `index ${index.name} of ${index.recordPrefix} has not been built, or a record was written without it, so it may lack records; declare it in every writer, and ${advice}`;
    throw new KvorumError('CONFIG', message, { details: { index: index.name, reason: 'notBuilt' } });
  }
}
