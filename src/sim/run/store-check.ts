// Compares the nodes' stores at the end of a run. The healed nodes (the core) must have equal histories, and
// the history of every other node must be a prefix of theirs.
//
// A value corrupted by an injected fault is compared as originally written, because it may be overwritten
// before any read detects the corruption. Records removed by compaction are added back, because clients have
// seen them.

import type { ByteString } from '../../base/bytes.js';
import { appliedKey, decodeApplied, parseHistoryKey } from '../../kv/records/schema.js';
import type { StoreRecord } from '../../kv/store.js';
import { checkReplicas } from '../checkers/raft/replica-equality.js';
import type { Violations } from '../checkers/violations.js';
import type { StoredVersion } from '../checkers/clients/timeline.js';
import type { Machine } from '../world/machine/machine.js';
import type { CorruptedRecord } from '../world/machine/corruption.js';
import type { RemovedRecord } from '../world/disk/stores.js';
import { readStoredVersions } from './store-history.js';

/** Returns the history that the core agrees on. */
export function checkStores(
  core: readonly Machine[],
  machines: readonly Machine[],
  violations: Violations,
): StoredVersion[] {
  const corrupted = machines.flatMap((machine) => machine.corruptedRecords);
  const written = (records: readonly StoreRecord[]): readonly StoreRecord[] =>
    corrupted.length === 0 ? records : records.map((record) => undoCorruption(record, corrupted));
  const recordsOf = (machine: Machine): readonly StoreRecord[] => written(machine.records());
  const replicas = core.map((machine) => ({ name: machine.name, records: recordsOf(machine) }));
  checkReplicas(replicas, violations);
  const removed = written(removedRecords(machines));
  const histories = replicas.map(({ records }) => readStoredVersions(withCompactedHistory(records, removed)));
  const [first = []] = histories;
  const all = JSON.stringify(first);
  for (const history of histories) {
    if (JSON.stringify(history) === all) continue;
    violations.add('stateMachineSafety', 'cluster', 'the histories in the stores differ');
  }
  for (const machine of machines) {
    if (core.includes(machine)) continue;
    // A node outside the core may lag, but must never diverge.
    const lagging = readStoredVersions(withCompactedHistory(recordsOf(machine), removed));
    if (JSON.stringify(lagging) === JSON.stringify(first.slice(0, lagging.length))) continue;
    violations.add(
      'stateMachineSafety',
      machine.name,
      "the node's history is not a prefix of the healthy majority's history",
    );
  }
  return first;
}

/**
 * The most recently removed record for each store key. All nodes remove the same record, unless history was
 * lost.
 */
function removedRecords(machines: readonly Machine[]): readonly StoreRecord[] {
  const removed = new Map<ByteString, RemovedRecord>();
  for (const machine of machines) {
    for (const record of machine.removedHistory()) {
      if ((removed.get(record.key)?.atUs ?? -1) < record.atUs) removed.set(record.key, record);
    }
  }
  return [...removed.values()];
}

/** Adds back the history records that compaction has removed. */
function withCompactedHistory(
  records: readonly StoreRecord[],
  removed: readonly StoreRecord[],
): readonly StoreRecord[] {
  const applied = records.find(({ key }) => key === appliedKey);
  const compacted = applied === undefined ? 0 : decodeApplied(applied.value).compactedRevision;
  if (compacted === 0) return records;
  const there = new Set(records.map(({ key }) => key));
  const missing = removed.filter(
    ({ key }) => !there.has(key) && (parseHistoryKey(key)?.revision ?? Infinity) <= compacted,
  );
  return [...records, ...missing].sort((a, b) => (a.key < b.key ? -1 : 1));
}

/** Undoes injected corruption of a record, which may have been corrupted more than once. */
function undoCorruption(record: StoreRecord, corrupted: readonly CorruptedRecord[]): StoreRecord {
  for (const { originalRecord, corruptedValue } of corrupted) {
    if (originalRecord.key === record.key && Buffer.compare(corruptedValue, record.value) === 0) {
      return undoCorruption(originalRecord, corrupted);
    }
  }
  return record;
}
