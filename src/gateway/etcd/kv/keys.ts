// Converts between etcd's keys, ranges and key-values and kvorum's.

import type { ByteString } from '../../../base/bytes.js';
import { kvLimits, type KeyRecord, type KeySpan } from '../../../kv/commands.js';
import type { MessageInit } from '../proto/schema.js';

export type KeyValue = MessageInit<'KeyValue'>;

/**
 * The keys that etcd's `key` and `range_end` select, or `undefined` if they cannot select any. No `rangeEnd`
 * means one key, and `\0` means "to the last key".
 */
export function spanOf(key: ByteString, rangeEnd: ByteString): KeySpan | undefined {
  const start = boundOf(key);
  const end = rangeEnd === '\0' ? undefined : boundOf(rangeEnd === '' ? `${key}\0` : rangeEnd);
  return end !== undefined && end <= start ? undefined : { start, end };
}

/** Shortens a bound that is longer than any key to one that divides all possible keys in the same way. */
function boundOf(bound: ByteString): ByteString {
  return bound.length <= kvLimits.keyBytesMax ? bound : `${bound.slice(0, kvLimits.keyBytesMax)}\0`;
}

export function isOneKey({ start, end }: KeySpan): boolean {
  return end?.length === start.length + 1 && end === `${start}\0`;
}

export function contains({ start, end }: KeySpan, key: ByteString): boolean {
  return key >= start && (end === undefined || key < end);
}

export function keyValueOf(record: KeyRecord, keysOnly = false): KeyValue {
  return {
    key: record.key,
    create_revision: record.createRevision,
    mod_revision: record.modRevision,
    version: record.version,
    value: keysOnly ? undefined : record.value,
    lease: record.leaseId,
  };
}
