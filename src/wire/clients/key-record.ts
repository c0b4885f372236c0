// The wire encoding of a key's record. It is hand-written because every successful read carries one.

import { fromByteString } from '../../base/bytes.js';
import type { ChangeRecord, KeyRecord } from '../../kv/commands.js';
import { kvLimits } from '../../kv/commands.js';
import { bytesAt, keyAt, uintAt } from '../checks.js';
import { boolean, count, key, defineRow, value, type RowCodec } from '../fields.js';
import type { MessageReader } from '../message-reader.js';
import type { MessageWriter } from '../message-writer.js';

export const keyRecordRow: RowCodec<KeyRecord> = defineRow('record', {
  key,
  value,
  createRevision: count,
  modRevision: count,
  version: count,
  leaseId: count,
});

export const fastKeyRecordRow: RowCodec<KeyRecord> = {
  fieldCount: keyRecordRow.fieldCount,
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
export const changeRecordRow: RowCodec<ChangeRecord> = defineRow('change', {
  key,
  value,
  createRevision: count,
  modRevision: count,
  version: count,
  leaseId: count,
  deleted: boolean,
  sub: count,
});

/** Writes the same bytes as `optional(nested(fastKeyRecordRow))`. */
export function writeRecord(into: MessageWriter, record: KeyRecord | undefined): void {
  if (record === undefined) {
    into.writeNil();
    return;
  }
  into.writeArrayHeader(fastKeyRecordRow.fieldCount);
  into.writeByteString(record.key);
  into.writeBinary(record.value);
  into.writeUint(record.createRevision);
  into.writeUint(record.modRevision);
  into.writeUint(record.version);
  into.writeUint(record.leaseId);
}

export function readRecord(from: MessageReader): KeyRecord | undefined {
  if (from.consumeNil()) return undefined;
  if (from.readArrayHeader() !== fastKeyRecordRow.fieldCount) from.requestFallback();
  return {
    key: from.readByteString(kvLimits.keyBytesMax, 1),
    value: from.readBinary(kvLimits.largeValueBytesMax),
    createRevision: from.readUint(),
    modRevision: from.readUint(),
    version: from.readUint(),
    leaseId: from.readUint(),
  };
}
