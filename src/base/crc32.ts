// Computes CRC-32 checksums that match zlib's. Node 21, 22.0 and 22.1 have no `zlib.crc32`, so this file
// provides a JavaScript fallback for those versions.

import * as zlib from 'node:zlib';

type Crc32 = (data: Uint8Array | string, previous?: number) => number;

const reversedPolynomial = 0xedb88320;
let crcTable: Uint32Array | undefined;

/**
 * Returns the CRC-32 of the data. To checksum data in parts, pass the checksum of the earlier parts as
 * `previous`. A string is checksummed as its UTF-8 bytes.
 */
export const crc32: Crc32 = (zlib as { readonly crc32?: Crc32 }).crc32 ?? portableCrc32;

export function portableCrc32(data: Uint8Array | string, previous = 0): number {
  crcTable ??= Uint32Array.from({ length: 256 }, (_, byte) => byteRemainder(byte));
  let crc = ~previous;
  for (const byte of typeof data === 'string' ? new TextEncoder().encode(data) : data) {
    crc = (crcTable[(crc ^ byte) & 0xff] as number) ^ (crc >>> 8);
  }
  return ~crc >>> 0;
}

function byteRemainder(byte: number): number {
  let remainder = byte;
  for (let bit = 0; bit < 8; bit++) remainder = (remainder >>> 1) ^ (remainder & 1 ? reversedPolynomial : 0);
  return remainder;
}
