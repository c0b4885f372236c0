// The fast path for the messages that carry stored records, `KeyValue` and `Event`. It computes their size and
// writes them into one buffer, and gives the same bytes as `encodeMessage`. Their numbers must be 0 .. 2^53-1.

import { allocatePooled, writeByteString } from '../../../base/bytes.js';
import { bytesUnlessZero, lengthTag, nestedBytes, varintTag, writeField, writeUnlessZero } from './fields.js';
import type { MessageInit } from './schema.js';

type KeyValue = MessageInit<'KeyValue'>;
type Event = MessageInit<'Event'>;

const keyTag = lengthTag(1);
const createRevisionTag = varintTag(2);
const modRevisionTag = varintTag(3);
const versionTag = varintTag(4);
const valueTag = lengthTag(5);
const leaseTag = varintTag(6);
const eventTypeTag = varintTag(1);
const eventKeyValueTag = lengthTag(2);
const eventPreviousTag = lengthTag(3);
const eventsTag = lengthTag(11);

/** Encodes the field `events` of a `WatchResponse`. */
export function encodeEvents(events: readonly Event[]): Buffer {
  let length = 0;
  for (const event of events) length += nestedBytes(eventBytes(event));
  const target = allocatePooled(length);
  let at = 0;
  for (const event of events) {
    at = writeField(target, at, eventsTag, eventBytes(event));
    at = writeUnlessZero(target, at, eventTypeTag, eventTypeNumber(event));
    if (event.kv !== undefined) at = writeKeyValueField(target, at, eventKeyValueTag, event.kv);
    if (event.prev_kv !== undefined) at = writeKeyValueField(target, at, eventPreviousTag, event.prev_kv);
  }
  return target;
}

/** Whether the fast path can encode the numbers of the key-value. That holds for every stored record. */
export function hasEncodableNumbers({
  create_revision = 0,
  mod_revision = 0,
  version = 0,
  lease = 0,
}: KeyValue): boolean {
  const isInRange = (number: number): boolean => number >= 0 && number <= Number.MAX_SAFE_INTEGER;
  return isInRange(create_revision) && isInRange(mod_revision) && isInRange(version) && isInRange(lease);
}

/** Encodes a repeated field with a number below 16, between the encodings of the fields before and after it. */
export function encodeKeyValues(
  before: Uint8Array,
  fieldNumber: number,
  keyValues: readonly KeyValue[],
  after: Uint8Array,
): Buffer {
  const target = allocatePooled(before.length + keyValuesBytes(keyValues) + after.length);
  target.set(before);
  target.set(after, writeKeyValues(target, before.length, fieldNumber, keyValues));
  return target;
}

/** The size of a repeated field of key-values. */
export function keyValuesBytes(keyValues: readonly KeyValue[]): number {
  let bytes = 0;
  for (const keyValue of keyValues) bytes += nestedBytes(keyValueBytes(keyValue));
  return bytes;
}

export function writeKeyValues(
  target: Buffer,
  start: number,
  fieldNumber: number,
  keyValues: readonly KeyValue[],
): number {
  let at = start;
  for (const keyValue of keyValues) at = writeKeyValueField(target, at, lengthTag(fieldNumber), keyValue);
  return at;
}

function eventTypeNumber({ type = 0 }: Event): number {
  return typeof type === 'number' ? type : Number(type === 'DELETE');
}

function eventBytes(event: Event): number {
  const { kv, prev_kv } = event;
  return (
    bytesUnlessZero(eventTypeNumber(event)) +
    (kv === undefined ? 0 : nestedBytes(keyValueBytes(kv))) +
    (prev_kv === undefined ? 0 : nestedBytes(keyValueBytes(prev_kv)))
  );
}

function keyValueBytes({ key, create_revision, mod_revision, version, value, lease }: KeyValue): number {
  const keyBytes = key?.length ?? 0;
  const valueBytes = value?.length ?? 0;
  return (
    bytesUnlessZero(keyBytes) +
    keyBytes +
    bytesUnlessZero(create_revision) +
    bytesUnlessZero(mod_revision) +
    bytesUnlessZero(version) +
    bytesUnlessZero(valueBytes) +
    valueBytes +
    bytesUnlessZero(lease)
  );
}

/** Each of the functions that write returns the offset after its output. */
function writeKeyValueField(target: Buffer, start: number, tag: number, keyValue: KeyValue): number {
  const { key = '', create_revision, mod_revision, version, value, lease } = keyValue;
  let at = writeField(target, start, tag, keyValueBytes(keyValue));
  at = writeByteString(target, writeUnlessZero(target, at, keyTag, key.length), key);
  at = writeUnlessZero(target, at, createRevisionTag, create_revision);
  at = writeUnlessZero(target, at, modRevisionTag, mod_revision);
  at = writeUnlessZero(target, at, versionTag, version);
  if (value !== undefined && value.length > 0) {
    at = writeField(target, at, valueTag, value.length);
    target.set(value, at);
    at += value.length;
  }
  return writeUnlessZero(target, at, leaseTag, lease);
}
