// Searches a partition, or the waiters of an ordering key, for the entries that were appended at about a given time.
// Unlike revisions, these times survive a restore, an undo, an import and a mirror. They come from the writers' clocks,
// so they are only nearly sorted: they decide where the search begins, but not what it finds. This file has no Node imports.

import type { Entry, RangeOptions } from '../../../client/index.js';
import { extractStamp, stampRevision } from '../../common/stamps.js';
import { firstStampOfRevision, prefixRangeEnd } from './layout.js';

/** Three entries are the fewest whose median ignores a single wrong time. */
const probeSize = 3;
const pageSizeMax = 1_024;

export interface QueueSearch {
  readonly prefix: string;
  readonly queuedMs: number;
  /** All reads must show one revision. */
  readonly read: (range: RangeOptions) => Promise<Entry[]>;
  /** Returns the typical time at which some adjacent entries were appended. */
  readonly readQueuedMs: (entries: readonly Entry[]) => Promise<number>;
}

/** Yields every page that it reads. Together they hold all entries below the prefix, some of them more than once. */
export async function* searchByTime(search: QueueSearch): AsyncGenerator<Entry[], void> {
  const { prefix, queuedMs, read, readQueuedMs } = search;
  const keyAt = (revision: number): string => prefix + firstStampOfRevision(revision);
  const head = await read({ prefix, limit: probeSize });
  yield head;
  if (head.length < probeSize) return;
  const tail = await read({ prefix, limit: 1, reverse: true });
  yield tail;
  let [low, high] = [revisionOfLast(head), revisionOfLast(tail) + 1];
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2);
    const probe = await read({ start: keyAt(middle), end: keyAt(high), limit: probeSize });
    yield probe;
    if (probe.length > 0 && (await readQueuedMs(probe)) < queuedMs) low = Math.max(middle, revisionOfLast(probe)) + 1;
    else high = middle;
  }
  yield* interleave([
    readGrowingPages(search, { start: keyAt(low), end: prefixRangeEnd(prefix) }),
    readGrowingPages(search, { start: prefix, end: keyAt(low), reverse: true }),
  ]);
}

/** Takes one item from each source in round-robin order, until all have ended. */
export async function* interleave<T>(sources: readonly AsyncIterator<T, void>[]): AsyncGenerator<T, void> {
  const open = [...sources];
  for (let source = open.shift(); source !== undefined; source = open.shift()) {
    const next = await source.next();
    if (next.done === true) continue;
    yield next.value;
    open.push(source);
  }
}

async function* readGrowingPages({ read }: QueueSearch, range: RangeOptions): AsyncGenerator<Entry[], void> {
  let after: Uint8Array | undefined;
  for (let limit = probeSize; ; limit = Math.min(2 * limit, pageSizeMax)) {
    const page = await read({ ...range, after, limit });
    yield page;
    if (page.length < limit) return;
    after = page.at(-1)?.key;
  }
}

/** Returns 0 if the last key has no valid stamp. */
function revisionOfLast(entries: readonly Entry[]): number {
  const revision = stampRevision(extractStamp(entries.at(-1)?.keyText ?? ''));
  return revision > 0 && revision < Number.MAX_SAFE_INTEGER ? revision : 0;
}
