// Computes the successor of a key or prefix. Keys have a maximum length, so the successor is not always the
// key plus a zero byte: for a key of maximum length it is the first key that does not have it as a prefix.

import { fromByteString, toUnpooledBytes, prefixEnd as endOfPrefix, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { checkRangeBound, checkKey } from '../arguments.js';
import { storeLimits } from '../engine/limits.js';
import type { BytesLike } from '../options.js';

export interface KeyRange {
  readonly start: ByteString;
  /** Exclusive. `undefined` means no upper bound. */
  readonly end: ByteString | undefined;
}

/** The smallest possible key after `key`, or `undefined` if there is none. */
export function nextKey(key: ByteString): ByteString | undefined {
  return key.length < storeLimits.keyBytesMax ? `${key}\0` : endOfPrefix(key);
}

/** The part of a range that follows `key` in reading order, or `undefined` if that part is empty. */
export function remainingRange({ start, end }: KeyRange, key: ByteString, reverse: boolean): KeyRange | undefined {
  const next = reverse ? undefined : nextKey(key);
  if (!reverse && next === undefined) return undefined;
  const rest = {
    start: next === undefined || next < start ? start : next,
    end: reverse && (end === undefined || key < end) ? key : end,
  };
  return rest.end !== undefined && rest.start >= rest.end ? undefined : rest;
}

/**
 * Returns the exclusive end of the range of keys that start with `prefix` (up to 4,096 bytes). Returns
 * `undefined` if `prefix` is empty or consists only of 0xFF bytes. That range has no upper bound, so omit its `end`.
 * Throws INVALID_ARGUMENT or TOO_LARGE.
 *
 * @example
 * ```ts
 * import { prefixEnd } from 'kvorum';
 *
 * const fromM = await kv.range({ start: 'users/m', end: prefixEnd('users/') }).all();
 * ```
 */
export function prefixEnd<Prefix extends BytesLike>(
  prefix: Prefix,
): Prefix extends string ? ('' extends Prefix ? Uint8Array | undefined : Uint8Array) : Uint8Array | undefined;
export function prefixEnd(prefix: BytesLike): Uint8Array | undefined {
  const end = endOfPrefix(checkRangeBound(prefix, 'prefix'));
  return end === undefined ? undefined : toUnpooledBytes(end);
}

/**
 * Returns the smallest possible key after `key` (1 to 4,096 bytes). Use it as `start` to exclude `key`, or as
 * `end` to include it. Throws INVALID_ARGUMENT or TOO_LARGE for an invalid key, and INVALID_ARGUMENT for the
 * largest possible key, 4,096 bytes of 0xFF.
 *
 * @example
 * ```ts
 * import { keyAfter } from 'kvorum';
 *
 * const inclusive = await kv.range({ start: 'a', end: keyAfter('c') }).all();
 * ```
 */
export function keyAfter(key: BytesLike): Uint8Array {
  const next = nextKey(checkKey(key));
  if (next !== undefined) return toUnpooledBytes(next);
  throw new KvorumError('INVALID_ARGUMENT', 'key is the largest possible key: no key comes after it');
}

/** The range as calls take it. It has no `end` if it reaches the end of the store. */
export function toRangeSelection({ start, end }: KeyRange): { start: Uint8Array; end?: Uint8Array } {
  const from = fromByteString(start);
  return end === undefined ? { start: from } : { start: from, end: fromByteString(end) };
}
