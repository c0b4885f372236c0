// One page of the key index: all live keys of an interval with their heads, in ascending order and without gaps
// between the records.
//
// A record is a 32-bit header, the end of its key, and its head (packed-head.ts). The header has three lengths: of the
// start that the key shares with the previous key (10 bits), of the key's end (13 bits), and of the head (9 bits).
// The first record shares nothing. A record may share less than it could, so an insertion need not change the next
// record, and the records of adjacent pages can simply be concatenated.

import { int32At, putUint32, type ByteString } from '../../base/bytes.js';
import { kvLimits, type Revision } from '../commands.js';
import type { LatestKeyMeta } from '../records/schema.js';
import { packedHeadBytesMax, packHead, unpackCreateRevision, unpackHead } from './packed-head.js';

const headerBytes = 4;
const sharedBytesMax = 1_023;

/** A page of this size has room for any one record. */
export const recordBytesMax: number = headerBytes + kvLimits.keyBytesMax + packedHeadBytesMax;

/** The key of the current record while a page is read in order. */
const currentKey = Buffer.alloc(recordBytesMax);
const packedHead = Buffer.alloc(packedHeadBytesMax);

/** The newest state of a live key. */
export interface IndexedKey {
  readonly key: ByteString;
  readonly latestMeta: LatestKeyMeta;
  readonly version: undefined;
}

export class Page {
  readonly bytes: Buffer;
  start: ByteString = '';
  /** Exclusive. */
  end: ByteString = '';
  usedBytes = 0;
  keyCount = 0;
  /** No key of the interval was deleted after this revision. With 0, the interval has no tombstones. */
  deletedRevision: Revision = 0;
  /** Whether a range has read the page since the last pass of the eviction. */
  wasRead = false;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  /** Empties the page, and gives it an empty interval. */
  reset(start: ByteString, deletedRevision: Revision, wasRead: boolean): void {
    this.start = this.end = start;
    this.usedBytes = this.keyCount = 0;
    this.deletedRevision = deletedRevision;
    this.wasRead = wasRead;
  }

  /** Extends this page by the page that starts at its end. */
  concat(next: Page): void {
    this.usedBytes += next.bytes.copy(this.bytes, this.usedBytes, 0, next.usedBytes);
    this.keyCount += next.keyCount;
    this.end = next.end;
    this.deletedRevision = Math.max(this.deletedRevision, next.deletedRevision);
    this.wasRead ||= next.wasRead;
  }

  /** The keys from rank `from` to before rank `to`. */
  readKeys(from: number, to: number): IndexedKey[] {
    const { bytes } = this;
    const keys: IndexedKey[] = [];
    for (let rank = 0, at = 0; rank < to; rank++) {
      const header = int32At(bytes, at);
      const headAt = at + headerBytes + suffixLength(header);
      copyBytes(bytes, at + headerBytes, headAt, currentKey, sharedLength(header));
      at = headAt + headLength(header);
      if (rank < from) continue;
      const key = currentKey.toString('latin1', 0, sharedLength(header) + suffixLength(header));
      keys.push({ key, latestMeta: unpackHead(bytes, headAt, at), version: undefined });
    }
    return keys;
  }

  visitCreateRevisions(from: number, to: number, visit: (createRevision: Revision, rank: number) => void): void {
    const { bytes } = this;
    for (let rank = 0, at = 0; rank < to; rank++) {
      const header = int32At(bytes, at);
      const headAt = at + headerBytes + suffixLength(header);
      at = headAt + headLength(header);
      if (rank >= from) visit(unpackCreateRevision(bytes, headAt, at), rank);
    }
  }

  /**
   * Copies the records into `pageCount` evenly filled pages, or more if they need more. `takePage` returns a page to
   * overwrite. If it has none, the result covers only a first part of the interval. Each record must fit into a page.
   */
  distribute(pageCount: number, takePage: () => Page | undefined): Page[] {
    const { bytes, deletedRevision, wasRead } = this;
    const shareBytes = this.usedBytes / pageCount;
    let page = takePage();
    if (page === undefined) return [];
    const pages = [page];
    page.reset(this.start, deletedRevision, wasRead);
    for (let at = 0, keyLength = 0; at < this.usedBytes;) {
      const header = int32At(bytes, at);
      const headAt = at + headerBytes + suffixLength(header);
      let shared = sharedLength(header);
      let from = at + headerBytes;
      for (; shared < keyLength && from < headAt && currentKey[shared] === bytes[from]; from++) shared++;
      keyLength = copyBytes(bytes, from, headAt, currentKey, shared);
      at = headAt + headLength(header);
      const addedBytes = headerBytes + keyLength - Math.min(shared, sharedBytesMax) + headLength(header);
      const hasItsShare = page.usedBytes >= shareBytes && pages.length < pageCount;
      if (hasItsShare || page.usedBytes + addedBytes > page.bytes.length) {
        // This is the shortest bound between the previous key and this one.
        const bound = (page.end = currentKey.toString('latin1', 0, shared + 1));
        page = takePage();
        if (page === undefined) return pages;
        pages.push(page);
        page.reset(bound, deletedRevision, wasRead);
        shared = 0;
      }
      page.appendCurrentKey(Math.min(shared, sharedBytesMax), keyLength, bytes, headAt, at);
    }
    page.end = this.end;
    return pages;
  }

  private appendCurrentKey(shared: number, keyLength: number, source: Buffer, headAt: number, headEnd: number): void {
    const { bytes, usedBytes: at } = this;
    writeHeader(bytes, at, shared, keyLength - shared, headEnd - headAt);
    const keyEnd = copyBytes(currentKey, shared, keyLength, bytes, at + headerBytes);
    this.usedBytes = copyBytes(source, headAt, headEnd, bytes, keyEnd);
    this.keyCount++;
  }
}

/** The place of a key in a page. Any change of the page makes it invalid. */
export class PageCursor {
  /** The number of the page's keys before the key. */
  rank = 0;
  isFound = false;
  private offset = 0;
  /** The length of the start that the key has in common with the key before it. */
  private commonLength = 0;

  seek({ bytes, usedBytes }: Page, key: ByteString): void {
    let common = 0;
    let rank = 0;
    let at = 0;
    this.isFound = false;
    for (; at < usedBytes; rank++) {
      const header = int32At(bytes, at);
      // A record that shares more also has the byte at which the previous one is below the key.
      if (sharedLength(header) <= common) {
        let length = sharedLength(header);
        const storedLength = length + suffixLength(header);
        const base = at + headerBytes - length;
        const lengthMax = Math.min(storedLength, key.length);
        while (length < lengthMax && bytes[base + length] === key.charCodeAt(length)) length++;
        const order =
          length < lengthMax ? (bytes[base + length] as number) - key.charCodeAt(length) : storedLength - key.length;
        this.isFound = order === 0;
        if (order >= 0) break;
        common = length;
      }
      at += headerBytes + suffixLength(header) + headLength(header);
    }
    this.rank = rank;
    this.offset = at;
    this.commonLength = common;
  }

  /** Like `seek`, for a key that follows `lastKey`, which is the page's last key or empty. */
  seekEnd(page: Page, lastKey: ByteString, key: ByteString): void {
    let common = 0;
    while (common < lastKey.length && lastKey.charCodeAt(common) === key.charCodeAt(common)) common++;
    this.rank = page.keyCount;
    this.isFound = false;
    this.offset = page.usedBytes;
    this.commonLength = common;
  }

  /** The key must have been found. */
  readHead({ bytes }: Page): LatestKeyMeta {
    const header = int32At(bytes, this.offset);
    const headAt = this.offset + headerBytes + suffixLength(header);
    return unpackHead(bytes, headAt, headAt + headLength(header));
  }

  /**
   * Inserts the key or replaces its head. It changes nothing if the page lacks the space (`'full'`), or if the record
   * would not fit into an empty page of `pageBytes` (`'tooLarge'`).
   */
  put(page: Page, key: ByteString, head: LatestKeyMeta, pageBytes: number): 'done' | 'full' | 'tooLarge' {
    const { bytes } = page;
    const { offset, isFound } = this;
    const headBytes = packHead(packedHead, head);
    if (headerBytes + key.length + headBytes > pageBytes) return 'tooLarge';
    const header = isFound ? int32At(bytes, offset) : 0;
    const shared = isFound ? sharedLength(header) : Math.min(this.commonLength, sharedBytesMax);
    const headAt = offset + headerBytes + key.length - shared;
    const oldEnd = isFound ? headAt + headLength(header) : offset;
    if (page.usedBytes + headAt + headBytes - oldEnd > bytes.length) return 'full';
    moveTail(page, oldEnd, headAt + headBytes);
    writeHeader(bytes, offset, shared, key.length - shared, headBytes);
    copyBytes(packedHead, 0, headBytes, bytes, headAt);
    if (isFound) return 'done';
    for (let i = shared; i < key.length; i++) bytes[offset + headerBytes + i - shared] = key.charCodeAt(i);
    page.keyCount++;
    return 'done';
  }

  /** The key must have been found. */
  delete(page: Page): void {
    const { bytes } = page;
    const { offset } = this;
    const header = int32At(bytes, offset);
    const nextAt = offset + headerBytes + suffixLength(header) + headLength(header);
    const next = nextAt < page.usedBytes ? int32At(bytes, nextAt) : 0;
    // The next record takes over the bytes that it shared only with this one. They are already in place.
    const keptBytes = sharedLength(next) - sharedLength(header);
    page.keyCount--;
    if (keptBytes <= 0) return moveTail(page, nextAt, offset);
    writeHeader(bytes, offset, sharedLength(header), keptBytes + suffixLength(next), headLength(next));
    moveTail(page, nextAt + headerBytes, offset + headerBytes + keptBytes);
  }
}

function sharedLength(header: number): number {
  return header >>> 22;
}

function suffixLength(header: number): number {
  return (header >>> 9) & 0x1fff;
}

function headLength(header: number): number {
  return header & 0x1ff;
}

function writeHeader(target: Buffer, at: number, shared: number, suffixBytes: number, headBytes: number): void {
  putUint32(target, (shared << 22) | (suffixBytes << 9) | headBytes, at);
}

function moveTail(page: Page, from: number, to: number): void {
  if (from === to) return;
  if (from < page.usedBytes) page.bytes.copyWithin(to, from, page.usedBytes);
  page.usedBytes += to - from;
}

/** For a few bytes, a loop is faster than `copy`. Returns the offset after them in `target`. */
function copyBytes(source: Buffer, from: number, to: number, target: Buffer, offset: number): number {
  let at = offset;
  for (let i = from; i < to; i++) target[at++] = source[i] as number;
  return at;
}
