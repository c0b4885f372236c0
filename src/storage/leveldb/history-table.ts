// Reads key ranges from one table file of the history database. Like LevelDB, it does not verify the checksums of data
// blocks: each version has its own. Source: LevelDB's doc/table_format.md.

import { open, type FileHandle } from 'node:fs/promises';
import { lowerBound, type ByteString } from '../../base/bytes.js';
import { FieldReader } from './bytes.js';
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

/** Holds no descriptor between reads. Its methods reject if the file is gone or malformed. */
export class HistoryTable {
  private readonly path: string;
  private readonly index: TableIndex;

  private constructor(path: string, index: TableIndex) {
    this.path = path;
    this.index = index;
  }

  static async index(path: string, fileBytes: number): Promise<HistoryTable> {
    return new HistoryTable(path, await withFile(path, (file) => readTableIndex(file, fileBytes)));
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
    const blocks = this.index.blocks.slice(lowerBound(upperBounds, start), lowerBound(upperBounds, end) + 1);
    const [first, last] = [blocks[0], blocks.at(-1)];
    if (first === undefined || last === undefined) return [];
    const bytes = Buffer.allocUnsafeSlow(last.offset + last.bytes + trailerBytes - first.offset);
    const { bytesRead } = await withFile(this.path, (file) => file.read(bytes, 0, bytes.length, first.offset));
    if (bytesRead < bytes.length) throw new Error('the table is truncated');
    const entries: TableEntry[] = [];
    for (const block of blocks) {
      const offset = block.offset - first.offset;
      if (bytes[offset + block.bytes] !== noCompression) throw new Error('a block is compressed');
      appendBlockEntries(entries, bytes, offset, offset + block.bytes, { start, end });
      if (entries.length >= limit) break;
    }
    return entries;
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
  blockStart: number,
  blockEnd: number,
  range: { readonly start: ByteString; readonly end: ByteString },
): void {
  const entriesEnd = blockEnd - 4 - 4 * bytes.readUInt32LE(blockEnd - 4);
  const fields = new FieldReader(bytes);
  fields.offset = blockStart;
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
