// Normalizes a store's records so that replicas can be compared. Each replica garbage-collects compacted
// history at its own pace, so this computes what would remain after a complete collection.

import type { ByteString } from '../../../base/bytes.js';
import { clearCompactedLinks } from '../../../kv/records/skip-list.js';
import {
  appliedKey,
  decodeApplied,
  decodeLive,
  decodeTombstone,
  encodeLive,
  encodeTombstone,
  livePrefix,
  parseHistoryKey,
  tombstonePrefix,
} from '../../../kv/records/schema.js';
import { findRecordKind } from '../../../kv/record-kinds.js';
import { decodeVersion } from '../../../kv/records/version-record.js';
import type { StoreRecord } from '../../../kv/store.js';

/** Returns the records that survive garbage collection, ascending. Throws CORRUPT. */
export function retainedRecords(records: readonly StoreRecord[]): StoreRecord[] {
  const applied = records.find(({ key }) => key === appliedKey);
  const compacted = applied === undefined ? 0 : decodeApplied(applied.value).compactedRevision;
  if (compacted === 0) return records.filter((record) => !isNodeLocalRecord(record));
  const current = new Map<ByteString, ByteString>();
  for (const { key: storeKey, value } of records) {
    const position = parseHistoryKey(storeKey);
    if (position === undefined || position.revision > compacted) continue;
    const { key, deleted } = decodeVersion(value, undefined, position.revision, position.sub);
    if (deleted) current.delete(key);
    else current.set(key, storeKey);
  }
  const isCurrent = new Set(current.values());
  return records.flatMap((record): StoreRecord[] => {
    const { key, value } = record;
    if (isNodeLocalRecord(record)) return [];
    const position = parseHistoryKey(key);
    if (position !== undefined) return position.revision > compacted || isCurrent.has(key) ? [record] : [];
    if (key.startsWith(livePrefix)) {
      const head = decodeLive(value, key);
      const headLinks = clearCompactedLinks(head.headLinks, compacted);
      return [{ key, value: encodeLive({ ...head, headLinks }) }];
    }
    if (!key.startsWith(tombstonePrefix)) return [record];
    const head = decodeTombstone(value, key);
    const headLinks = clearCompactedLinks(head.headLinks, compacted);
    return head.modRevision <= compacted ? [] : [{ key, value: encodeTombstone({ ...head, headLinks }) }];
  });
}

function isNodeLocalRecord({ key }: StoreRecord): boolean {
  return findRecordKind(key)?.snapshotRole === 'local';
}
