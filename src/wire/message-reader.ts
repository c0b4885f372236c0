// The fast-path msgpack reader, which decodes hot frames directly from a message's bytes. It handles only the
// encoding that kvorum's own senders produce. On anything else it sets `needsFallback`: the results are discarded,
// and the generic decoder accepts the message or reports the error. It must never accept what a declaration
// rejects, or decode it differently.

import { asBuffer, matchesByteStringAt, type ByteString } from '../base/bytes.js';
import type { NodeId } from '../base/env.js';
import { isPrintableAscii } from './checks.js';
import { wireLimits } from './limits.js';
import { isNodeId } from './node-id.js';

const emptyBuffer = Buffer.alloc(0);
/** Enough for the members of a large cluster. */
const knownNodeIdsMax = 16;

export class MessageReader {
  needsFallback = false;
  private bytes: Buffer = emptyBuffer;
  private offset = 0;
  /** The number of elements in all arrays so far, counted as in `validateMsgpack`. */
  private elementCount = 0;
  /** Valid ids that were read recently. Comparing bytes with them is cheaper than making and validating a string. */
  private readonly knownNodeIds: NodeId[] = [];

  /** Starts reading a message. Call `end` afterwards, or the reader keeps it in memory. */
  begin(bytes: Uint8Array): void {
    this.bytes = asBuffer(bytes);
    this.offset = 0;
    this.elementCount = 1;
    this.needsFallback = false;
  }

  /** Returns whether the whole message was read on the fast path. */
  end(): boolean {
    const isComplete = !this.needsFallback && this.offset === this.bytes.length;
    this.bytes = emptyBuffer;
    return isComplete;
  }

  /** The length of an array, whose values follow. */
  readArrayHeader(): number {
    const length = this.readArrayLength();
    this.elementCount += length;
    return this.elementCount <= wireLimits.elementsMax ? length : this.requestFallback();
  }

  readBoolean(): boolean {
    const token = this.bytes[this.offset++];
    if (token !== 0xc2 && token !== 0xc3) this.requestFallback();
    return token === 0xc3;
  }

  /** Consumes a nil if one is next, and returns whether it did. */
  consumeNil(): boolean {
    if (this.bytes[this.offset] !== 0xc0) return false;
    this.offset++;
    return true;
  }

  /** An integer `min` .. `max`; without bounds 0 .. 2^53-1. */
  readUint(max: number = Number.MAX_SAFE_INTEGER, min = 0): number {
    const value = this.readAnyUint();
    return value >= min && value <= max ? value : this.requestFallback();
  }

  /** `min` .. `max` bytes; a view into the message. */
  readBinary(max: number, min = 0): Uint8Array {
    const length = this.readBinaryLength(max, min);
    return this.bytes.subarray(this.offset, (this.offset += length));
  }

  readByteString(max: number, min = 0): ByteString {
    const length = this.readBinaryLength(max, min);
    return this.bytes.toString('latin1', this.offset, (this.offset += length));
  }

  /** `1` .. `max` printable ASCII characters. */
  readAscii(max: number): string {
    const length = this.readStringLength();
    const text = this.bytes.toString('latin1', this.offset, (this.offset += length));
    if (!isPrintableAscii(text, max)) this.requestFallback();
    return text;
  }

  readNodeId(): NodeId {
    const length = this.readStringLength();
    const { bytes, offset, knownNodeIds } = this;
    this.offset += length;
    for (const known of knownNodeIds) {
      if (known.length === length && matchesByteStringAt(bytes, known, offset)) return known;
    }
    const text = bytes.toString('latin1', offset, offset + length);
    if (!isNodeId(text)) this.requestFallback();
    else if (knownNodeIds.unshift(text) > knownNodeIdsMax) knownNodeIds.pop();
    return text;
  }

  requestFallback(): number {
    this.needsFallback = true;
    return 0;
  }

  private readArrayLength(): number {
    const token = this.bytes[this.offset++] ?? 0;
    if (token >= 0x90 && token < 0xa0) return token - 0x90;
    if (token === 0xdc) return this.readNumber(2);
    return token === 0xdd ? this.readNumber(4) : this.requestFallback();
  }

  private readAnyUint(): number {
    // Treat the end of the input as nil, which fails like any other non-number.
    const token = this.bytes[this.offset++] ?? 0xc0;
    if (token < 0x80) return token;
    if (token === 0xcc) return this.readNumber(1);
    if (token === 0xcd) return this.readNumber(2);
    if (token === 0xce) return this.readNumber(4);
    if (token !== 0xcb || this.offset + 8 > this.bytes.length) return this.requestFallback();
    const value = this.bytes.readDoubleBE(this.offset);
    this.offset += 8;
    // Normalizes -0 to 0, as `uintAt` does.
    return Number.isSafeInteger(value) ? value + 0 : this.requestFallback();
  }

  private readStringLength(): number {
    const token = this.bytes[this.offset++] ?? 0;
    let length = token - 0xa0;
    if (token === 0xd9) length = this.readNumber(1);
    else if (length < 0 || length >= 32) return this.requestFallback();
    return this.offset + length <= this.bytes.length ? length : this.requestFallback();
  }

  private readBinaryLength(max: number, min: number): number {
    const token = this.bytes[this.offset++];
    let length = 0;
    if (token === 0xc4) length = this.readNumber(1);
    else if (token === 0xc5) length = this.readNumber(2);
    else if (token === 0xc6) length = this.readNumber(4);
    else return this.requestFallback();
    return length >= min && length <= max && this.offset + length <= this.bytes.length
      ? length
      : this.requestFallback();
  }

  private readNumber(size: 1 | 2 | 4): number {
    const { bytes, offset } = this;
    if (offset + size > bytes.length) return this.requestFallback();
    this.offset += size;
    if (size === 1) return bytes[offset] as number;
    const high = ((bytes[offset] as number) << 8) | (bytes[offset + 1] as number);
    if (size === 2) return high;
    return high * 0x1_0000 + (((bytes[offset + 2] as number) << 8) | (bytes[offset + 3] as number));
  }
}
