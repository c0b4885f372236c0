// Parses the body of a request to the JSON gateway: one JSON object, or several in a row for a stream.

import { asBuffer } from '../../../base/bytes.js';
import { describeRoundedRevision, isRoundedNumber } from '../../rounded-revision.js';
import { EtcdError, etcdErrors, grpcCodes } from '../errors.js';
import { decodeLimits } from '../proto/schema.js';

const [quote, backslash, comma, openBrace, closeBrace, openBracket, closeBracket] = Buffer.from('"\\,{}[]');
const spaceByte = 0x20;
const [minus, zero, nine] = [0x2d, 0x30, 0x39];
const numberCharacterCodes = new Set(Buffer.from('0123456789+-.eE'));
/** The length of `1e14`. */
const largeNumberLengthMin = 4;
/** Every integer with fewer digits is exact as a JavaScript number. */
const longIntegerPattern = /^-?[1-9]\d{15,19}$/;
/** A long integer passes through `JSON.parse` as a string with this prefix. */
const longIntegerPrefix = '\0integer ';

/**
 * Returns the parsed values; none for an empty body. Their number of elements is bounded before they are
 * parsed, because `JSON.parse` cannot be interrupted. An integer of 16 to 20 digits, such as a member's id, becomes
 * a bigint, because a number would be rounded. A revision that the client has rounded is refused.
 */
export function parseBody(bytes: Uint8Array): unknown[] {
  const body = asBuffer(bytes);
  const texts: string[] = [];
  /** The current value's text before `start`. It is empty unless the value has long integers. */
  let head = '';
  let needsReviver = false;
  let start = 0;
  let depth = 0;
  let elements = 0;
  for (let at = 0; at < body.length; at++) {
    const byte = body[at] ?? 0;
    if (byte === quote) {
      at = findStringEnd(body, at);
    } else if (byte === openBrace || byte === openBracket || byte === comma) {
      if (++elements > decodeLimits.fieldsMax) throw etcdErrors.requestTooLarge;
      if (byte !== comma) depth++;
    } else if ((byte === closeBrace || byte === closeBracket) && --depth === 0) {
      texts.push(head + body.toString('utf8', start, at + 1));
      [head, start] = ['', at + 1];
    } else if (byte <= spaceByte && at === start && head === '') {
      start++;
    } else if (byte === minus || (byte >= zero && byte <= nine)) {
      const end = findNumberEnd(body, at);
      const token = end - at < largeNumberLengthMin ? '' : body.toString('latin1', at, end);
      if (longIntegerPattern.test(token)) {
        head += body.toString('utf8', start, at) + JSON.stringify(longIntegerPrefix + token);
        [start, needsReviver] = [end, true];
      } else if (isRoundedNumber(token)) {
        needsReviver = true;
      }
      at = end - 1;
    }
  }
  if (start < body.length || head !== '') texts.push(head + body.toString('utf8', start));
  return texts.map((text) => parse(text, needsReviver));
}

/** The offset of the quote that ends the string which opens at `from`, or the length of the body. */
function findStringEnd(body: Buffer, from: number): number {
  let at = from + 1;
  while (at < body.length && body[at] !== quote) at += body[at] === backslash ? 2 : 1;
  return at;
}

/** The offset after the number that begins at `from`, including its fraction and exponent. */
function findNumberEnd(body: Buffer, from: number): number {
  let at = from + 1;
  while (numberCharacterCodes.has(body[at] ?? 0)) at++;
  return at;
}

function parse(text: string, needsReviver: boolean): unknown {
  try {
    return JSON.parse(text, needsReviver ? reviveNumber : undefined);
  } catch (error) {
    throw new EtcdError(grpcCodes.INVALID_ARGUMENT, `invalid JSON request: ${(error as Error).message}`);
  }
}

function reviveNumber(name: string, value: unknown, { source = '' }: { readonly source?: string } = {}): unknown {
  if (/revision$/i.test(name) && isRoundedNumber(source))
    throw new Error(`${name.slice(0, 40)} ${describeRoundedRevision(source)}`);
  const digits =
    typeof value === 'string' && value.startsWith(longIntegerPrefix) ? value.slice(longIntegerPrefix.length) : '';
  return longIntegerPattern.test(digits) ? BigInt(digits) : value;
}
