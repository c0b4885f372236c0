// The pages of the key index in key order, and their memory: it allocates, repacks and evicts them. The intervals of
// the pages never overlap. Nothing is known about the keys between them.

import type { ByteString } from '../../base/bytes.js';
import { Page, recordBytesMax } from './page.js';

/** Returns this much memory for good. */
export type Allocate = (bytes: number) => Buffer;

/** A small budget gets small pages, so that tests and the simulator split and evict them. */
const pageCountMin = 64;
const pageBytesMin = 96;
/** The estimated memory of a page's objects, as a fraction of its size. Its bounds are counted separately. */
const overheadFraction = 1 / 20;
/** Memory is allocated in steps that double, up to this fraction of the budget. */
const allocationFractionMax = 1 / 32;
/**
 * A page that overflows shares its records with its neighbors, as in SQLite's B-trees. Four pages then become five,
 * which are three quarters full, whereas a split in two would leave half of the memory unused.
 */
export const repackedPagesMax = 4;
/** Repacked pages keep some free space, so that the next insertions need no repacking. */
const fillFractionMax = 0.93;

/** Holds the records of several pages, and one more record, while they are repacked. */
export const stagingPage: Page = new Page(Buffer.alloc((repackedPagesMax + 1) * recordBytesMax));

export class PageList {
  /** In ascending order. */
  readonly pages: Page[] = [];
  readonly pageBytes: number;
  /** The bytes of records with which a page is filled. */
  readonly fillBytesMax: number;
  private readonly bytesMax: number;
  private readonly allocate: Allocate;
  /** The memory of a page with its objects. */
  private readonly pageCostBytes: number;
  private readonly freePages: Page[] = [];
  private allocatedCount = 0;
  private boundBytes = 0;
  private evictionCursor = 0;

  constructor(bytesMax: number, allocate: Allocate) {
    this.bytesMax = bytesMax;
    this.allocate = allocate;
    this.pageBytes = Math.min(recordBytesMax, Math.max(pageBytesMin, Math.floor(bytesMax / pageCountMin)));
    this.fillBytesMax = fillFractionMax * this.pageBytes;
    this.pageCostBytes = Math.ceil((1 + overheadFraction) * this.pageBytes);
  }

  /** Includes the free pages. */
  get allocatedBytes(): number {
    return this.allocatedCount * this.pageCostBytes;
  }

  /** The part of the budget that further pages can use without an eviction. */
  get freeFraction(): number {
    return this.bytesMax < this.pageCostBytes ? 0 : 1 - this.usedBytes / this.bytesMax;
  }

  /** The number of the first page that ends after the key. That page may also start after it. */
  firstEndingAfter(key: ByteString): number {
    const { pages } = this;
    let low = 0;
    for (let high = pages.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((pages[middle] as Page).end <= key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** A page and some of those that adjoin it, as the numbers from `first` to before `end`. */
  findNeighborhood(number: number): { readonly first: number; readonly end: number } {
    const adjoinsNext = (at: number): boolean => at >= 0 && this.pages[at]?.end === this.pages[at + 1]?.start;
    let first = adjoinsNext(number - 1) ? number - 1 : number;
    let end = number + 1;
    while (end - first < repackedPagesMax && adjoinsNext(end - 1)) end++;
    while (end - first < repackedPagesMax && adjoinsNext(first - 1)) first--;
    return { first, end };
  }

  /** Moves adjoining pages out of the list and into `stagingPage`. */
  stage(first: number, end: number): void {
    stagingPage.reset((this.pages[first] as Page).start, 0, false);
    for (let number = first; number < end; number++) stagingPage.concat(this.pages[number] as Page);
    this.remove(first, end);
  }

  /** Adds the interval of `stagingPage`, which no page may overlap. Other pages are evicted as needed. */
  addStaged(): void {
    const pageCount = Math.max(1, Math.ceil(stagingPage.usedBytes / this.fillBytesMax));
    const added = stagingPage.distribute(pageCount, () => this.takePage());
    for (const page of added) this.boundBytes += boundBytesOf(page);
    this.pages.splice(this.firstEndingAfter(stagingPage.start), 0, ...added);
    while (this.usedBytes > this.bytesMax) this.evict();
  }

  /** Repacks the page with its neighbors if that frees a page. */
  mergeIfSparse(number: number): void {
    const { first, end } = this.findNeighborhood(number);
    let usedBytes = 0;
    for (let at = first; at < end; at++) usedBytes += (this.pages[at] as Page).usedBytes;
    if (end - first === 1 || usedBytes > (end - first - 1) * this.fillBytesMax) return;
    this.stage(first, end);
    this.addStaged();
  }

  remove(first: number, end: number): void {
    for (const page of this.pages.splice(first, end - first)) {
      this.boundBytes -= boundBytesOf(page);
      page.reset('', 0, false);
      this.freePages.push(page);
    }
  }

  private get usedBytes(): number {
    return this.pages.length * this.pageCostBytes + this.boundBytes;
  }

  private takePage(): Page | undefined {
    if (this.freePages.length === 0) this.allocatePages();
    if (this.freePages.length === 0 && this.pages.length > 0) this.evict();
    return this.freePages.pop();
  }

  private allocatePages(): void {
    const { pageBytes, pageCostBytes, allocatedCount } = this;
    const countMax = Math.floor(this.bytesMax / pageCostBytes);
    const step = Math.max(1, Math.min(allocatedCount, Math.floor(allocationFractionMax * countMax)));
    const count = Math.min(step, countMax - allocatedCount);
    if (count === 0) return;
    const memory = this.allocate(count * pageCostBytes);
    for (let at = 0; at < count; at++)
      this.freePages.push(new Page(memory.subarray(at * pageBytes, (at + 1) * pageBytes)));
    this.allocatedCount += count;
  }

  /** Evicts one page by the clock algorithm. */
  private evict(): void {
    for (; ; this.evictionCursor++) {
      this.evictionCursor %= this.pages.length;
      const page = this.pages[this.evictionCursor] as Page;
      if (!page.wasRead) return this.remove(this.evictionCursor, this.evictionCursor + 1);
      page.wasRead = false;
    }
  }
}

function boundBytesOf({ start, end }: Page): number {
  return start.length + end.length;
}
