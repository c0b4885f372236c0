// The fast-path msgpack writer, which encodes hot frames directly into a message's bytes. Its output is
// identical to msgpackr's for the same values. It never returns bytes that a later message overwrites.

import { allocatePooled, copyToPooled, writeByteString, type ByteString } from '../base/bytes.js';

/** The longest header of an array. */
const headerBytesMax = 5;
const initialBytes = 65_536;
/** A buffer that has grown beyond this size is released before the next message. */
const retainedBufferBytesMax = 3 * 1_048_576;
/** A longer binary bypasses the scratch buffer and is copied only once, into its message. */
const inlineBytesMax = 8_192;
/** Up to this length a loop is faster than a call into Node's native code. */
const loopCopyBytesMax = 32;

/** Writes the bytes of `source` into a buffer that the caller has sized. */
type WriteBytes<Source> = (into: Buffer, at: number, source: Source) => void;

/** A binary that bypasses the scratch buffer, and the buffer offset at which it is inserted. */
interface ExternalBinary {
  readonly offset: number;
  readonly length: number;
  readonly source: unknown;
  readonly write: WriteBytes<never>;
}

export class MessageWriter {
  private buffer = Buffer.allocUnsafeSlow(initialBytes);
  private start = headerBytesMax;
  private end = headerBytesMax;
  /** The external binaries of frames not yet taken, in order. */
  private externalBinaries: ExternalBinary[] = [];
  private externalBytes = 0;

  begin(): void {
    if (this.buffer.length > retainedBufferBytesMax) this.buffer = Buffer.allocUnsafeSlow(initialBytes);
    this.start = headerBytesMax;
    this.end = headerBytesMax;
    if (this.externalBinaries.length > 0) this.externalBinaries = [];
    this.externalBytes = 0;
  }

  /** The offset of the next value. */
  get nextOffset(): number {
    return this.end;
  }

  /** An upper bound of the size of a message with everything written since the last `takeMessage`. */
  get bytes(): number {
    return this.end - this.start + this.externalBytes + headerBytesMax;
  }

  /**
   * Copies out the `count` frames that end at `at` as one message. Later bytes belong to the next message.
   */
  takeMessage(count: number, at: number): Uint8Array {
    // Earlier frames were already copied out, so the header may overwrite their bytes.
    const { buffer } = this;
    let { start } = this;
    if (count < 16) {
      buffer[--start] = 0x90 | count;
    } else if (count < 0x1_0000) {
      start -= 3;
      buffer[start] = 0xdc;
      buffer.writeUInt16BE(count, start + 1);
    } else {
      start -= 5;
      buffer[start] = 0xdd;
      buffer.writeUInt32BE(count, start + 1);
    }
    this.start = at;
    return this.externalBinaries.length === 0 ? copyToPooled(buffer.subarray(start, at)) : this.joinRange(start, at);
  }

  /** Writes an array header. The values follow. */
  writeArrayHeader(length: number): void {
    this.reserve(headerBytesMax);
    const { buffer } = this;
    if (length < 16) {
      buffer[this.end++] = 0x90 | length;
    } else if (length < 0x1_0000) {
      buffer[this.end++] = 0xdc;
      this.end = buffer.writeUInt16BE(length, this.end);
    } else {
      buffer[this.end++] = 0xdd;
      this.end = buffer.writeUInt32BE(length, this.end);
    }
  }

  writeBoolean(value: boolean): void {
    this.reserve(1);
    this.buffer[this.end++] = value ? 0xc3 : 0xc2;
  }

  writeNil(): void {
    this.reserve(1);
    this.buffer[this.end++] = 0xc0;
  }

  /** An integer 0 .. 2^53-1. */
  writeUint(value: number): void {
    this.reserve(9);
    const { buffer } = this;
    if (value < 0x80) {
      buffer[this.end++] = value;
    } else if (value < 0x100) {
      buffer[this.end++] = 0xcc;
      buffer[this.end++] = value;
    } else if (value < 0x1_0000) {
      buffer[this.end++] = 0xcd;
      buffer[this.end++] = value >>> 8;
      buffer[this.end++] = value;
    } else if (value < 0x1_0000_0000) {
      buffer[this.end++] = 0xce;
      this.end = buffer.writeUInt32BE(value, this.end);
    } else {
      buffer[this.end++] = 0xcb;
      this.end = buffer.writeDoubleBE(value, this.end);
    }
  }

  /** The caller must not modify `value` until its message is taken. */
  writeBinary(value: Uint8Array): void {
    if (value.length > inlineBytesMax) {
      this.writeLazyBinary(value, value.length, writeBytes);
      return;
    }
    this.beginBinary(value.length);
    this.reserve(value.length);
    this.buffer.set(value, this.end);
    this.end += value.length;
  }

  /**
   * Writes a binary of `length` bytes lazily: `write` encodes it into the message during `takeMessage`. The caller
   * must not modify `source` until then.
   */
  writeLazyBinary<Source>(source: Source, length: number, write: WriteBytes<Source>): void {
    this.beginBinary(length);
    this.externalBinaries.push({ offset: this.end, length, source, write });
    this.externalBytes += length;
  }

  writeByteString(value: ByteString): void {
    this.beginBinary(value.length);
    this.reserve(value.length);
    this.end = writeByteString(this.buffer, this.end, value);
  }

  /** A string of at most 255 ASCII characters. */
  writeAscii(text: string): void {
    this.reserve(2 + text.length);
    const { buffer } = this;
    if (text.length < 32) {
      buffer[this.end++] = 0xa0 | text.length;
    } else {
      buffer[this.end++] = 0xd9;
      buffer[this.end++] = text.length;
    }
    this.end = writeByteString(buffer, this.end, text);
  }

  /** Copies a range of the buffer, inserting the external binaries inside it or at its end. */
  private joinRange(start: number, end: number): Uint8Array {
    const within = this.externalBinaries.splice(
      0,
      this.externalBinaries.findLastIndex(({ offset }) => offset <= end) + 1,
    );
    const withinBytes = within.reduce((bytes, { length }) => bytes + length, 0);
    this.externalBytes -= withinBytes;
    const message = allocatePooled(end - start + withinBytes);
    let from = start;
    let to = 0;
    for (const { offset, length, source, write } of within) {
      to += this.copy(message, to, from, offset);
      write(message, to, source as never);
      to += length;
      from = offset;
    }
    this.copy(message, to, from, end);
    return message;
  }

  /** Copies a range of the buffer and returns its length. */
  private copy(message: Buffer, to: number, start: number, end: number): number {
    const { buffer } = this;
    const length = end - start;
    if (length > loopCopyBytesMax) return buffer.copy(message, to, start, end);
    for (let i = 0; i < length; i++) message[to + i] = buffer[start + i] as number;
    return length;
  }

  /** Writes the header of a binary of `length` bytes. */
  private beginBinary(length: number): void {
    this.reserve(headerBytesMax);
    const { buffer } = this;
    if (length < 0x100) {
      buffer[this.end++] = 0xc4;
      buffer[this.end++] = length;
    } else if (length < 0x1_0000) {
      buffer[this.end++] = 0xc5;
      buffer[this.end++] = length >>> 8;
      buffer[this.end++] = length;
    } else {
      buffer[this.end++] = 0xc6;
      this.end = buffer.writeUInt32BE(length, this.end);
    }
  }

  private reserve(bytes: number): void {
    if (this.end + bytes <= this.buffer.length) return;
    const larger = Buffer.allocUnsafeSlow(2 * (this.end + bytes));
    this.buffer.copy(larger, 0, 0, this.end);
    this.buffer = larger;
  }
}

function writeBytes(into: Buffer, at: number, value: Uint8Array): void {
  into.set(value, at);
}
