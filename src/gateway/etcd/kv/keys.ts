// Converts between etcd's keys, ranges and key-values and kvorum's.

import type { ByteString } from '../../../base/bytes.js';
import { kvLimits, type KeyRecord, type KeySpan } from '../../../kv/commands.js';
import type { MessageInit } from '../proto/schema.js';

export type KeyValue = MessageInit<'KeyValue'>;

/**
 * The keys that etcd's `key` and `range_end` select, or `undefined` if they cannot select any. No `rangeEnd`
 * means one key, and `\0` means "to the last key".
 */
export function parseSpan(key: ByteString, rangeEnd: ByteString): KeySpan | undefined {
  const start = truncateBound(key);
  const end = rangeEnd === '\0' ? undefined : truncateBound(rangeEnd === '' ? `${key}\0` : rangeEnd);
  return end !== undefined && end <= start ? undefined : { start, end };
}

/** Shortens a bound that is longer than any key to one that divides all possible keys in the same way. */
function truncateBound(bound: ByteString): ByteString {
  return bound.length <= kvLimits.keyBytesMax ? bound : `${bound.slice(0, kvLimits.keyBytesMax)}\0`;
}

export function isOneKey({ start, end }: KeySpan): boolean {
  return end?.length === start.length + 1 && end === `${start}\0`;
}

export function toKeyValue(record: KeyRecord, keysOnly = false): KeyValue {
  return {
    key: record.key,
    create_revision: record.createRevision,
    mod_revision: record.modRevision,
    version: record.version,
    value: keysOnly ? undefined : record.value,
    lease: record.leaseId,
  };
}

/** The memory of a record's objects in a response. */
export const recordOverheadBytes = 128;

/** The memory that a record takes in a response, including its objects. */
export function recordMemoryBytes({ key, value }: KeyRecord): number {
  return key.length + value.length + recordOverheadBytes;
}

/** The exact size of `toKeyValue(record, keysOnly)` as a field of a protobuf message. */
export function encodedRecordBytes(record: KeyRecord, keysOnly: boolean): number {
  const { key, value, createRevision, modRevision, version, leaseId } = record;
  const valueBytes = keysOnly ? 0 : value.length;
  let bytes = key.length + valueBytes;
  for (const number of [key.length, valueBytes, createRevision, modRevision, version, leaseId]) {
    bytes += tagAndVarintBytes(number);
  }
  return bytes + tagAndVarintBytes(bytes);
}

/** A zero is not encoded. */
function tagAndVarintBytes(number: number): number {
  let bytes = number === 0 ? 0 : 1;
  for (let rest = number; rest >= 1; rest /= 128) bytes++;
  return bytes;
}
