// Parses the body of a request to the JSON gateway: one JSON object, or several in a row for a stream.

import { asBuffer } from '../../../base/bytes.js';
import { EtcdError, etcdErrors, grpcCodes } from '../errors.js';
import { decodeLimits } from '../proto/schema.js';

const [quote, backslash, comma, openBrace, closeBrace, openBracket, closeBracket] = Buffer.from('"\\,{}[]');
const space = 0x20;

/**
 * Returns the parsed values; none for an empty body. Their number of elements is bounded before they are
 * parsed, because `JSON.parse` cannot be interrupted.
 */
export function parseBody(bytes: Uint8Array): unknown[] {
  const body = asBuffer(bytes);
  const texts: string[] = [];
  let start = 0;
  let depth = 0;
  let elements = 0;
  for (let at = 0; at < body.length; at++) {
    const byte = body[at] ?? 0;
    if (byte === quote) {
      at = endOfString(body, at);
    } else if (byte === openBrace || byte === openBracket || byte === comma) {
      if (++elements > decodeLimits.fieldsMax) throw etcdErrors.requestTooLarge;
      if (byte !== comma) depth++;
    } else if ((byte === closeBrace || byte === closeBracket) && --depth === 0) {
      texts.push(body.toString('utf8', start, at + 1));
      start = at + 1;
    } else if (byte <= space && at === start) {
      start++;
    }
  }
  if (start < body.length) texts.push(body.toString('utf8', start));
  return texts.map(parse);
}

/** The offset of the quote that ends the string which opens at `from`, or the length of the body. */
function endOfString(body: Buffer, from: number): number {
  let at = from + 1;
  while (at < body.length && body[at] !== quote) at += body[at] === backslash ? 2 : 1;
  return at;
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new EtcdError(grpcCodes.INVALID_ARGUMENT, `invalid JSON request: ${(error as Error).message}`);
  }
}
