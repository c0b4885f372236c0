// Parses the path and the query of a request. Both are percent-decoded once, to bytes, and never normalised, so
// two different keys never share a URL (hashicorp/consul#13236).

import type { ByteString } from '../../base/bytes.js';
import { formatKey } from '../../client/internal.js';
import { invalidArgumentError } from './problem.js';

const percentEscapePattern = /%(?:[0-9a-f]{2})?/gi;
/** URL parsers also treat an encoded dot as a dot. */
const unsafeSegmentPattern = /\/(?:\.|%2e){0,2}(?:\/|$)/i;

export function percentDecode(text: string): ByteString {
  if (!text.includes('%')) return text;
  return text.replace(percentEscapePattern, (escape, at: number) => {
    if (escape.length === 3) return String.fromCharCode(Number.parseInt(escape.slice(1), 16));
    const found = formatKey(text.slice(at, at + 3));
    throw invalidArgumentError(`"${found}" is not a valid percent-encoding; write a percent sign as %25`);
  });
}

/** Rejects a path that clients and proxies may rewrite, because it could arrive as another key. */
export function checkPath(path: string): void {
  if (!unsafeSegmentPattern.test(path)) return;
  throw invalidArgumentError('the path has an empty, "." or ".." segment; pass such a key as ?key= instead');
}

/** Calls `take` with each name and value, in order. A name without `=` has an empty value. */
export function forEachParameter(query: string, take: (name: ByteString, value: ByteString) => void): void {
  if (query === '') return;
  for (const pair of query.replaceAll('+', ' ').split('&')) {
    const at = pair.indexOf('=');
    if (at !== -1) take(percentDecode(pair.slice(0, at)), percentDecode(pair.slice(at + 1)));
    else if (pair !== '') take(percentDecode(pair), '');
  }
}
