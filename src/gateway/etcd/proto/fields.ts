// Sizes and writes single protobuf fields, for the fast paths. Field numbers must be below 16, and values 0 .. 2^53-1.
// The caller sizes the buffer. A function that writes returns the offset after its output.

export const varintTag = (fieldNumber: number): number => fieldNumber << 3;
export const lengthTag = (fieldNumber: number): number => (fieldNumber << 3) | 2;

/** Whether the fast paths can encode the number. */
export function isCount(number: number): boolean {
  return Number.isSafeInteger(number) && number >= 0;
}

/** The size of a nested message with its tag and length. */
export function nestedBytes(length: number): number {
  return 1 + varintBytes(length) + length;
}

export function bytesUnlessZero(number = 0): number {
  return number === 0 ? 0 : 1 + varintBytes(number);
}

function varintBytes(number: number): number {
  if (number < 0x4000) return number < 0x80 ? 1 : 2;
  let bytes = 3;
  for (let limit = 0x20_0000; number >= limit; limit *= 0x80) bytes++;
  return bytes;
}

export function writeUnlessZero(target: Buffer, at: number, tag: number, number = 0): number {
  return number === 0 ? at : writeField(target, at, tag, number);
}

/** Writes a tag of one byte and a varint, which is the field's value or its length. */
export function writeField(target: Buffer, start: number, tag: number, number: number): number {
  let at = start;
  let rest = number;
  target[at++] = tag;
  for (; rest > 0x7fff_ffff; rest = Math.floor(rest / 0x80)) target[at++] = (rest & 0x7f) | 0x80;
  for (; rest >= 0x80; rest >>>= 7) target[at++] = rest | 0x80;
  target[at++] = rest;
  return at;
}
