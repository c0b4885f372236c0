// Gives a backup file a chosen size modulo a block size, without changing its contents or its format. The end frame
// is written as a deflate stream of uncompressed blocks (RFC 1951, 3.2.4), which may include any number of empty ones.

import { assert } from '../base/assert.js';
import { frameHeaderBytes } from './frames.js';

/** The header of an uncompressed block: whether it is the last, its length, and the complement of that length. */
const blockHeaderBytes = 5;

/**
 * Returns `body` as a deflate stream, such that a file with `bytesBefore` bytes before this last frame has
 * `remainder` bytes beyond a multiple of `modulus`, a power of two.
 */
export function padFinalFrameBody(
  body: Uint8Array,
  bytesBefore: number,
  modulus: number,
  remainder: number,
): Uint8Array {
  const blocks = [uncompressedBlock(body, true)];
  const empty = uncompressedBlock(new Uint8Array(0), false);
  // The size of an empty block is odd, so its multiples reach every remainder.
  let fileBytes = bytesBefore + frameHeaderBytes + blockHeaderBytes + body.length;
  for (; fileBytes % modulus !== remainder; fileBytes += blockHeaderBytes) {
    assert(blocks.length <= modulus, 'no padding gives the requested size');
    blocks.unshift(empty);
  }
  return Buffer.concat(blocks);
}

function uncompressedBlock(bytes: Uint8Array, isLast: boolean): Uint8Array {
  const block = Buffer.alloc(blockHeaderBytes + bytes.length);
  block[0] = isLast ? 1 : 0;
  block.writeUInt16LE(bytes.length, 1);
  block.writeUInt16LE(~bytes.length & 0xffff, 3);
  block.set(bytes, blockHeaderBytes);
  return block;
}
