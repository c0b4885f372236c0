// Validates untrusted msgpack in one linear pass before it is unpacked. It ensures that the decoder cannot
// overflow its stack, allocate from a forged length, or build anything but arrays of plain values: maps,
// extensions and 0xC1 are rejected. The contents of binaries and strings are skipped, and nothing is
// allocated in proportion to claimed lengths. Source: the msgpack specification; the tests list the decoder's
// weak spots.

import { KvorumError } from '../base/errors.js';
import { wireLimits } from './limits.js';

/** The remaining elements of each open array, outermost first. Scratch space for `validateMsgpack`. */
const remainingItemsByDepth = new Float64Array(wireLimits.depthMax + 1);

/**
 * Throws `PROTOCOL`, saying what is wrong and at which offset, unless the bytes are exactly one msgpack
 * value of nil, booleans, numbers, strings, binaries and arrays, within `wireLimits.depthMax` and
 * `wireLimits.elementsMax`.
 */
export function validateMsgpack(bytes: Uint8Array): void {
  const end = bytes.length;
  let offset = 0;
  let elements = 0;
  let depth = 0;
  let left = 1;
  for (;;) {
    while (left === 0) {
      if (depth === 0) {
        if (offset !== end) throwMalformed(`${end - offset} unexpected trailing bytes`, offset);
        return;
      }
      depth--;
      left = remainingItemsByDepth[depth] as number;
    }
    left--;
    if (offset >= end) throwMalformed('unexpected end of input before a value', offset);
    if (++elements > wireLimits.elementsMax) throwMalformed(`more than ${wireLimits.elementsMax} values`, offset);
    const token = bytes[offset] as number;
    if (token < 0x80 || token >= 0xe0) {
      offset++;
      continue;
    }
    const children = token < 0xc0 ? shortArrayLength(token, offset) : longArrayLength(bytes, token, offset, end);
    if (children < 0) {
      const next = offset + (token < 0xc0 ? 1 + (token & 0x1f) : scalarBytes(bytes, token, offset, end));
      if (next > end) throwMalformed(`a value extends ${next - end} bytes beyond the end of the input`, offset);
      offset = next;
      continue;
    }
    const header = offset;
    offset += token < 0xc0 ? 1 : token === 0xdc ? 3 : 5;
    // Every element takes at least a byte, so a longer array cannot be in the rest of the input.
    if (children > end - offset)
      throwMalformed(`an array declares ${children} elements, but only ${end - offset} bytes remain`, header);
    remainingItemsByDepth[depth++] = left;
    if (depth > wireLimits.depthMax) throwMalformed(`arrays nested deeper than ${wireLimits.depthMax}`, header);
    left = children;
  }
}

/** For a token 0x80 .. 0xBF: the length of a short array, -1 for a short string. */
function shortArrayLength(token: number, offset: number): number {
  if (token < 0x90) throwMalformed('a map', offset);
  return token < 0xa0 ? token - 0x90 : -1;
}

/** For a token 0xC0 .. 0xDF: the length of an array, or -1 if it is not an array. */
function longArrayLength(bytes: Uint8Array, token: number, offset: number, end: number): number {
  if (token === 0xdc) return uint16(bytes, offset + 1, end);
  if (token === 0xdd) return uint32(bytes, offset + 1, end);
  return -1;
}

/** The encoded size, including the token, of the non-array value at `offset` with a token 0xC0 .. 0xDF. */
function scalarBytes(bytes: Uint8Array, token: number, offset: number, end: number): number {
  switch (token) {
    case 0xc0:
    case 0xc2:
    case 0xc3:
      return 1;
    case 0xc4:
    case 0xd9:
      return 2 + uint8(bytes, offset + 1, end);
    case 0xc5:
    case 0xda:
      return 3 + uint16(bytes, offset + 1, end);
    case 0xc6:
    case 0xdb:
      return 5 + uint32(bytes, offset + 1, end);
    case 0xcc:
    case 0xd0:
      return 2;
    case 0xcd:
    case 0xd1:
      return 3;
    case 0xca:
    case 0xce:
    case 0xd2:
      return 5;
    case 0xcb:
    case 0xcf:
    case 0xd3:
      return 9;
    case 0xc1:
      return throwMalformed('the reserved byte 0xC1', offset);
    case 0xde:
    case 0xdf:
      return throwMalformed('a map', offset);
    default:
      return throwMalformed('an unsupported MessagePack extension type', offset);
  }
}

function uint8(bytes: Uint8Array, offset: number, end: number): number {
  if (offset >= end) throwMalformed('unexpected end of input inside a length', offset);
  return bytes[offset] as number;
}

function uint16(bytes: Uint8Array, offset: number, end: number): number {
  if (offset + 2 > end) throwMalformed('unexpected end of input inside a length', offset);
  return ((bytes[offset] as number) << 8) | (bytes[offset + 1] as number);
}

function uint32(bytes: Uint8Array, offset: number, end: number): number {
  if (offset + 4 > end) throwMalformed('unexpected end of input inside a length', offset);
  return uint16(bytes, offset, end) * 0x1_0000 + uint16(bytes, offset + 2, end);
}

function throwMalformed(what: string, offset: number): never {
  throw new KvorumError('PROTOCOL', `malformed message: ${what} at byte ${offset}`, { details: { offset } });
}
