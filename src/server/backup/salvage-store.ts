// Derives the current keys from the readable records of a corrupt store, for a salvaged backup. The store
// holds each key twice: as a head (the record of its latest state) in the main database, and as versions in
// the history database. The newer of the two decides, so a lost head loses no key, and when a version is
// lost, the head reveals which key is missing. An older value never stands in for a known newer one.

import { join } from 'node:path';
import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { readSavedAccess, type SavedAccess } from '../../kv/backup/access.js';
import { leaseDeadlineRecords, SavedLeaseCollector } from '../../kv/backup/lease-records.js';
import type { SavedState } from '../../kv/backup/state.js';
import type { SavedPart, SavedVersion } from '../../kv/backup/types.js';
import { encodeLeases, type EncodedLeases } from '../../kv/backup/ttl-leases.js';
import { kvLimits } from '../../kv/commands.js';
import { accessControlLevel, checkSupportedLevel, isLargeValue, currentFormatSupport } from '../../kv/format-level.js';
import { tablePrefixes } from '../../kv/pinned-view.js';
import { findRecordKind, recordKinds } from '../../kv/record-kinds.js';
import {
  accessPrefix,
  appliedKey,
  decodeApplied,
  liveKey,
  livePrefix,
  tombstoneKey,
  tombstonePrefix,
  versionKey,
  versionPrefix,
  withoutPrefix,
  type AppliedRecord,
  type Version,
} from '../../kv/records/schema.js';
import { ContentHash, formatHashHex, hashRecord } from '../../kv/state-hash.js';
import type { StoreRecord, StoreView } from '../../kv/store.js';
import { tableKinds } from '../../kv/tables/index.js';
import { hashTableRecord } from '../../kv/tables/table.js';
import type { SalvagedRecords } from '../../storage/leveldb/salvage.js';
import type { SalvageReport } from './salvage-report.js';

export interface SalvagedStore {
  /** Without the fields of access control. */
  readonly state: SavedState;
  /** The entry that the store had applied; 0 if that is unknown. */
  readonly appliedIndex: number;
  /** `undefined` if the users and roles cannot be proved complete. */
  readonly access: SavedAccess | undefined;
  readonly versions: AsyncIterable<SavedPart>;
}

/**
 * Key prefixes of the scratch records that this file writes: a key's newest known write, and the history
 * positions that go into the backup.
 */
const newestVersionPrefix = 'k/';
const selectedVersionPrefix = 's/';
const pageBytes = 262_144;

type NewestVersion = [revision: number, sub: number, isDeleted: boolean];

/** Throws `CORRUPT` if nothing is readable, and `FORMAT` for a store of newer software. */
export async function salvageStore(
  directory: string,
  records: SalvagedRecords,
  report: SalvageReport,
): Promise<SalvagedStore> {
  const ofMain = await records.addDatabase(directory);
  const ofHistory = await records.addDatabase(join(directory, 'history'));
  report.addCorruptFiles([...ofMain, ...ofHistory]);
  const appliedBytes = records.get(appliedKey);
  const applied = appliedBytes && tryReadUnlessCorrupt(() => decodeApplied(appliedBytes));
  if (applied !== undefined) checkSupportedLevel(applied.formatLevel, currentFormatSupport, 'the store has');
  const { revision, isValid } = await indexNewestVersions(records, applied?.revision ?? 0);
  if (applied === undefined && revision === 0) {
    throw new KvorumError('CORRUPT', `nothing can be salvaged: the store ${directory} has no readable record`);
  }
  const headsThrough = ofMain.length === 0 && isValid ? (applied?.revision ?? 0) : 0;
  const found = await selectVersions(records, report, headsThrough, ofHistory.length === 0 && isValid);
  const isExact =
    applied !== undefined && found.contentHash === formatHashHex(applied.contentHashHigh, applied.contentHashLow);
  report.addLoss(
    isExact
      ? `history; the current keys match the store's content hash at revision ${revision}`
      : "history, and keys: the saved keys do not match the store's content hash, and a key whose newest records are all unreadable is absent or outdated without being listed",
  );
  const state: SavedState = {
    index: Math.max(1, applied?.appliedIndex ?? 0),
    term: Math.max(1, applied?.term ?? 0),
    revision,
    compactedRevision: revision,
    formatLevel: applied?.formatLevel ?? currentFormatSupport.formatLevelMax,
    clusterTimeMs: applied?.clusterTimeMs ?? 0,
    wallTimeMs: applied?.wallTimeMs ?? 0,
    supersededBytes: applied?.supersededBytes ?? 0,
    ...found,
    ...(applied && (await salvageLeases(records, applied))),
  };
  const access = applied && (await readVerifiedAccess(records, applied));
  // The hash that proves the access table complete covers the leases too.
  if (access === undefined && state.formatLevel >= currentFormatSupport.commandLevels.etcdOption) {
    report.addLoss('possibly the deadlines of keys with a TTL: a restore drops a key whose deadline is lost');
  }
  return { state, appliedIndex: applied?.appliedIndex ?? 0, access, versions: readSelectedVersions(records) };
}

/** A restore drops and counts the keys of a lease whose record is unreadable. */
async function salvageLeases(records: SalvagedRecords, { clusterTimeMs }: AppliedRecord): Promise<EncodedLeases> {
  const collector = new SavedLeaseCollector(clusterTimeMs);
  for await (const record of records.scanPrefix(leaseDeadlineRecords.prefix)) {
    if (leaseDeadlineRecords.includes(record.key)) tryReadUnlessCorrupt(() => collector.add(record));
  }
  // Ended leases reappear if their deletions are unreadable, and could exceed the size of a header.
  const leases = collector.leases.filter(({ remainingMs }) => remainingMs > 0);
  return encodeLeases(leases.slice(0, kvLimits.leasesMax + kvLimits.reservedLeases));
}

/** Stores each key's newest write. Returns the highest revision, and whether every record could be decoded. */
async function indexNewestVersions(
  records: SalvagedRecords,
  appliedRevision: number,
): Promise<{ revision: number; isValid: boolean }> {
  const found = { revision: appliedRevision, isValid: true };
  const kinds = {
    [versionPrefix]: recordKinds.version,
    [livePrefix]: recordKinds.live,
    [tombstonePrefix]: recordKinds.tombstone,
  };
  for (const [prefix, kind] of Object.entries(kinds)) {
    for await (const record of records.scanPrefix(prefix)) {
      const head = tryReadUnlessCorrupt(() => kind.decode(record.key, record.value));
      found.isValid &&= head !== undefined;
      if (head === undefined) continue;
      const key = newestVersionPrefix + (prefix === versionPrefix ? (head as Version).key : withoutPrefix(record.key));
      const known = records.get(key);
      if (known !== undefined && decodeNewestVersion(known)[0] > head.modRevision) continue;
      found.revision = Math.max(found.revision, head.modRevision);
      await records.put(key, Buffer.from(JSON.stringify([head.modRevision, head.sub, head.deleted])));
    }
  }
  return found;
}

/**
 * Selects the version of each key that goes into the backup. Every live key that was written through the
 * revision `headsThrough` is known to have a head.
 */
async function selectVersions(
  records: SalvagedRecords,
  report: SalvageReport,
  headsThrough: number,
  isHistoryIntact: boolean,
): Promise<Pick<SavedState, 'contentHash' | 'hasLargeValues'>> {
  const content = new ContentHash();
  let hasLargeValues = false;
  for await (const record of records.scanPrefix(newestVersionPrefix)) {
    const key = withoutPrefix(record.key);
    const [revision, sub, isDeleted] = decodeNewestVersion(record.value);
    const hasHead = (records.get(liveKey(key)) ?? records.get(tombstoneKey(key))) !== undefined;
    // A key that lacks a head although none was lost has been deleted and compacted. The corruption has only
    // uncovered one of its old versions.
    if (isDeleted || (!hasHead && revision <= headsThrough)) continue;
    const found = versionAt(records, versionKey(revision, sub));
    if (found?.key !== key) {
      report.addKeyFinding('missing', key, `its value of revision ${revision} is unreadable`);
      continue;
    }
    if (!hasHead && !isHistoryIntact)
      report.addKeyFinding('uncertain', key, `it may have changed after revision ${revision}`);
    content.add(...hashRecord(key, found.value, found.createRevision, revision, found.version, found.leaseId));
    hasLargeValues ||= isLargeValue(found.value);
    await records.put(selectedVersionPrefix + versionKey(revision, sub), new Uint8Array(0));
  }
  return { contentHash: formatHashHex(content.high, content.low), ...(hasLargeValues ? { hasLargeValues } : {}) };
}

async function* readSelectedVersions(records: SalvagedRecords): AsyncGenerator<SavedPart, void> {
  let versions: SavedVersion[] = [];
  let bytes = 0;
  for await (const { key } of records.scanPrefix(selectedVersionPrefix)) {
    const found = versionAt(records, withoutPrefix(key));
    if (found === undefined) throw new KvorumError('DISK', 'the scratch copy of the store is unreadable');
    versions.push({ ...found, revision: found.modRevision });
    bytes += found.key.length + found.value.length;
    if (bytes < pageBytes) continue;
    yield { kind: 'versions', versions };
    [versions, bytes] = [[], 0];
  }
  if (versions.length > 0) yield { kind: 'versions', versions };
}

/**
 * Reads the access table if it can be proved complete. Only the hash over all tables reveals a missing or
 * outdated record, such as the one that says whether access control is on.
 */
async function readVerifiedAccess(records: SalvagedRecords, applied: AppliedRecord): Promise<SavedAccess | undefined> {
  if (applied.formatLevel < accessControlLevel) return { isEnabled: false, pages: [] };
  const hash = new ContentHash();
  const items: StoreRecord[] = [];
  for (const prefix of tablePrefixes(tableKinds)) {
    for await (const record of records.scanPrefix(prefix.slice(0, 2))) {
      const { key, value } = record;
      if (tryReadUnlessCorrupt(() => findRecordKind(key)?.decode(key, value)) === undefined) return undefined;
      hash.add(...hashTableRecord(key, value));
      if (prefix === accessPrefix) items.push(record);
    }
  }
  if (formatHashHex(hash.high, hash.low) !== formatHashHex(applied.tablesHashHigh, applied.tablesHashLow))
    return undefined;
  const view: Pick<StoreView, 'fetchRange'> = {
    fetchRange: ({ start }, done) =>
      done(
        undefined,
        items.filter(({ key }) => key >= start),
      ),
  };
  return new Promise((resolve) => readSavedAccess(view, (error, access) => resolve(error ? undefined : access)));
}

function versionAt(records: SalvagedRecords, storeKey: ByteString): Version | undefined {
  const record = records.get(storeKey);
  return record && tryReadUnlessCorrupt(() => recordKinds.version.decode(storeKey, record));
}

function decodeNewestVersion(bytes: Uint8Array): NewestVersion {
  return JSON.parse(Buffer.from(bytes).toString()) as NewestVersion;
}

/** Returns `undefined` if `read` throws `CORRUPT`. */
export function tryReadUnlessCorrupt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (KvorumError.is(error, 'CORRUPT')) return undefined;
    throw error;
  }
}
