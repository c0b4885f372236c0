// Sequential keys: a prefix followed by the revision and the position within it. They are unique and sort in
// write order.

import { prefixEnd, type ByteString } from '../../../base/bytes.js';
import { kvLimits, type KeySpan, type Revision } from '../../commands.js';

const subRevisionDigits = 4;
/** The number of writes in one revision that a sequential key can tell apart. */
export const sequentialWritesMax = 16 ** subRevisionDigits;
const revisionDigits = kvLimits.stampBytes - subRevisionDigits;

export function sequentialKey(prefix: ByteString, revision: Revision, sub: number): ByteString {
  const suffix = sub.toString(16).padStart(subRevisionDigits, '0');
  return prefix + revision.toString(16).padStart(revisionDigits, '0') + suffix;
}

/**
 * The span of all keys with a prefix. An explicit write anywhere in it could collide with a sequential key.
 */
export function prefixSpan(prefix: ByteString): KeySpan {
  return { start: prefix, end: prefixEnd(prefix) };
}
