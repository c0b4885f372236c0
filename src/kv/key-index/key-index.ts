// The key index: the live keys of intervals of the key space with their heads, in order. Within these intervals, a
// range, a count or a lookup needs no read of the store.
//
// It is a cache, which is never stored and never affects a result. Invariant: an interval has exactly the keys that are
// live after the last write, which may belong to a partly applied entry. An interval comes from a new store or from a
// merged fetch, every write updates it, and it may be evicted at any time.

import type { ByteString } from '../../base/bytes.js';
import { partitionPoint } from '../../base/collections.js';
import type { KeySpan, Revision } from '../commands.js';
import { afterAllKeys, toKeySpan, type KeyInterval } from '../counts/interval-counts.js';
import type { LatestKeyMeta, Version } from '../records/schema.js';
import { PageList, repackedPagesMax, stagingPage, type Allocate } from './page-list.js';
import { PageCursor, type IndexedKey, type Page } from './page.js';

/**
 * The head of a live key. Otherwise the key has no tombstone either (`'absent'`), may have one (`'notLive'`), or lies
 * outside the index (`'unknown'`).
 */
export type IndexLookup = LatestKeyMeta | 'absent' | 'notLive' | 'unknown';

export interface IndexSlice {
  /** The start of the requested span, or its end for a reverse scan. */
  readonly coveredSpan: KeySpan;
  /** All live keys of `coveredSpan`, in ascending order. */
  readonly candidates: IndexedKey[];
  /** No key of `coveredSpan` was deleted after this revision. */
  readonly deletedRevision: Revision;
}

/** The part of a page that lies within a span: its keys from rank `from` to before rank `to`. */
export interface PagePart {
  readonly page: Page;
  readonly from: number;
  readonly to: number;
}

interface KeyState {
  readonly key: ByteString;
  readonly latestMeta: LatestKeyMeta;
}

/** With less free memory, the index counts as full. */
const freeFractionMin = 0.05;
/** A full index admits every seventh slice, so that one long listing evicts little, and a repeated read gets in. */
const admitEveryNthSlice = 7;
/** A page that deletions have reduced to this fraction is merged with its neighbors. */
const sparseFraction = 0.25;
/** The pages that one count adds up, in less than a millisecond. */
const countedPagesMax = 16_384;

export class KeyIndex {
  private readonly list: PageList;
  private readonly cursor = new PageCursor();
  // The cursor is at this key, in this page. A write reads its key first, and need not search again.
  private cursorKey: ByteString | undefined;
  private cursorPage: Page | undefined;
  private cursorPageNumber = 0;
  /** No key was deleted after this revision. */
  private deletedRevision: Revision = 0;
  private admissionCount = 0;

  constructor(bytesMax: number, allocate: Allocate) {
    this.list = new PageList(bytesMax, allocate);
  }

  get allocatedBytes(): number {
    return this.list.allocatedBytes;
  }

  get isFull(): boolean {
    return this.list.freeFraction < freeFractionMin;
  }

  /** Must be called first, with the store's revision. A store without revisions has no keys, so all of it is known. */
  open(revision: Revision): void {
    this.deletedRevision = revision;
    if (revision === 0) this.addInterval({ start: '', end: afterAllKeys }, []);
  }

  get(key: ByteString): IndexLookup {
    const page = this.seek(key);
    if (page === undefined) return 'unknown';
    if (this.cursor.isFound) return this.cursor.readHead(page);
    return page.deletedRevision === 0 ? 'absent' : 'notLive';
  }

  covers(key: ByteString): boolean {
    return this.seek(key) !== undefined;
  }

  /** Must be called for every write. */
  onWrite(version: Version): void {
    const { cursor, list } = this;
    const { key, deleted, modRevision } = version;
    if (deleted) this.deletedRevision = modRevision;
    const page = this.seek(key);
    if (page === undefined) return;
    const number = this.cursorPageNumber;
    this.cursorKey = undefined;
    if (deleted) {
      page.deletedRevision = modRevision;
      if (cursor.isFound) cursor.delete(page);
      if (page.usedBytes < sparseFraction * list.pageBytes) list.mergeIfSparse(number);
      return;
    }
    const outcome = cursor.put(page, key, version, list.pageBytes);
    if (outcome === 'tooLarge') list.remove(number, number + 1);
    if (outcome !== 'full') return;
    const { first, end } = list.findNeighborhood(number);
    list.stage(first, end);
    cursor.seek(stagingPage, key);
    cursor.put(stagingPage, key, version, list.pageBytes);
    list.addStaged();
  }

  /** Offers the states of all live keys of a span after the last write, in ascending order. Tombstones are ignored. */
  offer({ start, end = afterAllKeys }: KeySpan, states: readonly KeyState[]): void {
    let gap = this.findGap({ start, end });
    if (gap === undefined || (this.isFull && ++this.admissionCount % admitEveryNthSlice !== 0)) return;
    for (; gap !== undefined; gap = this.findGap({ start: gap.end, end })) {
      const [from, to] = [gap.start, gap.end].map((bound) => partitionPoint(states, ({ key }) => key < bound));
      this.addInterval(gap, states.slice(from, to));
    }
  }

  /** The first part of the span that the index lacks. */
  findGap(span: KeyInterval): KeyInterval | undefined {
    const { pages } = this.list;
    let { start } = span;
    for (let number = this.list.firstEndingAfter(start); start < span.end; number++) {
      const page = pages[number];
      if (page === undefined || page.start >= span.end) return { start, end: span.end };
      if (page.start > start) return { start, end: page.start };
      start = page.end;
    }
    return undefined;
  }

  /**
   * The first `limit` live keys of a span, or the last, as far as the index has them. It stops at a page from which a
   * key may have been deleted after `deletedRevisionMax`. Returns `undefined` if it has no such part of the span.
   */
  slice(span: KeySpan, limit: number, reverse: boolean, deletedRevisionMax = Infinity): IndexSlice | undefined {
    const { pages } = this.list;
    const { start, end = afterAllKeys } = span;
    const parts: IndexedKey[][] = [];
    let deletedRevision = 0;
    let reached = reverse ? end : start;
    let number = reverse ? partitionPoint(pages, (page) => page.start < end) - 1 : this.list.firstEndingAfter(start);
    for (let left = limit; left > 0 && (reverse ? reached > start : reached < end); number += reverse ? -1 : 1) {
      const page = pages[number];
      if (page === undefined || (reverse ? page.end < reached : page.start > reached)) break;
      if (page.deletedRevision > deletedRevisionMax) break;
      deletedRevision = Math.max(deletedRevision, page.deletedRevision);
      const { from, to } = this.findPart(page, start, end);
      const count = Math.min(to - from, left);
      const keys = reverse ? page.readKeys(to - count, to) : page.readKeys(from, from + count);
      parts.push(keys);
      left -= count;
      if (count < to - from) reached = reverse ? (keys[0] as IndexedKey).key : `${keys.at(-1)?.key}\x00`;
      else if (reverse) reached = page.start > start ? page.start : start;
      else reached = page.end < end ? page.end : end;
    }
    if (parts.length === 0) return undefined;
    const coveredSpan = toKeySpan(reverse ? { start: reached, end } : { start, end: reached });
    const candidates = ([] as IndexedKey[]).concat(...(reverse ? parts.reverse() : parts));
    return { coveredSpan, candidates, deletedRevision };
  }

  /** A first part of `span` that the index has, with its number of live keys. It may be empty. */
  countedPart(span: KeyInterval): KeyInterval & { readonly count: number } {
    const { list } = this;
    const { start } = span;
    const first = list.firstEndingAfter(start);
    const last = list.firstEndingAfter(span.end);
    let end = start;
    let count = 0;
    for (let number = first; number <= last && number < first + countedPagesMax && start < span.end; number++) {
      const page = list.pages[number];
      if (page === undefined || (number === first ? page.start > start : page.start !== end)) break;
      const part = number === first || number === last ? this.findPart(page, start, span.end) : undefined;
      count += part === undefined ? page.keyCount : part.to - part.from;
      end = number === last ? span.end : page.end;
    }
    return { start, end, count };
  }

  /** The pages of a span, if the index has all of it in at most `pagesMax`. They are valid until the next write. */
  findParts({ start, end }: KeyInterval, pagesMax: number): PagePart[] | undefined {
    const parts: PagePart[] = [];
    for (let reached = start, number = this.list.firstEndingAfter(start); reached < end; number++) {
      const page = this.list.pages[number];
      if (page === undefined || page.start > reached || parts.length === pagesMax) return undefined;
      parts.push(this.findPart(page, start, end));
      reached = page.end;
    }
    return parts;
  }

  /** Moves the cursor to the key, and returns its page. */
  private seek(key: ByteString): Page | undefined {
    if (key === this.cursorKey) return this.cursorPage;
    this.cursorKey = key;
    this.cursorPageNumber = this.list.firstEndingAfter(key);
    const page = this.list.pages[this.cursorPageNumber];
    this.cursorPage = page !== undefined && page.start <= key ? page : undefined;
    if (this.cursorPage !== undefined) this.cursor.seek(this.cursorPage, key);
    return this.cursorPage;
  }

  private findPart(page: Page, start: ByteString, end: ByteString): PagePart {
    page.wasRead = true;
    const from = start <= page.start ? 0 : this.findRank(page, start);
    return { page, from, to: end >= page.end ? page.keyCount : this.findRank(page, end) };
  }

  private findRank(page: Page, bound: ByteString): number {
    this.cursorKey = undefined;
    this.cursor.seek(page, bound);
    return this.cursor.rank;
  }

  /** Adds an interval that overlaps no page, a few pages at a time. It stops before a record that is too large. */
  private addInterval({ start, end }: KeyInterval, states: readonly KeyState[]): void {
    const { cursor, list } = this;
    this.cursorKey = undefined;
    stagingPage.reset(start, this.deletedRevision, false);
    let reached = end;
    let lastKey = '';
    for (const { key, latestMeta } of states) {
      if (latestMeta.deleted) continue;
      if (stagingPage.usedBytes > (repackedPagesMax - 0.1) * list.fillBytesMax) {
        stagingPage.end = key;
        list.addStaged();
        stagingPage.reset(key, this.deletedRevision, false);
        lastKey = '';
      }
      cursor.seekEnd(stagingPage, lastKey, key);
      if (cursor.put(stagingPage, key, latestMeta, list.pageBytes) !== 'done') {
        reached = key;
        break;
      }
      lastKey = key;
    }
    stagingPage.end = reached;
    if (stagingPage.start < reached) list.addStaged();
    for (const bound of [start, reached]) {
      if (list.pages.length > 0) list.mergeIfSparse(Math.min(list.firstEndingAfter(bound), list.pages.length - 1));
    }
  }
}
