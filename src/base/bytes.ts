// Byte strings. Keys are arbitrary bytes ordered byte by byte. Inside the node a key is a `ByteString`: a
// JavaScript string whose every code unit is one byte (0-255), because such strings hash fast in a Map and
// compare with `<` in byte order. Text never becomes a ByteString by itself: it is encoded as UTF-8 first.

import { assert } from './assert.js';

/** A string in which each code unit is one byte, 0 to 255. Compares in byte order with `<`. */
export type ByteString = string;

/** The global one is a getter, which is called at each use: 25 ns, Node 20. */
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

/** The bytes of a `ByteString`. */
export function fromByteString(text: ByteString): Uint8Array {
  return Buffer.from(text, 'latin1');
}

/** The same memory seen as a Node Buffer, without copying. */
export function asBuffer(bytes: Uint8Array): Buffer {
  if (bytes instanceof Buffer) return bytes;
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * Room for so many bytes, not cleared. Few bytes share their memory with others, which takes a tenth of the
 * time of memory of their own: for what does not stay long.
 */
export function pooledBytes(length: number): Buffer {
  return Buffer.allocUnsafe(length);
}

/** The bytes in such room. */
export function pooledCopy(bytes: Uint8Array): Buffer {
  const copy = pooledBytes(bytes.length);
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

/** The position of the first of the sorted `keys` that is not below `key`; their number if there is none. */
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

/** All parts one after the other in one new array. */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  return parts.length === 1 && parts[0] !== undefined ? parts[0] : Buffer.concat(parts);
}

/** The bytes as lower-case hexadecimal text. */
export function toHex(bytes: Uint8Array): string {
  return asBuffer(bytes).toString('hex');
}

/**
 * The number of which these are the upper and the lower 32 bits. Without the multiplication where it changes
 * nothing: V8 gives each product with 2^32 an object of its own, however small it is.
 */
export function joinWords(high: number, low: number): number {
  return high === 0 ? low : high * 0x1_0000_0000 + low;
}

/** As `readInt32BE` in a third of its time, of bytes that are known to be there. */
export function signedWordAt(source: Uint8Array, at: number): number {
  const high = ((source[at] as number) << 8) | (source[at + 1] as number);
  const low = ((source[at + 2] as number) << 8) | (source[at + 3] as number);
  return (high << 16) | low;
}

/** The same without a sign. */
export function wordAt(source: Uint8Array, at: number): number {
  return signedWordAt(source, at) >>> 0;
}

/** Of two such words, the upper one first. */
export function numberAt(source: Uint8Array, at: number): number {
  return joinWords(wordAt(source, at), wordAt(source, at + 4));
}

/** The lower 32 bits of an integer, signed or not, big endian, into room that is known to be there. */
export function writeWord(target: Uint8Array, value: number, at: number): void {
  target[at] = value >> 24;
  target[at + 1] = value >> 16;
  target[at + 2] = value >> 8;
  target[at + 3] = value;
}

/** Writes an integer of 0 .. 2^53-1 in 8 bytes, big endian. */
export function writeNumber(target: Buffer, value: number, offset: number): void {
  const isWord = value >>> 0 === value;
  assert((isWord || value >= 0) && offset + 8 <= target.length, 'a number does not fit into its record');
  writeWord(target, isWord ? 0 : Math.floor(value / 0x1_0000_0000), offset);
  writeWord(target, value | 0, offset + 4);
}

/** Up to this length a loop is done before a call of Node's own code has begun. */
const shortBytesMax = 24;

/** Into room that is known to be there. Returns where it ends. */
export function writeByteString(target: Buffer, at: number, text: ByteString): number {
  const { length } = text;
  if (length > shortBytesMax) return at + target.write(text, at, 'latin1');
  for (let i = 0; i < length; i++) target[at + i] = text.charCodeAt(i);
  return at + length;
}

/** Whether the bytes from `at` on begin with the text. */
export function hasByteString(source: Uint8Array, text: ByteString, at: number): boolean {
  for (let i = 0; i < text.length; i++) if (source[at + i] !== text.charCodeAt(i)) return false;
  return true;
}

/** Not in constant time: never for secrets. */
export function isSameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, i) => byte === b[i]);
}
