// Combines the stored records that a transaction has read with its buffered writes.

import type { ByteString } from '../../base/bytes.js';
import type { KeyRecord, KeySpan, RangeStep } from '../../kv/commands.js';
import { Entry, toEntry } from '../entry.js';
import { valueAfterWrite, type BufferedWrite } from './write-buffer.js';

type Writes = ReadonlyMap<ByteString, BufferedWrite>;

export function writesIn({ start, end }: KeySpan, writes: Writes): Writes {
  return new Map([...writes].filter(([key]) => key >= start && (end === undefined || key < end)));
}

export function entryWithOwnWrite(
  key: ByteString,
  record: KeyRecord | undefined,
  write: BufferedWrite | undefined,
): Entry | undefined {
  if (write === undefined) return record === undefined ? undefined : new Entry(record);
  const value = valueAfterWrite(key, write, record?.value);
  return value === undefined ? undefined : uncommittedEntry(key, value, record);
}

/** `own` has the writes within the range. */
export function entriesWithOwnWrites(
  { limit, reverse, keysOnly }: Omit<RangeStep, 'kind'>,
  records: readonly KeyRecord[],
  own: Writes,
): Entry[] {
  const entries = records.filter(({ key }) => !own.has(key)).map((record) => toEntry(record, keysOnly));
  for (const [key, write] of own) {
    if (write.kind === 'delete') continue;
    const before = records.find((record) => record.key === key);
    const value = keysOnly ? undefined : valueAfterWrite(key, write, before?.value);
    entries.push(uncommittedEntry(key, value ?? new Uint8Array(), before, keysOnly));
  }
  if (own.size > 0) entries.sort((a, b) => (Buffer.compare(a.key, b.key) < 0 === reverse ? 1 : -1));
  return entries.slice(0, limit);
}

/** An entry that the transaction will write: it has no revision yet. */
function uncommittedEntry(key: ByteString, value: Uint8Array, before: KeyRecord | undefined, keysOnly = false): Entry {
  const { createRevision = 0, version = 0 } = before ?? {};
  return toEntry({ key, value, createRevision, modRevision: 0, version: version + 1, leaseId: 0 }, keysOnly);
}
