// Parses the request headers that change what a request does. One that cannot be parsed, or that a write does
// not support, is an error: ignoring it would turn a conditional write into an unconditional one.

import type { ApiRequest } from '../../base/http.js';
import { formatKey } from '../../client/internal.js';
import { kvLimits, type Condition, type Guard, type Revision } from '../../kv/commands.js';
import { invalidArgumentError } from './problem.js';
import { decodeUtf8 } from './reply.js';
import { percentDecode } from './target.js';

type Headers = ApiRequest['headers'];

/** The headers that routes can declare, with their descriptions for OpenAPI. */
export const headerDescriptions = {
  'If-Match': 'An ETag. The request fails with 412 unless the key has this modRevision.',
  'If-None-Match': 'On PUT: *, to write only if the key does not exist. On GET: an ETag, for 304.',
  'Kvorum-Guard': 'A fencing token, a space and the percent-encoded lock key. 409 unless the lock is held.',
  'Idempotency-Key': '1 to 255 ASCII characters. Requests with the same key are applied once, for an hour.',
  'Last-Event-ID': 'Resumes after this revision. Overrides after and current.',
  traceparent: 'With trace: the W3C trace context. An invalid one is ignored.',
  tracestate: 'With trace: the W3C vendor data. It is ignored if it is invalid or has more than 512 characters.',
} as const;

export type HeaderName = keyof typeof headerDescriptions;

/** The headers that restrict a write, including standard ones that no route supports. */
const conditionalWriteHeaders = [
  'If-Match',
  'If-None-Match',
  'If-Unmodified-Since',
  'Content-Range',
  'Kvorum-Guard',
  'Idempotency-Key',
];

/** The lower-case names of the headers that a write with these declared headers must reject. */
export function unsupportedHeaders(declared: readonly string[]): string[] {
  return conditionalWriteHeaders.filter((name) => !declared.includes(name)).map((name) => name.toLowerCase());
}

export function readHeader(headers: Headers, name: string): string | undefined {
  const value = headers[name];
  return typeof value === 'object' ? value.join(', ') : value;
}

export function entityTag(revision: Revision): string {
  return `"${revision}"`;
}

/** A weak tag is accepted, because proxies that compress a response make its tag weak. */
const tagPattern = /^[ \t]*(?:W\/)?"(0|[1-9]\d{0,15})"[ \t]*$/;

function parseEntityTag(name: string, tag: string): Revision {
  const revision = Number(tagPattern.exec(tag)?.[1]);
  if (Number.isSafeInteger(revision)) return revision;
  throw invalidArgumentError(
    `${name} must be an ETag, a revision in double quotes such as "42", not: ${formatKey(tag)}`,
  );
}

/** The condition of a put or delete. */
export function parseCondition(headers: Headers): Condition | undefined {
  const match = readHeader(headers, 'if-match');
  const noneMatch = readHeader(headers, 'if-none-match');
  if (noneMatch === undefined) {
    return match === undefined ? undefined : { kind: 'modRevision', revision: parseEntityTag('If-Match', match) };
  }
  if (match !== undefined)
    throw invalidArgumentError('If-Match and If-None-Match exclude each other; give one of them');
  if (noneMatch === '*') return { kind: 'modRevision', revision: 0 };
  throw invalidArgumentError(`If-None-Match on a write must be *, not: ${formatKey(noneMatch)}`);
}

/** The tags in a condition of a read, which may be a list. */
export function parseEntityTags(name: string, value: string | undefined): '*' | Revision[] | undefined {
  if (value === undefined || value === '*') return value;
  return value.split(',').map((tag) => parseEntityTag(name, tag));
}

export function parseGuard(headers: Headers): Guard | undefined {
  const value = readHeader(headers, 'kvorum-guard');
  if (value === undefined) return undefined;
  const [, token, encodedKey = ''] = /^([1-9]\d{0,15}) ([^ ]+)$/.exec(value) ?? [];
  const [createRevision, key] = [Number(token), percentDecode(encodedKey)];
  if (Number.isSafeInteger(createRevision) && key.length <= kvLimits.keyBytesMax && decodeUtf8(key) !== undefined)
    return { key, createRevision };
  throw invalidArgumentError(
    `Kvorum-Guard must be a lock's token, a space and its percent-encoded key, such as "42 jobs/1f", not "${formatKey(value)}"`,
  );
}

export function parseIdempotencyKey(headers: Headers): string | undefined {
  const value = readHeader(headers, 'idempotency-key');
  if (value === undefined) return undefined;
  // The IETF draft quotes the key, and most clients do not.
  const key = /^"(.*)"$/.exec(value)?.[1] ?? value;
  if (/^[ -~]{1,255}$/.test(key)) return key;
  throw invalidArgumentError(`Idempotency-Key must be 1 to 255 printable ASCII characters, not "${formatKey(value)}"`);
}

/** An empty header means that the caller has seen no id yet. */
export function parseLastEventId(headers: Headers): Revision | undefined {
  const value = readHeader(headers, 'last-event-id');
  if (value === undefined || value === '') return undefined;
  if (/^\d{1,16}$/.test(value) && Number.isSafeInteger(Number(value))) return Number(value);
  throw invalidArgumentError(
    `Last-Event-ID must be the id of an event, which is a revision, not "${formatKey(value)}"`,
  );
}
