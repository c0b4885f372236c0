// Compares the replicas' store records at the end of a simulated run. (During the run, committed.ts compares
// state hashes.)
//
// Replicas at the same applied index must be byte-identical in history, heads (the latest state of each key),
// tombstones, sessions and metadata, ignoring compacted records that await garbage collection. Each replica
// must also be self-consistent: its incremental content and table hashes match its records, each key's head
// is its newest version, and every record has a known kind.

import type { ByteString } from '../../../base/bytes.js';
import { findRecordKind } from '../../../kv/record-kinds.js';
import { clearCompactedLinks, placeholderHeadLinks } from '../../../kv/records/skip-list.js';
import {
  appliedKey,
  decodeApplied,
  encodeLive,
  encodeTombstone,
  liveKey,
  parseHistoryKey,
  tombstoneKey,
  type Version,
} from '../../../kv/records/schema.js';
import { ContentHash, formatHashHex, hashRecord } from '../../../kv/state-hash.js';
import type { StoreRecord } from '../../../kv/store.js';
import { hashTableRecord } from '../../../kv/tables/table.js';
import { decodeVersion, withHeadLinks } from '../../../kv/records/version-record.js';
import type { Violations } from '../violations.js';
import { retainedRecords } from './retained-records.js';

export interface Replica {
  readonly name: string;
  /** All records of its store, ascending; empty if it never stored anything. */
  readonly records: readonly StoreRecord[];
}

/**
 * Compares replicas at the same applied index, and checks each for self-consistency. An inconsistent store is
 * reported as a violation, not thrown.
 */
export function checkReplicas(replicas: readonly Replica[], violations: Violations): void {
  const firstAt = new Map<number, Replica>();
  for (const { name, records } of replicas) {
    const replica = { name, records: comparableRecords(records) };
    const problem = findReplicaProblem(replica);
    if (problem !== undefined) violations.add('replicaEquality', replica.name, problem);
    const index = readAppliedIndex(replica);
    const first = firstAt.get(index);
    if (first === undefined) {
      firstAt.set(index, replica);
      continue;
    }
    const position = firstDifferingKey(first.records, replica.records);
    if (position === undefined) continue;
    const message = `at index ${index} the store differs from that of ${first.name} in record ${JSON.stringify(position)}`;
    violations.add('replicaEquality', replica.name, message);
  }
}

/** The records to compare. Falls back to all records if decoding fails, which `findReplicaProblem` reports. */
function comparableRecords(records: readonly StoreRecord[]): readonly StoreRecord[] {
  try {
    return retainedRecords(records);
  } catch {
    return records;
  }
}

function readAppliedIndex({ records }: Replica): number {
  const record = records.find(({ key }) => key === appliedKey);
  try {
    return record === undefined ? 0 : decodeApplied(record.value).appliedIndex;
  } catch {
    // `findReplicaProblem` has already reported this.
    return -1;
  }
}

/** The key of the first record that the two do not share. */
function firstDifferingKey(a: readonly StoreRecord[], b: readonly StoreRecord[]): ByteString | undefined {
  for (let i = 0; i < Math.max(a.length, b.length); i++) {
    const [one, other] = [a[i], b[i]];
    if (one === undefined || other === undefined) return (one ?? other)?.key;
    if (one.key !== other.key || Buffer.compare(one.value, other.value) !== 0) return one.key;
  }
  return undefined;
}

function findReplicaProblem({ records }: Replica): string | undefined {
  try {
    return findInconsistency(records);
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

/** Describes the first inconsistency among the records. Throws for a malformed record. */
function findInconsistency(records: readonly StoreRecord[]): string | undefined {
  const newest = new Map<ByteString, Version>();
  const byKey = new Map<ByteString, Uint8Array>();
  const tables = new ContentHash();
  const record = records.find(({ key }) => key === appliedKey);
  const applied = record === undefined ? undefined : decodeApplied(record.value);
  const compacted = applied?.compactedRevision ?? 0;
  // `beginRevisions` leaves revision 1 empty.
  let lastRevision = applied?.revision === 1 ? 1 : compacted;
  let heads = 0;
  for (const { key, value } of records) {
    byKey.set(key, value);
    const kind = findRecordKind(key);
    if (kind === undefined) return `the record ${JSON.stringify(key)} has an unknown kind`;
    if (kind.snapshotRole === 'derived') heads++;
    if (kind.snapshotRole === 'table') tables.add(...hashTableRecord(key, value));
    const position = parseHistoryKey(key);
    if (position === undefined) continue;
    const version = decodeVersion(value, undefined, position.revision, position.sub);
    const before = newest.get(version.key);
    // The previous version may have been collected if both are compacted, or if it was a deletion.
    const isCreation = version.createRevision === version.modRevision;
    const mayMiss = position.revision <= compacted || (isCreation && version.previousRevision <= compacted);
    const isNext = version.previousRevision === (before?.modRevision ?? 0);
    if (!isNext && !(before === undefined && mayMiss)) {
      return `revision ${position.revision} of a key links to revision ${version.previousRevision}, which is not the key's previous version`;
    }
    const headLinks = before?.headLinks ?? placeholderHeadLinks(version.historyLength - 1);
    const head = withHeadLinks(version, headLinks);
    newest.set(version.key, { ...head, headLinks: clearCompactedLinks(head.headLinks, compacted) });
    lastRevision = Math.max(lastRevision, position.revision);
  }
  if (applied === undefined) return records.length === 0 ? undefined : 'the store has records but no applied index';
  if (applied.revision !== lastRevision) {
    return `the store is at revision ${applied.revision}, but its history ends at ${lastRevision}`;
  }
  const content = new ContentHash();
  for (const [key, version] of newest) {
    if (!isLatestVersion(key, version, byKey))
      return `the current record of key ${JSON.stringify(key)} is not its newest version`;
    if (version.deleted) continue;
    const { value, createRevision, modRevision, version: number, leaseId } = version;
    content.add(...hashRecord(key, value, createRevision, modRevision, number, leaseId));
  }
  if (heads !== newest.size) return `the store has ${heads} current records for ${newest.size} keys`;
  const found = formatHashHex(content.high, content.low);
  const expected = formatHashHex(applied.contentHashHigh, applied.contentHashLow);
  if (found !== expected) return `the store's content hash is ${expected}, but its records hash to ${found}`;
  const tablesFound = formatHashHex(tables.high, tables.low);
  const tablesExpected = formatHashHex(applied.tablesHashHigh, applied.tablesHashLow);
  if (tablesFound === tablesExpected) return undefined;
  return `the store's table hash is ${tablesExpected}, but its table records hash to ${tablesFound}`;
}

function isLatestVersion(key: ByteString, version: Version, byKey: ReadonlyMap<ByteString, Uint8Array>): boolean {
  const [live, tombstone] = [byKey.get(liveKey(key)), byKey.get(tombstoneKey(key))];
  const [head, other] = version.deleted ? [tombstone, live] : [live, tombstone];
  const expected = version.deleted ? encodeTombstone(version) : encodeLive(version);
  return other === undefined && head !== undefined && Buffer.compare(head, expected) === 0;
}
