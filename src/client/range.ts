// A range of entries, read page by page while it is consumed. All pages show the store at one revision, that
// of the first page, however long the reading takes and whoever answers: an entry is seen once or not at all.
// No page is asked for before it is needed.

import { KvorumError } from '../base/errors.js';
import type { RangeAnswer } from '../wire/clients/answers.js';
import { isAborted, reasonOf } from './abort-signals.js';
import { Entry } from './entry.js';
import type { Revision } from '../kv/commands.js';
import type { EngineRange } from './engine/requests.js';
import { restAfter } from './key-order.js';
import type { EntryRange } from './kvorum.js';
import { showFields } from './printable.js';

/** What is to be read; `limit` counts the entries of all pages. */
export type RangeQuery = EngineRange;

/**
 * A node would give ten times as many, and hold them for so long that they end in V8's old generation: 80 MB
 * of it for a long range. With the one more that it looks at, these are two of its slices.
 */
const pageRecordsMax = 999;

export class PagedRange implements EntryRange {
  readonly #query: RangeQuery;
  readonly #readPage: (page: EngineRange) => Promise<RangeAnswer>;
  readonly #signal: AbortSignal | undefined;
  #revision: Revision | undefined;

  constructor(
    query: RangeQuery,
    readPage: (page: EngineRange) => Promise<RangeAnswer>,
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

  /** Also between two entries of a page: who aborts a loop does not want the rest of the page first. */
  #throwIfAborted(): void {
    if (!isAborted(this.#signal)) return;
    const cause = reasonOf(this.#signal);
    throw new KvorumError('ABORTED', 'the range was aborted while it was read', { cause });
  }

  async *[Symbol.asyncIterator](): AsyncIterator<Entry, void, void> {
    let query = this.#query;
    for (;;) {
      const page = await this.#readPage({
        ...query,
        limit: Math.min(query.limit, pageRecordsMax),
      });
      // Later pages are of the same revision, but another iteration may have begun since.
      if (query === this.#query) this.#revision = page.revision;
      for (const record of page.records) {
        yield new Entry(record);
        this.#throwIfAborted();
      }
      const last = page.records.at(-1);
      if (!page.more || page.records.length >= query.limit) return;
      if (last === undefined)
        throw new KvorumError('PROTOCOL', 'the node sent an empty page of a longer range');
      const rest = restAfter(query, last.key, query.reverse);
      if (rest === undefined) return;
      query = {
        ...query,
        ...rest,
        limit: query.limit - page.records.length,
        revision: page.revision,
        // The state at a revision never changes, so any node that has it will do, without asking a majority
        // again.
        consistency: { kind: 'serializable' },
        minRevision: page.revision,
      };
    }
  }

  static {
    showFields(this.prototype, 'EntryRange', ({ revision }) => ({ revision }));
  }
}
