// Reads ranges in pages that each have their own revision, so that a slow reader is not affected by compaction.
// This file has no Node imports.

import type { Entry, Kvorum, RangeOptions } from '../../client/index.js';

const pageEntriesMax = 256;
const pageBytesMax = 4 * 1_024 * 1_024;

/** Yields the entries of a range page by page. `limit` is the size of a page. */
export async function* readPages(kv: Pick<Kvorum, 'range'>, range: RangeOptions): AsyncGenerator<Entry[], void> {
  const { limit = pageEntriesMax } = range;
  for (let { after } = range; ;) {
    const page: Entry[] = [];
    let bytes = 0;
    for await (const entry of kv.range({ ...range, after, limit })) {
      page.push(entry);
      if (range.keysOnly !== true) bytes += entry.value.length;
      if (bytes >= pageBytesMax) break;
    }
    if (page.length > 0) yield page;
    if (page.length < limit && bytes < pageBytesMax) return;
    after = page.at(-1)?.key;
  }
}

/** Whether `readPages` makes another request after this page, which was read with its values. */
export function isFullPage(page: readonly Entry[], limit: number = pageEntriesMax): boolean {
  return page.length >= limit || page.reduce((bytes, { value }) => bytes + value.length, 0) >= pageBytesMax;
}
