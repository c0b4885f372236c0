// Encodes the parts of an index key as text whose UTF-8 bytes sort like the parts. This is a stored format, which
// docs/reference/indexes.md specifies.

import { describeArgument, invalidArgumentError } from '../../arguments.js';

/** Ends each part. It sorts below every character of an encoded part, so a shorter string comes first. */
export const partEnd = '!';

/** The characters up to `%`, which is the escape character. */
const lowCharacterPattern = /[^&-\u{10ffff}]/gu;
/** UTF-8 cannot hold a lone surrogate, so the character just below the surrogates escapes them, and itself. */
const surrogatePattern = /[\u{d7ff}\p{Surrogate}]/gu;
const signBit = 1n << 63n;
const scratch = new DataView(new ArrayBuffer(8));

/** Throws INVALID_ARGUMENT for anything but an array of valid parts. `name` describes the array in that error. */
export function encodeParts(parts: unknown, name: string): string {
  if (!Array.isArray(parts)) throw invalidArgumentError(`${name} must be an array, not ${describeArgument(parts)}`);
  return Array.from(parts, (part, at) => encodePart(part, `part ${at + 1} of ${name}`)).join('');
}

export function encodePart(part: unknown, name: string): string {
  if (typeof part === 'string') return `s${escapeText(part)}${partEnd}`;
  if (typeof part === 'boolean') return `b${Number(part)}${partEnd}`;
  // Unlike `instanceof`, this accepts a date from another realm, as under Jest.
  const isDate = Object.prototype.toString.call(part) === '[object Date]';
  const number = isDate ? Number(part) : part;
  if (typeof number === 'number' && !Number.isNaN(number))
    return `${isDate ? 'd' : 'n'}${encodeNumber(number)}${partEnd}`;
  const found = isDate ? 'an invalid date' : typeof part === 'bigint' ? 'a bigint' : describeArgument(part);
  throw invalidArgumentError(`${name} must be a string, a number, a boolean or a date, not ${found}`);
}

/** The common prefix of the parts that begin with `text`. */
export function encodeTextPrefix(text: unknown, name: string): string {
  if (typeof text === 'string') return `s${escapeText(text)}`;
  throw invalidArgumentError(`${name} must be a string, not ${describeArgument(text)}`);
}

function escapeText(text: string): string {
  const hex = (character: string): string => character.charCodeAt(0).toString(16).padStart(2, '0');
  return text
    .replace(lowCharacterPattern, (character) => `%${hex(character)}`)
    .replace(surrogatePattern, (character) => `\ud7ff${hex(character)}`);
}

function encodeNumber(number: number): string {
  // -0 equals 0, so both need the same bits.
  scratch.setFloat64(0, number === 0 ? 0 : number);
  const bits = scratch.getBigUint64(0);
  const sortable = number < 0 ? BigInt.asUintN(64, ~bits) : bits | signBit;
  return sortable.toString(16).padStart(16, '0');
}
