// Reads a range page by page, fetching each page only when it is needed. All pages are read at the revision
// of the first one, whichever node serves them and however long the read takes, so no entry is skipped or
// repeated.

import { KvorumError } from '../../base/errors.js';
import type { RangeResponse } from '../../wire/clients/responses.js';
import { isAborted, abortReason } from '../calls/abort-signals.js';
import { rejectExtraArguments } from '../calls/extra-arguments.js';
import { toEntry, type Entry } from '../entry.js';
import type { Revision } from '../../kv/commands.js';
import type { EngineRange } from '../engine/requests.js';
import { remainingRange } from './key-order.js';
import type { EntryRange } from '../api.js';
import { defineInspectFields } from '../calls/printable.js';

/** The range to read. `limit` counts entries across all pages. */
export type RangeQuery = EngineRange;

/**
 * The page size. A node could return ten times as many records, but it would then hold them long enough for
 * them to reach V8's old generation, which costs about 80 MB for a long range. The node reads in chunks of
 * 500 and reads one extra record to learn whether more follow, so 999 takes exactly two chunks.
 */
const pageRecordsMax = 999;

export class PagedRange implements EntryRange {
  readonly #query: RangeQuery;
  readonly #readPage: (page: EngineRange) => Promise<RangeResponse>;
  readonly #signal: AbortSignal | undefined;
  #revision: Revision | undefined;

  constructor(
    query: RangeQuery,
    readPage: (page: EngineRange) => Promise<RangeResponse>,
    signal: AbortSignal | undefined,
  ) {
    this.#query = query;
    this.#readPage = readPage;
    this.#signal = signal;
  }

  get revision(): Revision | undefined {
    return this.#revision;
  }

  async all(): Promise<Entry[]> {
    const entries: Entry[] = [];
    for await (const entry of this) entries.push(entry);
    return entries;
  }

  /** Checked after every entry, so that an aborted loop does not receive the rest of the page. */
  #throwIfAborted(): void {
    if (!isAborted(this.#signal)) return;
    const cause = abortReason(this.#signal);
    throw new KvorumError('ABORTED', 'the range was aborted while it was read', { cause });
  }

  async *[Symbol.asyncIterator](): AsyncIterator<Entry, void, void> {
    let query = this.#query;
    for (;;) {
      const page = await this.#readPage({
        ...query,
        limit: Math.min(query.limit, pageRecordsMax),
      });
      // Only the first page sets `revision`. By the time a later page arrives, a newer iteration of this
      // range may have set its own.
      if (query === this.#query) this.#revision = page.revision;
      for (const record of page.records) {
        yield toEntry(record, query.keysOnly);
        this.#throwIfAborted();
      }
      const last = page.records.at(-1);
      if (!page.more || page.records.length >= query.limit) return;
      if (last === undefined)
        throw new KvorumError('PROTOCOL', 'the node sent an empty page although the range has more keys');
      const rest = remainingRange(query, last.key, query.reverse);
      if (rest === undefined) return;
      query = {
        ...query,
        ...rest,
        limit: query.limit - page.records.length,
        revision: page.revision,
        // The state at a revision is immutable, so any node that has it can serve the page without a quorum
        // check.
        consistency: { kind: 'serializable' },
        minRevision: page.revision,
      };
    }
  }

  static {
    defineInspectFields(this.prototype, 'EntryRange', ({ revision }) => ({ revision }));
  }
}

rejectExtraArguments(PagedRange.prototype, { all: 0 });
