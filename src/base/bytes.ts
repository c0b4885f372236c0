// Byte helpers. Keys are arbitrary bytes in lexicographic order. Inside the node a key is a `ByteString`, a
// JavaScript string with one byte (0-255) per code unit, because such strings hash quickly in a `Map` and `<`
// compares them in byte order. Text must be encoded as UTF-8 before it becomes a `ByteString`.

import { assert } from './assert.js';

/** A string in which each code unit is one byte, 0 to 255. Compares in byte order with `<`. */
export type ByteString = string;

/** The global `Buffer` is a getter that each use would call. */
const { Buffer } = globalThis;
const utf8Encoder = new TextEncoder();

/** The UTF-8 bytes of `text`, or the bytes given. */
export function toBytes(value: string | Uint8Array): Uint8Array {
  return typeof value === 'string' ? utf8Encoder.encode(value) : value;
}

/** The bytes as a `ByteString`, one code unit per byte. */
export function toByteString(bytes: Uint8Array): ByteString {
  return asBuffer(bytes).toString('latin1');
}

/** The bytes of a `ByteString`, from the same pool as `allocatePooled`. */
export function fromByteString(text: ByteString): Uint8Array {
  return Buffer.from(text, 'latin1');
}

/** Like `fromByteString`, but in memory of its own, for bytes that an application may keep. */
export function toUnpooledBytes(text: ByteString): Uint8Array {
  const bytes = Buffer.alloc(text.length);
  writeByteString(bytes, 0, text);
  return bytes;
}

/** The same memory seen as a Node Buffer, without copying. */
export function asBuffer(bytes: Uint8Array): Buffer {
  if (bytes instanceof Buffer) return bytes;
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * Allocates uninitialized bytes. Small buffers come from Node's shared pool, which is ten times faster than a
 * separate allocation. Use it only for short-lived data: each buffer keeps its whole block of the pool alive,
 * which is 8 KiB in a node, and 64 KiB by default.
 */
export function allocatePooled(length: number): Buffer {
  return Buffer.allocUnsafe(length);
}

/** Copies the bytes into a buffer from `allocatePooled`. */
export function copyToPooled(bytes: Uint8Array): Buffer {
  const copy = allocatePooled(bytes.length);
  copy.set(bytes);
  return copy;
}

/** A copy that holds no reference to a larger buffer it may have been a view into. */
export function copyBytes(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}

/**
 * The smallest ByteString greater than every string that starts with `prefix`: the exclusive end of a
 * prefix range. `undefined` when there is none, that is when `prefix` is empty or consists of 0xFF only.
 */
export function prefixEnd(prefix: ByteString): ByteString | undefined {
  for (let length = prefix.length; length > 0; length--) {
    const last = prefix.charCodeAt(length - 1);
    if (last < 0xff) return prefix.slice(0, length - 1) + String.fromCharCode(last + 1);
  }
  return undefined;
}

/** The index of the first of the sorted `keys` that is not below `key`, or `keys.length` if there is none. */
export function lowerBound(keys: readonly ByteString[], key: ByteString): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((keys[middle] as ByteString) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Concatenates the parts. A single part is returned without copying. */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  return parts.length === 1 && parts[0] !== undefined ? parts[0] : Buffer.concat(parts);
}

/** The bytes as lower-case hexadecimal text. */
export function toHex(bytes: Uint8Array): string {
  return asBuffer(bytes).toString('hex');
}

/**
 * Combines the high and low 32 bits of a number. Skips the multiplication when `high` is 0, because V8 boxes
 * every product with 2^32, however small.
 */
export function joinUint32s(high: number, low: number): number {
  return high === 0 ? low : high * 0x1_0000_0000 + low;
}

/** Like `readInt32BE`, but three times faster because it has no bounds check. */
export function int32At(source: Uint8Array, at: number): number {
  const high = ((source[at] as number) << 8) | (source[at + 1] as number);
  const low = ((source[at + 2] as number) << 8) | (source[at + 3] as number);
  return (high << 16) | low;
}

/** Reads a big-endian u32 without a bounds check. */
export function uint32At(source: Uint8Array, at: number): number {
  return int32At(source, at) >>> 0;
}

/** Reads a big-endian u64 without a bounds check. */
export function uint64At(source: Uint8Array, at: number): number {
  return joinUint32s(uint32At(source, at), uint32At(source, at + 4));
}

/** Writes the low 32 bits of a signed or unsigned integer, big-endian, without a bounds check. */
export function putUint32(target: Uint8Array, value: number, at: number): void {
  target[at] = value >> 24;
  target[at + 1] = value >> 16;
  target[at + 2] = value >> 8;
  target[at + 3] = value;
}

/** Writes an integer of 0 .. 2^53-1 in 8 bytes, big endian. */
export function putUint64(target: Buffer, value: number, offset: number): void {
  const isWord = value >>> 0 === value;
  assert((isWord || value >= 0) && offset + 8 <= target.length, 'a number is too large for its fixed-width field');
  putUint32(target, isWord ? 0 : Math.floor(value / 0x1_0000_0000), offset);
  putUint32(target, value | 0, offset + 4);
}

/** Up to this length a loop is faster than a call into Node's native code. */
const loopCopyBytesMax = 24;

/** Writes `text` without a bounds check. Returns the offset after it. */
export function writeByteString(target: Buffer, at: number, text: ByteString): number {
  const { length } = text;
  if (length > loopCopyBytesMax) return at + target.write(text, at, 'latin1');
  for (let i = 0; i < length; i++) target[at + i] = text.charCodeAt(i);
  return at + length;
}

/** Whether the bytes at offset `at` start with `text`. */
export function matchesByteStringAt(source: Uint8Array, text: ByteString, at: number): boolean {
  for (let i = 0; i < text.length; i++) if (source[at + i] !== text.charCodeAt(i)) return false;
  return true;
}

/** Not constant-time: never use it for secrets. */
export function isSameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, i) => byte === b[i]);
}
