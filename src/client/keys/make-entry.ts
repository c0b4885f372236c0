// Creates entries for fakes of the client in application tests.

import { checkKey, checkValue } from '../arguments.js';
import { Entry } from '../entry.js';
import type { BytesLike } from '../options.js';

/**
 * Creates an entry like those from `get`, for faking `Keys` in a test. `createRevision` and `version` default
 * to 1, `modRevision` to `createRevision`, and `leaseId` to 0. Throws INVALID_ARGUMENT or TOO_LARGE for an
 * invalid key or value.
 *
 * @example
 * ```ts
 * import { makeEntry, type Keys } from 'kvorum';
 *
 * const fake: Pick<Keys, 'get'> = { get: async (key) => makeEntry(key, 'on') };
 * ```
 */
export function makeEntry(
  key: BytesLike,
  value: BytesLike,
  metadata: Partial<Pick<Entry, 'createRevision' | 'modRevision' | 'version' | 'leaseId'>> = {},
): Entry {
  const { createRevision = 1, modRevision = createRevision, version = 1, leaseId = 0 } = metadata;
  const bytes = { key: checkKey(key), value: checkValue(value) };
  return new Entry({ ...bytes, createRevision, modRevision, version, leaseId });
}
