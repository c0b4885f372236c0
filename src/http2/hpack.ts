// HPACK (RFC 7541): a complete decoder for requests, and an encoder for responses that uses no dynamic table.

import { assert } from '../base/assert.js';
import { createField, type HeaderField } from './fields.js';
import { decodeHuffman } from './huffman.js';
import { ConnectionError, framePayloadBytesMax } from './protocol.js';
import { staticTable } from './static-table.js';

/** The initial SETTINGS_HEADER_TABLE_SIZE, which this server never changes. */
const tableBytesLimit = 4_096;
const fieldOverheadBytes = 32;
/** Four bytes after the prefix hold 28 bits, which is more than any valid length or index. */
const integerShiftMax = 21;

/** The instruction that sets the size of the client's dynamic table to 0 (§6.3). */
export const emptyTableInstruction = 0x20;

const sizeOf = ({ name, value }: HeaderField): number => name.length + value.length + fieldOverheadBytes;
const compressionError = (message: string): ConnectionError => new ConnectionError('COMPRESSION_ERROR', message);

class BlockReader {
  private readonly input: Buffer;
  private readonly end: number;
  private at: number;

  constructor(input: Buffer, start: number, end: number) {
    this.input = input;
    this.at = start;
    this.end = end;
  }

  get isAtEnd(): boolean {
    return this.at >= this.end;
  }

  peek(): number {
    if (this.at >= this.end) throw compressionError('a header block ends within a field');
    return this.input[this.at] as number;
  }

  /** `prefixMax` has the bits of the first byte that belong to the integer (§5.1). */
  readInteger(prefixMax: number): number {
    let value = this.peek() & prefixMax;
    this.at++;
    if (value < prefixMax) return value;
    for (let shift = 0; shift <= integerShiftMax; shift += 7) {
      const byte = this.peek();
      this.at++;
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw compressionError('an integer in a header block is longer than 5 bytes');
  }

  readString(): string {
    const isHuffman = this.peek() >= 0x80;
    const length = this.readInteger(0x7f);
    const start = this.at;
    this.at += length;
    if (this.at > this.end) throw compressionError('a header block ends within a string');
    return isHuffman ? decodeHuffman(this.input, start, this.at) : this.input.toString('latin1', start, this.at);
  }
}

/** Decodes the header blocks of one connection, all of them and in order. */
export class HpackDecoder {
  /** The oldest entry is first. */
  private readonly table: HeaderField[] = [];
  private tableBytes = 0;
  private tableBytesMax = tableBytesLimit;

  /**
   * Returns `undefined` if the fields exceed `listBytesMax`. The block is decoded to its end even then, because later
   * blocks depend on its changes to the table. Throws a `ConnectionError` if the block is invalid.
   */
  decode(input: Buffer, start: number, end: number, listBytesMax: number): HeaderField[] | undefined {
    const reader = new BlockReader(input, start, end);
    const fields: HeaderField[] = [];
    let listBytes = 0;
    while (!reader.isAtEnd) {
      const first = reader.peek();
      if ((first & 0xe0) === 0x20) {
        if (listBytes > 0) throw compressionError('a table size update follows a header field');
        this.resize(reader.readInteger(0x1f));
        continue;
      }
      const field = first >= 0x80 ? this.lookUp(reader.readInteger(0x7f)) : this.readLiteral(reader, first >= 0x40);
      listBytes += sizeOf(field);
      if (listBytes <= listBytesMax) fields.push(field);
    }
    return listBytes <= listBytesMax ? fields : undefined;
  }

  private readLiteral(reader: BlockReader, isIndexed: boolean): HeaderField {
    const nameIndex = reader.readInteger(isIndexed ? 0x3f : 0x0f);
    const named = nameIndex === 0 ? undefined : this.lookUp(nameIndex);
    const field = createField(named?.name ?? reader.readString(), reader.readString(), named?.kind);
    if (isIndexed) {
      this.table.push(field);
      this.tableBytes += sizeOf(field);
      this.evict();
    }
    return field;
  }

  private lookUp(index: number): HeaderField {
    const field =
      index <= staticTable.length ? staticTable[index - 1] : this.table[this.table.length + staticTable.length - index];
    if (field === undefined) throw compressionError(`the header table has no entry ${index}`);
    return field;
  }

  private resize(bytes: number): void {
    if (bytes > tableBytesLimit) {
      throw compressionError(`a header table of ${bytes} bytes exceeds the limit of ${tableBytesLimit}`);
    }
    this.tableBytesMax = bytes;
    this.evict();
  }

  /** An entry that is larger than the table empties it, and is evicted last (§4.4). */
  private evict(): void {
    while (this.tableBytes > this.tableBytesMax) this.tableBytes -= sizeOf(this.table.shift() as HeaderField);
  }
}

/** Encodes fields as a block that is valid on any connection at any time. It must fit into one frame. */
export function encodeHeaderBlock(fields: Readonly<Record<string, string>>): Buffer {
  let block = '';
  for (const [name, value] of Object.entries(fields)) {
    const index = 1 + staticTable.findIndex((entry) => entry.name === name && entry.value === value);
    const nameIndex = 1 + staticTable.findIndex((entry) => entry.name === name);
    if (index > 0) block += String.fromCharCode(0x80 | index);
    else block += encodeInteger(nameIndex, 0x0f) + (nameIndex > 0 ? '' : encodeString(name)) + encodeString(value);
  }
  assert(block.length < framePayloadBytesMax, 'a header block must fit into one frame');
  return Buffer.from(block, 'latin1');
}

function encodeString(text: string): string {
  return encodeInteger(text.length, 0x7f) + text;
}

function encodeInteger(value: number, prefixMax: number): string {
  if (value < prefixMax) return String.fromCharCode(value);
  const bytes = [prefixMax];
  let rest = value - prefixMax;
  for (; rest >= 0x80; rest >>= 7) bytes.push((rest & 0x7f) | 0x80);
  return String.fromCharCode(...bytes, rest);
}
