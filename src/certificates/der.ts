// A minimal ASN.1 DER (X.690) encoder and parser for certificates. Input is untrusted: the parser never reads
// beyond an element's length.

import { KvorumError } from '../base/errors.js';

export const derTags = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  objectId: 0x06,
  utf8String: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
} as const;

export interface DerElement {
  readonly tag: number;
  readonly content: Uint8Array;
  /** The whole element, including its tag and length. */
  readonly bytes: Uint8Array;
}

export function encodeElement(tag: number, ...parts: readonly Uint8Array[]): Uint8Array {
  const content = Buffer.concat(parts);
  return Buffer.concat([Buffer.of(tag), encodeLength(content.length), content]);
}

export function encodeSequence(...parts: readonly Uint8Array[]): Uint8Array {
  return encodeElement(derTags.sequence, ...parts);
}

/** A bit string with no unused bits. */
export function encodeBitString(bytes: Uint8Array): Uint8Array {
  return encodeElement(derTags.bitString, Buffer.of(0), bytes);
}

/** Encodes an OID given in dotted notation. */
export function encodeObjectId(dotted: string): Uint8Array {
  const [first = 0, second = 0, ...others] = dotted.split('.').map(Number);
  const bytes = [40 * first + second];
  for (const arc of others) {
    const digits = [arc & 0x7f];
    for (let rest = arc >>> 7; rest > 0; rest >>>= 7) digits.unshift(0x80 | (rest & 0x7f));
    bytes.push(...digits);
  }
  return encodeElement(derTags.objectId, Buffer.from(bytes));
}

/** Parses the consecutive elements in `bytes`. Throws `IDENTITY` if one is truncated. */
export function parseElements(bytes: Uint8Array): DerElement[] {
  const elements: DerElement[] = [];
  for (let start = 0; start < bytes.length;) {
    const { from, length } = readLength(bytes, start + 1);
    const end = from + length;
    if (end > bytes.length) throw malformedDerError();
    const tag = bytes[start] as number;
    elements.push({ tag, content: bytes.subarray(from, end), bytes: bytes.subarray(start, end) });
    start = end;
  }
  return elements;
}

function encodeLength(length: number): Uint8Array {
  if (length < 0x80) return Buffer.of(length);
  const digits: number[] = [];
  for (let rest = length; rest > 0; rest >>>= 8) digits.unshift(rest & 0xff);
  return Buffer.of(0x80 | digits.length, ...digits);
}

/** Parses the length at offset `at`. `from` is where the content starts. */
function readLength(bytes: Uint8Array, at: number): { readonly from: number; readonly length: number } {
  const first = bytes[at];
  if (first === undefined) throw malformedDerError();
  if (first < 0x80) return { from: at + 1, length: first };
  const count = first & 0x7f;
  // The length may take at most 3 bytes, because no certificate has an element of 16 MiB. A count of 0 means
  // indefinite length, which DER forbids.
  if (count === 0 || count > 3) throw malformedDerError();
  let length = 0;
  for (let i = 1; i <= count; i++) length = length * 256 + (bytes[at + i] ?? NaN);
  if (Number.isNaN(length)) throw malformedDerError();
  return { from: at + 1 + count, length };
}

function malformedDerError(): KvorumError {
  return new KvorumError('IDENTITY', 'the certificate is malformed: a field is truncated');
}
