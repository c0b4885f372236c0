// Allocates the short-lived bytes of requests from shared blocks. A Uint8Array with memory of its own, as `TextEncoder`
// returns it, takes microseconds to create and to collect. Buffer's pool is no alternative, because an application can
// reach it through any small Buffer, and could change a value before it is sent. No byte of a block is used twice.

import { copyBytes, toBytes } from './bytes.js';

const blockBytes = 8_192;
const pooledBytesMax = blockBytes / 2;
/** UTF-8 needs at most this many bytes for one code unit of a string. */
export const utf8BytesPerCodeUnitMax = 3;
const noBytes = new Uint8Array(0);

let memory = new ArrayBuffer(0);
let block: Buffer | undefined;
let usedBytes = 0;

/**
 * Returns the UTF-8 of `text`, followed by a copy of `tail`. Never pass the result to the application's code, which could
 * reach other requests through its `buffer`. Copy it to keep it, because it keeps its whole block alive.
 */
export function toRequestBytes(text: string, tail: Uint8Array = noBytes): Uint8Array {
  const bytesMax = utf8BytesPerCodeUnitMax * text.length + tail.length;
  if (bytesMax > pooledBytesMax) return toOwnBytes(text, tail);
  if (block === undefined || usedBytes + bytesMax > blockBytes) {
    memory = new ArrayBuffer(blockBytes);
    block = Buffer.from(memory);
    usedBytes = 0;
  }
  const start = usedBytes;
  if (text !== '') usedBytes += block.write(text, start);
  if (tail.length > 0) block.set(tail, usedBytes);
  usedBytes += tail.length;
  return new Uint8Array(memory, start, usedBytes - start);
}

function toOwnBytes(text: string, tail: Uint8Array): Uint8Array {
  if (text === '') return copyBytes(tail);
  const head = toBytes(text);
  if (tail.length === 0) return head;
  const bytes = new Uint8Array(head.length + tail.length);
  bytes.set(head);
  bytes.set(tail, head.length);
  return bytes;
}
