// The wire encoding of a key's record. It is hand-written because every successful read carries one.

import { fromByteString } from '../../base/bytes.js';
import type { ChangeRecord, KeyRecord } from '../../kv/commands.js';
import { kvLimits } from '../../kv/commands.js';
import { bytesAt, keyAt, uintAt } from '../checks.js';
import { boolean, count, key, row, value, type Row } from '../fields.js';
import type { MessageReader } from '../message-reader.js';
import type { MessageWriter } from '../message-writer.js';

export const keyRecordRow: Row<KeyRecord> = row('record', {
  key,
  value,
  createRevision: count,
  modRevision: count,
  version: count,
  leaseId: count,
});

export const keyRecord: Row<KeyRecord> = {
  width: keyRecordRow.width,
  push: (into, record) => {
    const { createRevision, modRevision, version, leaseId } = record;
    into.push(fromByteString(record.key), record.value, createRevision, modRevision, version, leaseId);
  },
  read: (list, first) => ({
    key: keyAt(list, first, 'record, key'),
    value: bytesAt(list, first + 1, 'record, value', kvLimits.largeValueBytesMax),
    createRevision: uintAt(list, first + 2, 'record, createRevision'),
    modRevision: uintAt(list, first + 3, 'record, modRevision'),
    version: uintAt(list, first + 4, 'record, version'),
    leaseId: uintAt(list, first + 5, 'record, leaseId'),
  }),
};

/** A change in a history response. These are rare, so the generic codec is used. */
export const changeRecord: Row<ChangeRecord> = row('change', {
  key,
  value,
  createRevision: count,
  modRevision: count,
  version: count,
  leaseId: count,
  deleted: boolean,
  sub: count,
});

/** Writes the same bytes as `optional(nested(keyRecord))`. */
export function writeRecord(into: MessageWriter, record: KeyRecord | undefined): void {
  if (record === undefined) {
    into.writeNil();
    return;
  }
  into.writeArrayHeader(keyRecord.width);
  into.writeByteString(record.key);
  into.writeBinary(record.value);
  into.writeUint(record.createRevision);
  into.writeUint(record.modRevision);
  into.writeUint(record.version);
  into.writeUint(record.leaseId);
}

export function readRecord(from: MessageReader): KeyRecord | undefined {
  if (from.isNil()) return undefined;
  if (from.readArrayHeader() !== keyRecord.width) from.fallBack();
  return {
    key: from.readByteString(kvLimits.keyBytesMax, 1),
    value: from.readBinary(kvLimits.largeValueBytesMax),
    createRevision: from.readUint(),
    modRevision: from.readUint(),
    version: from.readUint(),
    leaseId: from.readUint(),
  };
}
