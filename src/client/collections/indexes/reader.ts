// Queries one index in one snapshot. An entry is only a hint, because a writer without the declaration or a TTL may
// have changed its record. Each record is therefore checked before it is returned.

import { toByteString } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import * as check from '../../arguments.js';
import type { Entry } from '../../entry.js';
import { remainingRange, toRangeSelection } from '../../keys/key-order.js';
import type { CollectionEntry } from '../entry.js';
import type { DeclaredIndex } from './layout.js';
import { encodeCursor, type IndexQuery } from './query-arguments.js';
import { hasNoRecords, resolveEntries, type Records, type Snapshot } from './snapshot.js';
import type { IndexPage } from './types.js';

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
  readonly #index: DeclaredIndex<Value>;

  constructor(snapshot: Snapshot, records: Records<Value>, index: DeclaredIndex<Value>) {
    this.#snapshot = snapshot;
    this.#records = records;
    this.#index = index;
  }

  /** Of duplicates, it returns the record that was indexed first. */
  async get(key: unknown): Promise<CollectionEntry<Value> | undefined> {
    const index = this.#index;
    if (!index.isUnique)
      throw check.invalidArgumentError(`getBy needs a unique index, but ${index.name} is not; use page`);
    const span = check.checkRange({ prefix: index.groupOf(Array.isArray(key) ? key : [key]) });
    let oldest: Match<Value> | undefined;
    for await (const match of this.#matches({ span, reverse: false, limit: Infinity }))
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

  /** `limit` is only the size of the first batch. The caller ends the iteration. */
  async *#matches({ span, reverse, limit }: Omit<IndexQuery, 'readOptions'>): AsyncGenerator<Match<Value>, void, void> {
    const index = this.#index;
    // A query that cannot match still needs a revision and a built index, so it reads a span that has no entries.
    let rest = span ?? check.checkRange({ prefix: `${index.entryPrefix}\0` });
    for (let wanted = limit; ; wanted *= batchGrowthFactor) {
      const size = Math.min(wanted, batchEntriesMax);
      const bounds = toRangeSelection(rest);
      const found = await this.#snapshot.range({ ...bounds, reverse, limit: size + 1, keysOnly: true });
      const { resolved, storedState } = await resolveEntries(
        this.#snapshot,
        this.#records,
        index,
        found.slice(0, size),
      );
      await this.#requireBuilt(storedState);
      for (const { entry, record } of resolved)
        if (record !== undefined && !index.isStale(entry, record))
          yield { entry, record, isLast: entry === found.at(-1) };
      const last = found.length > size ? found[size - 1] : undefined;
      const next = last && remainingRange(rest, toByteString(last.key), reverse);
      if (next === undefined) return;
      rest = next;
    }
  }

  async #requireBuilt(storedState: Entry | undefined): Promise<void> {
    const index = this.#index;
    if (index.isBuilt(index.decodeState(storedState)) || (await hasNoRecords(this.#snapshot, index.recordPrefix)))
      return;
    const advice = index.isUnique ? 'call reindex() until it reports no duplicates' : 'call reindex()';
    const message = `index ${index.name} of ${index.recordPrefix} has not been built, so it may lack records; ${advice}`;
    throw new KvorumError('CONFIG', message, { details: { index: index.name, reason: 'notBuilt' } });
  }
}
