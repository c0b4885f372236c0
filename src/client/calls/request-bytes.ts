// Allocates the short-lived bytes of requests from shared blocks. A Uint8Array with memory of its own, as `TextEncoder`
// returns it, takes microseconds to create and to collect. Buffer's pool is no alternative, because an application can
// reach it through any small Buffer, and could change a value before it is sent. No byte of a block is used twice.

import { copyBytes, toBytes } from '../../base/bytes.js';

const blockBytes = 8_192;
const pooledBytesMax = blockBytes / 2;
/** UTF-8 needs at most this many bytes for one code unit of a string. */
export const utf8BytesPerCodeUnitMax = 3;

let memory = new ArrayBuffer(0);
let block: Buffer | undefined;
let usedBytes = 0;

/**
 * Returns the UTF-8 of a string, or a copy of bytes. The result must not reach the application, which could read other
 * requests through its `buffer`. That excludes public methods too, because an application may wrap them.
 */
export function toRequestBytes(value: string | Uint8Array): Uint8Array {
  const isText = typeof value === 'string';
  const bytesMax = isText ? utf8BytesPerCodeUnitMax * value.length : value.length;
  if (bytesMax > pooledBytesMax) return isText ? toBytes(value) : copyBytes(value);
  if (block === undefined || usedBytes + bytesMax > blockBytes) {
    memory = new ArrayBuffer(blockBytes);
    block = Buffer.from(memory);
    usedBytes = 0;
  }
  const start = usedBytes;
  if (!isText) block.set(value, start);
  usedBytes += isText ? block.write(value, start) : value.length;
  return new Uint8Array(memory, start, usedBytes - start);
}
