// Holds a sorted in-memory copy of store records. A pinned view (pinned-view.ts), from which backups and
// snapshots are read, keeps its copy of the tables here. Each page of records is packed into one buffer
// outside V8's heap, because the tables may have a million small records. The table limits (`kvLimits`) bound
// the size of the copy.

import { assert } from '../base/assert.js';
import { writeByteString, type ByteString } from '../base/bytes.js';
import { truncatePage, totalRecordBytes, type StoreRange, type StoreRecord } from './store.js';

/** The size of the header that precedes each record: u32 key length, u32 value length. */
const headerBytes = 8;

export class RecordSpool {
  private readonly pages: { readonly lastKey: ByteString; readonly bytes: Buffer }[] = [];

  /** `records` must be in ascending key order, and must sort after all records appended earlier. */
  append(records: readonly StoreRecord[]): void {
    const last = records.at(-1);
    if (last === undefined) return;
    const bytes = Buffer.allocUnsafe(totalRecordBytes(records) + headerBytes * records.length);
    let at = 0;
    for (const { key, value } of records) {
      bytes.writeUInt32BE(key.length, at);
      bytes.writeUInt32BE(value.length, at + 4);
      at = writeByteString(bytes, at + headerBytes, key);
      bytes.set(value, at);
      at += value.length;
    }
    this.pages.push({ lastKey: last.key, bytes });
  }

  /**
   * Like `OrderedStore.fetchRange`, but only in ascending order. The returned values are views into the
   * spool.
   */
  range({ start, end, limit, reverse, bytesMax = Infinity }: StoreRange): readonly StoreRecord[] {
    assert(!reverse, 'records must be read from a spool in ascending order');
    const found: StoreRecord[] = [];
    let foundBytes = 0;
    for (const { lastKey, bytes } of this.pages) {
      if (lastKey < start) continue;
      const records = unpackPage(bytes).filter(({ key }) => key >= start && key < end);
      found.push(...records);
      foundBytes += totalRecordBytes(records);
      if (lastKey >= end || found.length >= limit || foundBytes >= bytesMax) break;
    }
    return truncatePage(found.slice(0, limit), bytesMax);
  }
}

function unpackPage(bytes: Buffer): StoreRecord[] {
  const records: StoreRecord[] = [];
  for (let at = 0; at < bytes.length;) {
    const valueAt = at + headerBytes + bytes.readUInt32BE(at);
    const end = valueAt + bytes.readUInt32BE(at + 4);
    records.push({
      key: bytes.toString('latin1', at + headerBytes, valueAt),
      value: bytes.subarray(valueAt, end),
    });
    at = end;
  }
  return records;
}
