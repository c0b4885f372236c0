// Reads the record format that LevelDB's logs and manifests share, and distinguishes a torn write from bit
// rot. Source: LevelDB's doc/log_format.md.

import { open } from 'node:fs/promises';
import { crc32c, FieldReader, unmaskCrc } from './bytes.js';
import type { TableEntry } from './tables.js';

const blockBytes = 32_768;
const headerBytes = 7;
/** The number of blocks that are read and checked at a time, which takes about a millisecond. */
const blocksPerRead = 8;
/** A batch header holds the sequence number of the first operation and the operation count. */
export const batchHeaderBytes = 12;

type LogRecord =
  | { readonly kind: 'whole'; readonly offset: number; readonly bytes: Buffer }
  /** `isBitRot` means that the record was once written completely, so a crash does not explain it. */
  | { readonly kind: 'bad'; readonly offset: number; readonly isBitRot?: boolean };

const fragmentKinds = { zero: 0, full: 1, first: 2, middle: 3, last: 4 } as const;

/** Yields the records of a file in order, and the offset of each unreadable one. */
export async function* readRecords(path: string): AsyncGenerator<LogRecord> {
  const file = await open(path, 'r');
  try {
    const assembler = new RecordAssembler();
    const buffer = Buffer.allocUnsafe(blocksPerRead * blockBytes);
    for (let from = 0; ;) {
      const { bytesRead } = await file.read(buffer, 0, buffer.length, from);
      yield* assembler.parseBlocks(buffer.subarray(0, bytesRead), from);
      from += bytesRead;
      if (bytesRead < buffer.length) break;
    }
    const unfinished = assembler.end();
    if (unfinished !== undefined) yield unfinished;
  } finally {
    await file.close();
  }
}

/** Like `readRecords`, for a file in memory. An unfinished last record is left out. */
export function splitRecords(file: Buffer): Iterable<LogRecord> {
  return new RecordAssembler().parseBlocks(file, 0);
}

/** The operations of a log's record, or `undefined` if it is not a well-formed batch. */
export function decodeLogBatch(record: Buffer): TableEntry[] | undefined {
  if (record.length < batchHeaderBytes) return undefined;
  const entries: TableEntry[] = [];
  const fields = new FieldReader(record.subarray(batchHeaderBytes));
  for (let sequence = Number(record.readBigUInt64LE(0)); !fields.isAtEnd; sequence++) {
    const isDeletion = fields.readVarint() === 0;
    const key = fields.readBytes().toString('latin1');
    entries.push({ key, value: isDeletion ? Buffer.alloc(0) : fields.readBytes(), sequence, isDeletion });
  }
  return fields.isPastEnd ? undefined : entries;
}

/** Whether the fragment at `at`, assuming this length, lies within the block and has a valid checksum. */
function hasValidChecksum(block: Buffer, at: number, length: number): boolean {
  const end = at + headerBytes + length;
  return end <= block.length && unmaskCrc(block.readUInt32LE(at)) === crc32c(block.subarray(at + 6, end));
}

/**
 * Whether a bad fragment is bit rot rather than a torn write, which matters because LevelDB drops the rest of
 * the block after a bad fragment. There are two signs. A fragment that is followed by another record had been
 * synced. A fragment that is valid except for one bit of its length was written completely.
 */
function isBitRot(block: Buffer, at: number, length: number): boolean {
  const next = at + headerBytes + length;
  if (next + headerBytes <= block.length && hasValidChecksum(block, next, block.readUInt16LE(next + 4))) return true;
  for (let bit = 0; bit < 16; bit++) if (hasValidChecksum(block, at, length ^ (1 << bit))) return true;
  return false;
}

/** Reassembles records from their fragments. No fragment crosses a block boundary. */
class RecordAssembler {
  private fragments: Buffer[] = [];
  /** The offset of the record being assembled. */
  private recordOffset: number | undefined;

  /** `offset` is the position of `blocks` in the file, at a block boundary. */
  *parseBlocks(blocks: Buffer, offset: number): Generator<LogRecord> {
    for (let at = 0; at < blocks.length; at += blockBytes) {
      yield* this.parseBlock(blocks.subarray(at, at + blockBytes), offset + at);
    }
  }

  private *parseBlock(block: Buffer, blockOffset: number): Generator<LogRecord> {
    for (let at = 0; at + headerBytes <= block.length;) {
      const length = block.readUInt16LE(at + 4);
      const kind = block[at + 6] ?? 0;
      const offset = blockOffset + at;
      const end = at + headerBytes + length;
      // Space that was allocated and never written.
      if (kind === fragmentKinds.zero && length === 0) return;
      if (!hasValidChecksum(block, at, length)) {
        // The length cannot be trusted, so skip to the next block, as LevelDB does.
        this.reset();
        yield { kind: 'bad', offset, isBitRot: isBitRot(block, at, length) };
        return;
      }
      // Copy the fragment, because the buffer is reused for later blocks.
      yield* this.addFragment(kind, offset, Buffer.from(block.subarray(at + headerBytes, end)));
      at = end;
    }
  }

  /** Returns a bad record if the file ends before the last fragment. */
  end(): LogRecord | undefined {
    return this.recordOffset === undefined ? undefined : { kind: 'bad', offset: this.recordOffset };
  }

  private *addFragment(kind: number, offset: number, fragment: Buffer): Generator<LogRecord> {
    const isFirst = kind === fragmentKinds.full || kind === fragmentKinds.first;
    if (isFirst ? this.recordOffset !== undefined : this.recordOffset === undefined) {
      yield { kind: 'bad', offset: this.recordOffset ?? offset };
      if (!isFirst) return;
      this.reset();
    }
    this.recordOffset ??= offset;
    this.fragments.push(fragment);
    if (kind !== fragmentKinds.full && kind !== fragmentKinds.last) return;
    const bytes = Buffer.concat(this.fragments);
    const begun = this.recordOffset;
    this.reset();
    yield { kind: 'whole', offset: begun, bytes };
  }

  private reset(): void {
    this.fragments = [];
    this.recordOffset = undefined;
  }
}
