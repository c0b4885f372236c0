// Blanks the `:authority` header of incoming requests before `node:http2` sees it. Some etcd clients put a whole
// URL there (`etcdctl endpoint status --cluster` of 3.4 does), which etcd ignores, but which nghttp2 rejects with
// PROTOCOL_ERROR and no option to allow it. The API does not use the header.
//
// The replacement has the same decoded length, so both sides' HPACK tables stay the same size (RFC 7541 §4.1).
// Whatever is not understood passes unchanged, and is left to `node:http2` to validate.

import { concatBytes } from '../../../base/bytes.js';

const prefaceBytes = 24;
const frameHeaderBytes = 9;
const frameBytesMax = 16_384;
const headersFrameType = 1;
const paddedOrPriorityFlags = 0x28;
/** The index of `:authority` in HPACK's static table. */
const authorityIndex = 1;
/** How many of HPACK's Huffman codes have each length in bits. The code is canonical, so this defines its shape. */
const huffmanCodeCountByLength = [
  0, 0, 0, 0, 0, 10, 26, 32, 6, 0, 5, 3, 2, 6, 2, 3, 0, 0, 0, 3, 8, 13, 26, 29, 12, 4, 15, 19, 29, 0, 4,
];
const emptyBytes = Buffer.alloc(0);

/** Filters the input of one connection, from its first byte. */
export class AuthorityFilter {
  /** Bytes that still belong to the preface or to a frame that needs no change. */
  private passThroughBytes = prefaceBytes;
  /** The beginning of a frame header, or of a HEADERS frame. */
  private partialFrame = emptyBytes;

  filter(piece: Buffer): Uint8Array {
    const input = this.partialFrame.length === 0 ? piece : Buffer.concat([this.partialFrame, piece]);
    const output: Buffer[] = [];
    let copied = 0;
    let at = this.passThroughBytes;
    while (at + frameHeaderBytes <= input.length) {
      const length = input.readUIntBE(at, 3);
      const end = at + frameHeaderBytes + length;
      const isPlainHeaders =
        input[at + 3] === headersFrameType && (input.readUInt8(at + 4) & paddedOrPriorityFlags) === 0;
      if (isPlainHeaders && length <= frameBytesMax) {
        if (end > input.length) break;
        const replaced = withBlankAuthority(input, at, end);
        if (replaced !== undefined) {
          output.push(input.subarray(copied, at), replaced);
          copied = end;
        }
      }
      at = end;
    }
    this.passThroughBytes = Math.max(0, at - input.length);
    this.partialFrame = at >= input.length ? emptyBytes : Buffer.from(input.subarray(at));
    if (copied === 0 && at >= input.length) return input;
    output.push(input.subarray(copied, at));
    return concatBytes(output);
  }
}

/** Returns the changed frame, or `undefined` if it has no literal `:authority`. */
function withBlankAuthority(input: Buffer, frameStart: number, frameEnd: number): Buffer | undefined {
  const reader = new FieldReader(input, frameStart + frameHeaderBytes);
  while (reader.offset < frameEnd) {
    const first = input[reader.offset] as number;
    const isLiteral = first < 0x20 || (first & 0xc0) === 0x40;
    const index = reader.readInteger(first >= 0x80 ? 7 : first >= 0x40 ? 6 : first >= 0x20 ? 5 : 4);
    if (!isLiteral) continue;
    if (index === 0) reader.skipString();
    const start = reader.offset;
    const valueStart = reader.skipString();
    if (index !== authorityIndex || reader.offset > frameEnd) continue;
    const value = input.subarray(valueStart, reader.offset);
    const length = input.readUInt8(start) >= 0x80 ? huffmanSymbolCount(value) : value.length;
    const blank = [Buffer.from(encodeLength(length)), Buffer.alloc(length, 'x')];
    const changed = Buffer.concat([
      input.subarray(frameStart, start),
      ...blank,
      input.subarray(reader.offset, frameEnd),
    ]);
    changed.writeUIntBE(changed.length - frameHeaderBytes, 0, 3);
    return changed.length - frameHeaderBytes <= frameBytesMax ? changed : undefined;
  }
  return undefined;
}

/** Reads HPACK's integers and strings. After truncated or absurd input, `offset` is beyond the frame. */
class FieldReader {
  offset: number;
  private readonly input: Buffer;

  constructor(input: Buffer, offset: number) {
    this.input = input;
    this.offset = offset;
  }

  readInteger(prefixBits: number): number {
    const prefixMax = (1 << prefixBits) - 1;
    let value = (this.input[this.offset++] ?? 0) & prefixMax;
    if (value < prefixMax) return value;
    for (let shift = 0; shift <= 14; shift += 7) {
      const byte = this.input[this.offset++] ?? 0;
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    this.offset = this.input.length + 1;
    return value;
  }

  /** Returns the offset of the string's bytes. */
  skipString(): number {
    const length = this.readInteger(7);
    this.offset += length;
    return this.offset - length;
  }
}

function encodeLength(length: number): number[] {
  if (length < 0x7f) return [length];
  const bytes = [0x7f];
  let rest = length - 0x7f;
  for (; rest >= 0x80; rest >>= 7) bytes.push((rest & 0x7f) | 0x80);
  return [...bytes, rest];
}

function huffmanSymbolCount(bytes: Buffer): number {
  let symbols = 0;
  let bits = 0;
  /** The position of the bits read so far among the codes and prefixes of their length. */
  let position = 0;
  for (const byte of bytes) {
    for (let shift = 7; shift >= 0; shift--) {
      position = 2 * position + ((byte >> shift) & 1) - (huffmanCodeCountByLength[++bits] ?? 0);
      if (position >= 0) continue;
      symbols++;
      bits = position = 0;
    }
  }
  return symbols;
}
