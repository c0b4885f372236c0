// Verifies the checksums of a LevelDB table, which LevelDB ignores when it reads. A flipped bit in a key, the
// index, the metaindex or the Bloom filter makes keys look absent. Never trusts a length or an offset that is
// not within the file. Source: LevelDB's doc/table_format.md.

import { open, type FileHandle } from 'node:fs/promises';
import type { ByteString } from '../../base/bytes.js';
import { crc32c, FieldReader, unmaskCrc } from './bytes.js';

/** Two padded block handles (offset and length), then an eight-byte magic number. */
const footerBytes = 48;
const tableMagic = 0xdb47_7524_8b80_fb57n;
/** The size of the trailer after each block, which holds the compression type and the checksum. */
export const trailerBytes = 5;
/** Bytes per read. Verifying this much takes about a millisecond. */
const readBytesMax = 262_144;
/**
 * The size of the suffix after each key, which holds the kind and sequence number of the operation that wrote
 * the key.
 */
export const keySuffixBytes = 8;
export const deletionEntryKind = 0;
export const noCompression = 0;

interface BlockHandle {
  readonly offset: number;
  readonly bytes: number;
}

export interface TableCheckOptions {
  /** Verifies only the index, the metaindex and the filter. Default false. */
  readonly skipsDataBlocks?: boolean;
  /**
   * An optional check for each record in a block with a valid checksum. Returns a description of the problem,
   * if there is one.
   */
  readonly findRecordProblem?: (key: ByteString, value: Uint8Array) => string | undefined;
  /**
   * Awaited after each run of adjacent blocks. It receives the size of the run, and how long its verification
   * blocked the event loop.
   */
  readonly throttle?: (bytes: number, busyMs: number) => Promise<void>;
}

/**
 * Describes the first corruption in the table, or returns `undefined` if there is none. `bytes` is the size
 * of the file.
 */
export async function checkBlocks(
  path: string,
  fileBytes: number,
  options: TableCheckOptions = {},
): Promise<string | undefined> {
  if (fileBytes < footerBytes) return 'it is shorter than a table footer';
  const file = await open(path, 'r');
  try {
    const footer = await read(file, { offset: fileBytes - footerBytes, bytes: footerBytes });
    if (footer.readBigUInt64LE(footerBytes - 8) !== tableMagic) return 'it has no valid table footer';
    const handles = new FieldReader(footer);
    // The metaindex lists the filter block, and the index the data blocks.
    const [metaindex, index] = [readHandle(handles), readHandle(handles)];
    const table = { file, fileBytes };
    const dataOptions = options.skipsDataBlocks === true ? undefined : options;
    return (
      (await checkIndexedBlocks(table, metaindex, { ...options, findRecordProblem: undefined })) ??
      (await checkIndexedBlocks(table, index, dataOptions))
    );
  } finally {
    await file.close();
  }
}

/** The data blocks of a table, in key order. */
export interface TableIndex {
  readonly blocks: readonly BlockHandle[];
  /** For each block, a key that is at least its last key and at most the first key of the next block. */
  readonly upperBounds: readonly ByteString[];
}

/** Rejects if the index is unreadable or corrupt. */
export async function readTableIndex(file: FileHandle, fileBytes: number): Promise<TableIndex> {
  const fields = new FieldReader(await read(file, { offset: fileBytes - footerBytes, bytes: footerBytes }));
  // The first handle is that of the metaindex.
  readHandle(fields);
  const blocks: BlockHandle[] = [];
  const upperBounds: ByteString[] = [];
  const problem = await visitBlock({ file, fileBytes }, readHandle(fields), (key, handle) => {
    upperBounds.push(key.slice(0, -keySuffixBytes));
    blocks.push(readHandle(new FieldReader(handle)));
  });
  if (problem !== undefined) throw new Error(problem);
  return { blocks, upperBounds };
}

/** One operation on a key. */
export interface TableEntry {
  readonly key: ByteString;
  readonly value: Uint8Array;
  readonly sequence: number;
  readonly isDeletion: boolean;
}

/** Yields the entries of each intact data block, and a description of each part that is unreadable. */
export async function* readTable(path: string): AsyncGenerator<readonly TableEntry[] | string, void> {
  const file = await open(path, 'r');
  try {
    const { size } = await file.stat();
    const footer = await read(file, { offset: Math.max(0, size - footerBytes), bytes: footerBytes });
    const fields = new FieldReader(footer);
    // The first handle is that of the metaindex.
    readHandle(fields);
    const blocks: BlockHandle[] = [];
    const problem = await visitBlock({ file, fileBytes: size }, readHandle(fields), (_key, handle) => {
      blocks.push(readHandle(new FieldReader(handle)));
    });
    if (problem !== undefined) {
      yield 'its index is unreadable, so it is read only up to its first corrupt block';
      blocks.splice(0, Infinity, ...findBlocksWithoutIndex(await read(file, { offset: 0, bytes: size })));
    }
    for (const block of blocks) {
      const entries: TableEntry[] = [];
      const visit = (key: ByteString, value: Buffer): void => void entries.push(parseTableEntry(key, value));
      yield (await visitBlock({ file, fileBytes: size }, block, visit)) ?? entries;
    }
  } finally {
    await file.close();
  }
}

/**
 * Finds the data blocks without the index, as in a truncated table. They are adjacent from offset 0, and each
 * ends with its restart offsets, of which the first is 0, their count and the trailer.
 */
function findBlocksWithoutIndex(table: Buffer): BlockHandle[] {
  const blocks: BlockHandle[] = [];
  for (let offset = 0, end = 8; end + trailerBytes <= table.length; end++) {
    if (table[end] !== noCompression) continue;
    const restarts = table.readUInt32LE(end - 4);
    const restartsAt = end - 4 - 4 * restarts;
    if (restarts === 0 || restartsAt <= offset || table.readUInt32LE(restartsAt) !== 0) continue;
    if (!hasValidChecksum(table.subarray(offset, end + trailerBytes))) continue;
    blocks.push({ offset, bytes: end - offset });
    offset = end + trailerBytes;
  }
  return blocks;
}

/** Visits the entries of a block if its checksum is valid. Otherwise describes the problem. */
async function visitBlock(
  table: Table,
  handle: BlockHandle,
  visit: (key: ByteString, value: Buffer) => void,
): Promise<string | undefined> {
  if (!fitsInFile(handle, table.fileBytes)) return checksumErrorMessage(handle);
  const block = await read(table.file, { ...handle, bytes: handle.bytes + trailerBytes }).catch(() => undefined);
  if (block === undefined) return `its block at offset ${handle.offset} cannot be read`;
  if (!hasValidChecksum(block)) return checksumErrorMessage(handle);
  if (block[handle.bytes] !== noCompression) return `its block at offset ${handle.offset} is compressed`;
  return findProblemInBlock(block, (key, value) => void visit(key, value));
}

function parseTableEntry(internalKey: ByteString, value: Uint8Array): TableEntry {
  const suffix = Buffer.from(internalKey.slice(-keySuffixBytes), 'latin1').readBigUInt64LE(0);
  const key = internalKey.slice(0, -keySuffixBytes);
  return { key, value, sequence: Number(suffix >> 8n), isDeletion: Number(suffix & 0xffn) === deletionEntryKind };
}

interface Table {
  readonly file: FileHandle;
  readonly fileBytes: number;
}

interface BlockCheckOptions extends Pick<TableCheckOptions, 'throttle'> {
  readonly findRecordProblem?: TableCheckOptions['findRecordProblem'] | undefined;
}

/** Verifies an index block and, unless `check` is `undefined`, the blocks that it lists. */
async function checkIndexedBlocks(
  table: Table,
  indexHandle: BlockHandle,
  check: BlockCheckOptions | undefined,
): Promise<string | undefined> {
  if (!fitsInFile(indexHandle, table.fileBytes)) return checksumErrorMessage(indexHandle);
  const index = await read(table.file, {
    offset: indexHandle.offset,
    bytes: indexHandle.bytes + trailerBytes,
  });
  if (!hasValidChecksum(index)) return checksumErrorMessage(indexHandle);
  if (check === undefined) return undefined;
  const blockHandles: BlockHandle[] = [];
  const problem = findProblemInBlock(index, (_key, handle) => {
    const blockHandle = readHandle(new FieldReader(handle));
    blockHandles.push(blockHandle);
    return fitsInFile(blockHandle, table.fileBytes) ? undefined : checksumErrorMessage(blockHandle);
  });
  if (problem !== undefined) return problem;
  await check.throttle?.(index.length, 0);
  for (const run of groupAdjacentBlocks(blockHandles)) {
    const found = await checkAdjacentBlocks(table.file, run, check);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Adjacent blocks that are read together. */
interface AdjacentBlocks {
  readonly offset: number;
  bytes: number;
  readonly blocks: BlockHandle[];
}

function groupAdjacentBlocks(blocks: readonly BlockHandle[]): AdjacentBlocks[] {
  const runs: AdjacentBlocks[] = [];
  for (const blockHandle of blocks) {
    let run = runs.at(-1);
    if (
      run === undefined ||
      blockHandle.offset !== run.offset + run.bytes ||
      run.bytes + blockHandle.bytes > readBytesMax
    ) {
      run = { offset: blockHandle.offset, bytes: 0, blocks: [] };
      runs.push(run);
    }
    run.blocks.push(blockHandle);
    run.bytes += blockHandle.bytes + trailerBytes;
  }
  return runs;
}

async function checkAdjacentBlocks(
  file: FileHandle,
  run: AdjacentBlocks,
  { findRecordProblem, throttle }: BlockCheckOptions,
): Promise<string | undefined> {
  const buffer = await read(file, run);
  const startedMs = performance.now();
  for (const blockHandle of run.blocks) {
    const begin = blockHandle.offset - run.offset;
    const block = buffer.subarray(begin, begin + blockHandle.bytes + trailerBytes);
    if (!hasValidChecksum(block)) return checksumErrorMessage(blockHandle);
    if (findRecordProblem === undefined) continue;
    const problem = findProblemInBlock(block, (key, value) =>
      key.charCodeAt(key.length - keySuffixBytes) === deletionEntryKind
        ? undefined
        : findRecordProblem(key.slice(0, -keySuffixBytes), value),
    );
    if (problem !== undefined) return problem;
  }
  await throttle?.(run.bytes, performance.now() - startedMs);
  return undefined;
}

/** Visits the entries of a block (with its trailer) until `visit` returns a problem. */
function findProblemInBlock(
  block: Buffer,
  visit: (key: ByteString, value: Buffer) => string | undefined,
): string | undefined {
  const bytes = block.length - trailerBytes;
  // kvorum writes stores without compression. If another tool compressed this block, only its checksum is
  // verified.
  if (block[bytes] !== noCompression) return undefined;
  const end = bytes < 4 ? -1 : bytes - 4 - 4 * block.readUInt32LE(bytes - 4);
  if (end < 0) return malformedBlockMessage;
  const fields = new FieldReader(block.subarray(0, end));
  for (let key = ''; !fields.isAtEnd;) {
    const [sharedBytes, ownBytes, valueBytes] = [fields.readVarint(), fields.readVarint(), fields.readVarint()];
    key = key.slice(0, sharedBytes) + fields.readBytes(ownBytes).toString('latin1');
    const value = fields.readBytes(valueBytes);
    const problem = fields.isPastEnd ? malformedBlockMessage : visit(key, value);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

const malformedBlockMessage = 'one of its blocks is malformed';

function readHandle(fields: FieldReader): BlockHandle {
  const offset = fields.readVarint();
  return { offset, bytes: fields.readVarint() };
}

function fitsInFile({ offset, bytes }: BlockHandle, fileBytes: number): boolean {
  return offset + bytes + trailerBytes <= fileBytes - footerBytes;
}

/** Verifies the checksum of a block, which includes its trailer. */
function hasValidChecksum(block: Buffer): boolean {
  const checked = block.length - trailerBytes + 1;
  return unmaskCrc(block.readUInt32LE(checked)) === crc32c(block.subarray(0, checked));
}

async function read(file: FileHandle, { offset, bytes }: BlockHandle): Promise<Buffer> {
  const buffer = Buffer.allocUnsafe(bytes);
  const { bytesRead } = await file.read(buffer, 0, bytes, offset);
  return buffer.fill(0, bytesRead);
}

function checksumErrorMessage({ offset, bytes }: BlockHandle): string {
  return `its block of ${bytes} bytes at offset ${offset} does not match its checksum`;
}
