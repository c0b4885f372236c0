// Reads history in order as whole revisions, for consumers of changes such as watches. It reads in slices,
// older revisions from the store and newer ones from the memtables. It never returns a partial revision as
// complete, or one from which compaction may have removed records.

import type { KeyRecord, Revision } from '../commands.js';
import { subRevisionMax, type HistoryPosition, type Version } from '../records/schema.js';
import { toKeyRecord } from '../records/version-record.js';
import type { Memtables } from '../memtables.js';
import { prefetchedValueBytesMax, type Lookup } from '../point-reader.js';
import { readHistoryPage } from './history-page.js';
import { findRevisionError } from './reads.js';
import type { ScanSource } from './scan.js';

/** All versions after some position, through revision `through`. */
export interface RevisionBatch {
  readonly versions: readonly Version[];
  readonly throughRevision: Revision;
}

export interface HistorySlice {
  readonly versions: readonly Version[];
  /** The slice is complete up to this position. */
  readonly endPosition: HistoryPosition;
}

/** The number of in-memory versions read per slice. */
const sliceRecordsMax = 512;

/**
 * Reads the next slice of versions after `position`, through revision `through`. `done` is never called before
 * this returns. `readHistoryPage` explains `isBulk`.
 */
export function readSlice(
  { memtables, store }: ScanSource,
  position: HistoryPosition,
  through: Revision,
  isBulk: boolean,
  done: (error: Error | undefined, piece: HistorySlice) => void,
): void {
  // The memtables start at a revision boundary, and all earlier revisions are durable in the store.
  const inStore = Math.min(through, (memtables.oldestRevisionInMemory ?? Infinity) - 1);
  if (position.revision > inStore || (position.revision === inStore && position.sub === subRevisionMax)) {
    const versions = memtables.versionsAfterPosition(position, through, sliceRecordsMax);
    const endPosition =
      versions.length < sliceRecordsMax ? endOfRevisionPosition(through) : lastPosition(versions, position);
    store.fetchMany([], (error) => done(error, { versions, endPosition }));
    return;
  }
  const onPage = (error: Error | undefined, versions: readonly Version[]): void => {
    const endPosition = versions.length === 0 ? endOfRevisionPosition(inStore) : lastPosition(versions, position);
    done(error, { versions, endPosition });
  };
  readHistoryPage(store, position, inStore, onPage, isBulk);
}

/**
 * Reads one or more revisions after `position`, which may lie inside the first of them. `done` is never called
 * before this returns. It gets COMPACTED if history after `position` is gone.
 */
export function readRevisions(
  source: ScanSource,
  position: HistoryPosition,
  through: Revision,
  done: (error: Error | undefined, found: RevisionBatch) => void,
): void {
  const found: Version[] = [];
  const nothing: RevisionBatch = { versions: [], throughRevision: position.revision };
  const read = (from: HistoryPosition): void => {
    readSlice(source, from, through, true, (error, { versions, endPosition }) => {
      const failure = error ?? findCompactedError(source, position);
      if (failure !== undefined) return done(failure, nothing);
      for (const version of versions) found.push(version);
      const complete = dropIncompleteRevision(found, endPosition);
      if (complete === undefined) return read(endPosition);
      const lookups = previousValueLookups(source.memtables, complete.versions);
      if (lookups.length === 0) return done(undefined, complete);
      const close = source.memtables.prefetch(lookups, (prefetchError) => {
        // A compaction during the prefetch may have removed the previous values.
        const rejection = prefetchError ?? findCompactedError(source, position);
        done(rejection, rejection === undefined ? complete : nothing);
        close();
      });
    });
  };
  read(position);
}

/** The next revisions after `after`, up to about one slice, or `undefined` if they are not in memory. */
export function revisionsInMemory(memtables: Memtables, after: Revision, through: Revision): RevisionBatch | undefined {
  if (after < through && after + 1 < (memtables.oldestRevisionInMemory ?? Infinity)) return undefined;
  for (let limit = sliceRecordsMax; ; limit *= 2) {
    const versions = memtables.versionsAfterPosition(endOfRevisionPosition(after), through, limit);
    const reached =
      versions.length < limit ? endOfRevisionPosition(through) : lastPosition(versions, endOfRevisionPosition(after));
    const complete = dropIncompleteRevision(versions, reached);
    if (complete !== undefined) return complete;
  }
}

/** The key's record before this version. The version itself must not be compacted. */
export function previousRecord(memtables: Memtables, version: Version): KeyRecord | undefined {
  if (isCreation(version)) return undefined;
  const { key, previousRevision, previousSub } = version;
  if (memtables.reader.areVersionReadsSlow) memtables.reader.previousValueDemand.recordRequest(key);
  return toKeyRecord(memtables.readVersion(key, previousRevision, previousSub));
}

/** A creation is preceded by nothing, or by a tombstone that may be gone. */
function isCreation({ deleted, createRevision, modRevision }: Version): boolean {
  return !deleted && createRevision === modRevision;
}

/** The lookups that `previousRecord` is expected to make for these versions, if the store is slow. */
function previousValueLookups(memtables: Memtables, versions: readonly Version[]): Lookup[] {
  if (!memtables.reader.areVersionReadsSlow) return [];
  const lookups: Lookup[] = [];
  let bytes = 0;
  for (const version of versions) {
    const { key, previousRevision, previousSub, previousValueBytes } = version;
    if (isCreation(version) || !memtables.reader.previousValueDemand.takeCredit(key)) continue;
    bytes += previousValueBytes;
    if (bytes > prefetchedValueBytesMax) break;
    lookups.push(() => memtables.readVersion(key, previousRevision, previousSub));
  }
  return lookups;
}

/** Drops the last revision if it may be incomplete. Returns `undefined` if no complete revision remains. */
function dropIncompleteRevision(versions: readonly Version[], reached: HistoryPosition): RevisionBatch | undefined {
  if (reached.sub === subRevisionMax) return { versions, throughRevision: reached.revision };
  const first = versions.findIndex(({ modRevision }) => modRevision === reached.revision);
  return first <= 0 ? undefined : { versions: versions.slice(0, first), throughRevision: reached.revision - 1 };
}

/**
 * Returns `COMPACTED` if history after the position may be incomplete. The pruned revision is the last one
 * whose changes may have been garbage-collected. Its own tombstones may be gone, so a read cannot start
 * inside it.
 */
function findCompactedError(source: ScanSource, { revision, sub }: HistoryPosition): Error | undefined {
  const from = sub === subRevisionMax ? revision : revision - 1;
  return findRevisionError(from, source.newestRevision(), source.prunedRevision());
}

function endOfRevisionPosition(revision: Revision): HistoryPosition {
  return { revision, sub: subRevisionMax };
}

function lastPosition(versions: readonly Version[], otherwise: HistoryPosition): HistoryPosition {
  const last = versions.at(-1);
  return last === undefined ? otherwise : { revision: last.modRevision, sub: last.sub };
}
