// Reads key ranges from one table file of the history database. Like LevelDB, it does not verify the checksums of data
// blocks: each version has its own. Source: LevelDB's doc/table_format.md.

import { open, type FileHandle } from 'node:fs/promises';
import { lowerBound, type ByteString } from '../../base/bytes.js';
import { FieldReader } from './bytes.js';
import type { ListedTable } from './table-overlaps.js';
import {
  deletionEntryKind,
  keySuffixBytes,
  noCompression,
  readTableIndex,
  trailerBytes,
  type TableEntry,
  type TableIndex,
} from './tables.js';

/** The length of every history key. */
export const historyKeyBytes = 14;

/** The current key of the block that is being parsed, with its suffix. */
const keyBuffer = Buffer.alloc(historyKeyBytes + keySuffixBytes);

/** Inclusive bounds of the keys in a table or block. */
type KeyBounds = Pick<ListedTable, 'firstKey' | 'lastKey'>;

/** Holds no descriptor between reads. Its methods reject if the file is gone or malformed. */
export class HistoryTable {
  private readonly path: string;
  private readonly index: TableIndex;
  private readonly bounds: KeyBounds;

  private constructor(path: string, index: TableIndex, bounds: KeyBounds) {
    this.path = path;
    this.index = index;
    this.bounds = bounds;
  }

  static async index(path: string, listed: ListedTable): Promise<HistoryTable> {
    return new HistoryTable(path, await withFile(path, (file) => readTableIndex(file, listed.bytes)), listed);
  }

  /** The key through which the blocks from `start` on hold `bytes`, or `undefined` if the table ends before. */
  keyAfterBytes(start: ByteString, bytes: number): ByteString | undefined {
    const { upperBounds, blocks } = this.index;
    let bytesLeft = bytes;
    for (let at = lowerBound(upperBounds, start); at < blocks.length; at++) {
      bytesLeft -= blocks[at]?.bytes ?? 0;
      if (bytesLeft <= 0) return upperBounds[at];
    }
    return undefined;
  }

  /** Returns the newest entry of each key in the range. It may stop after `limit` keys. */
  async read(start: ByteString, end: ByteString, limit: number): Promise<TableEntry[]> {
    const { upperBounds } = this.index;
    const firstBlock = lowerBound(upperBounds, start);
    const blocks = this.index.blocks.slice(firstBlock, lowerBound(upperBounds, end) + 1);
    const [first, last] = [blocks[0], blocks.at(-1)];
    if (first === undefined || last === undefined) return [];
    const bytes = Buffer.allocUnsafeSlow(last.offset + last.bytes + trailerBytes - first.offset);
    const { bytesRead } = await withFile(this.path, (file) => file.read(bytes, 0, bytes.length, first.offset));
    if (bytesRead < bytes.length) throw new Error('the table is truncated');
    const entries: TableEntry[] = [];
    for (const [at, block] of blocks.entries()) {
      const offset = block.offset - first.offset;
      if (bytes[offset + block.bytes] !== noCompression) throw new Error('a block is compressed');
      appendBlockEntries(entries, bytes.subarray(offset, offset + block.bytes), this.blockBounds(firstBlock + at), {
        start,
        end,
      });
      if (entries.length >= limit) break;
    }
    return entries;
  }

  /** The bounds come from the index and the manifest, whose checksums are verified. */
  private blockBounds(at: number): KeyBounds {
    const { upperBounds } = this.index;
    const { firstKey, lastKey } = this.bounds;
    const upperBound = upperBounds[at] ?? lastKey;
    return { firstKey: upperBounds[at - 1] ?? firstKey, lastKey: upperBound < lastKey ? upperBound : lastKey };
  }
}

async function withFile<T>(path: string, read: (file: FileHandle) => Promise<T>): Promise<T> {
  const file = await open(path, 'r');
  try {
    return await read(file);
  } finally {
    // Nothing was written, and waiting would cost a tick of a busy event loop.
    file.close().catch(() => undefined);
  }
}

function appendBlockEntries(
  entries: TableEntry[],
  bytes: Buffer,
  bounds: KeyBounds,
  range: { readonly start: ByteString; readonly end: ByteString },
): void {
  const entriesEnd = bytes.length - 4 - 4 * bytes.readUInt32LE(bytes.length - 4);
  const fields = new FieldReader(bytes);
  let keyBytes = 0;
  let lastKey = entries.at(-1)?.key ?? '';
  do {
    const sharedBytes = fields.readVarint();
    if (sharedBytes > keyBytes) throw new Error('a block is malformed');
    keyBytes = sharedBytes + fields.readVarint();
    const valueBytes = fields.readVarint();
    if (keyBytes > keyBuffer.length || keyBytes <= keySuffixBytes) throw new Error('a key has the wrong length');
    for (let at = sharedBytes; at < keyBytes; at++) keyBuffer[at] = bytes[fields.offset++] as number;
    const value = fields.readBytes(valueBytes);
    const suffixAt = keyBytes - keySuffixBytes;
    const kind = keyBuffer[suffixAt] as number;
    const key = keyBuffer.toString('latin1', 0, suffixAt);
    if (fields.offset > entriesEnd || kind > 1 || key < lastKey) throw new Error('a block is malformed');
    // A corrupt key could otherwise lie outside the range of every page that reads its block, and be skipped.
    if (key < bounds.firstKey || key > bounds.lastKey) throw new Error('a key lies outside its block');
    // The entries of one key are sorted from newest to oldest.
    if (key !== lastKey && key >= range.start && key < range.end) {
      entries.push({
        key,
        value,
        sequence: keyBuffer.readUIntLE(suffixAt + 1, 6),
        isDeletion: kind === deletionEntryKind,
      });
    }
    lastKey = key;
  } while (fields.offset < entriesEnd);
}
