// Reads the contents of a backup from a store view (a consistent state of the store at one log index): either
// all history with its revision timestamps, or only the current versions. It verifies every record's
// checksum, reads only on demand, and holds at most one page.

import { assert } from '../../base/assert.js';
import type { ByteString } from '../../base/bytes.js';
import type { Revision } from '../commands.js';
import { accessControlLevel, etcdApiLevel } from '../format-level.js';
import type { ViewTable } from '../pinned-view.js';
import { catchKvorumError } from '../records/failure.js';
import { recordKinds } from '../record-kinds.js';
import {
  accessPrefix,
  prefixRange,
  historyRangeAfter,
  revisionTimePrefix,
  versionKey,
  type AppliedRecord,
  type HistoryPosition,
  type GcProgress,
  type Version,
} from '../records/schema.js';
import { sizeKey, sizeRecord } from '../records/size-record.js';
import { readStoreViewMetadata } from '../snapshot/reader.js';
import { formatHashHex } from '../state-hash.js';
import type { StoreRecord, StoreView } from '../store.js';
import { revisionTimeRecord } from '../tables/revision-times.js';
import { CurrentVersionFilter } from '../snapshot/current-versions.js';
import { readSavedAccess, type SavedAccess } from './access.js';
import { leaseDeadlineRecords, readSavedLeases } from './lease-records.js';
import { readRevisionTimes, revisionTimePageRecords } from './revision-times.js';
import type { SavedState } from './state.js';
import { RevisionTimeline } from './timeline.js';
import type { SavedPart, SavedVersion } from './types.js';

/** A read takes several ticks of the event loop whatever its size. Decoding this much takes about two milliseconds. */
const pageRecordsMax = 1_024;
const pageBytesMax = 1_048_576;
/**
 * The page size when only current versions are wanted. Checking this many versions takes about two
 * milliseconds, as long as decoding a history page.
 */
const currentOnlyPageRecordsMax = 256;

/** The tables that a `BackupStateReader` needs in its view. */
export const backupTablePrefixes: readonly ViewTable[] = [accessPrefix, revisionTimePrefix, leaseDeadlineRecords];

type StateCallback = (error: Error | undefined, state: SavedState | undefined) => void;
type PartCallback = (error: Error | undefined, part: SavedPart | undefined) => void;

export class BackupStateReader {
  private readonly view: StoreView;
  private readonly currentOnly: boolean;
  private revision: number | undefined;
  /** Set once the revision is known, if only current versions are wanted. */
  private currentVersions: CurrentVersionFilter | undefined;
  /** The access items that have not been returned yet. */
  private accessPages: SavedAccess['pages'] = [];
  private phase: 'versions' | 'revisionTimes' | 'done' = 'versions';
  private position: HistoryPosition = { revision: 0, sub: 0 };
  private lastRevisionTimeKey: ByteString = '';

  /** `currentOnly` omits history. */
  constructor(view: StoreView, currentOnly: boolean) {
    this.view = view;
    this.currentOnly = currentOnly;
  }

  /**
   * Must be called first. Fails with `CORRUPT` if the applied record (the store's metadata, `M/applied`) is
   * missing or corrupt, or with a store error.
   */
  readState(done: StateCallback): void {
    readStoreViewMetadata(this.view, (error, found) => {
      if (found === undefined) return done(error, undefined);
      this.revision = found.applied.revision;
      if (this.currentOnly) this.currentVersions = new CurrentVersionFilter(this.view, this.revision);
      let state: SavedState | undefined;
      const failure = catchKvorumError(() => {
        state = toSavedState(
          found.applied,
          this.compactedRevisionToSave(found.applied, found.gcProgress),
          this.currentOnly,
        );
      });
      if (state === undefined) done(failure, undefined);
      else this.readLeases(state, done);
    });
  }

  /** Reads the next part, which may be empty. `undefined` marks the end. Fails like `readState`. */
  next(done: PartCallback): void {
    const { phase, revision, view } = this;
    assert(
      revision !== undefined && phase !== 'done',
      'the backup reader was used before its header was read, or after it finished',
    );
    const items = this.accessPages.shift();
    // The result of this read is unused. The read only makes the callback asynchronous.
    if (items !== undefined) {
      return view.fetchRange(prefixRange(accessPrefix, '', 1), (error) =>
        done(error, error ? undefined : { kind: 'access', items }),
      );
    }
    const range =
      phase === 'versions'
        ? { ...historyRangeAfter(this.position, revision, pageRecordsMax), bytesMax: pageBytesMax, isBulk: true }
        : prefixRange(revisionTimePrefix, this.lastRevisionTimeKey, revisionTimePageRecords);
    const limit = this.currentOnly ? currentOnlyPageRecordsMax : range.limit;
    view.fetchRange({ ...range, limit }, (error, records) => {
      if (error !== undefined) return done(error, undefined);
      if (phase === 'versions') return this.readVersions(records, done);
      let found: SavedPart | undefined;
      const failure = catchKvorumError(() => {
        found = this.decodeRevisionTimes(records);
      });
      done(failure, found);
    });
  }

  close(): void {
    this.view.close();
  }

  /**
   * The compacted revision to record in the backup. If revision 1 is empty (`beginRevisions`), it counts as
   * compacted. A restore renumbers the revisions, and at its new number the empty revision would otherwise
   * look like a corrupt gap in history.
   */
  private compactedRevisionToSave(applied: AppliedRecord, gcProgress: GcProgress): Revision {
    const compacted = Math.max(applied.compactedRevision, gcProgress.startedThroughRevision);
    if (compacted > 0 || applied.revision === 0 || applied.formatLevel < etcdApiLevel) return compacted;
    return this.view.getLatest(versionKey(1, 0)) === undefined ? 1 : 0;
  }

  private readLeases(known: SavedState, done: StateCallback): void {
    readSavedLeases(this.view, known.clusterTimeMs, (error, leases) => {
      if (error !== undefined) return done(error, undefined);
      const state = { ...known, ...leases };
      if (this.currentOnly) this.readSize(state, 0, done);
      else this.readHistoryStart(state, done);
    });
  }

  /** The timestamps come last in the file. With their start in the header, finding a moment needs only headers. */
  private readHistoryStart(state: SavedState, done: StateCallback): void {
    readRevisionTimes(this.view, (error, times) => {
      if (error !== undefined) return done(error, undefined);
      const historyBytes = state.supersededBytes - (times[0] ?? state).supersededBytes;
      this.readSize({ ...state, historyStartMs: new RevisionTimeline(state, times).startMs }, historyBytes, done);
    });
  }

  /** The estimate is only for display, so a size record that is missing or corrupt does not stop the backup. */
  private readSize(known: SavedState, historyBytes: number, done: StateCallback): void {
    this.view.fetchRange({ start: sizeKey, end: `${sizeKey}\x00`, limit: 1, reverse: false }, (error, [record]) => {
      if (error !== undefined) return done(error, undefined);
      let state = known;
      catchKvorumError(() => {
        if (record === undefined) return;
        state = {
          ...known,
          estimatedBytes: sizeRecord.decode(sizeKey, record.value).dataBytes + Math.max(0, historyBytes),
        };
      });
      this.readAccess(state, done);
    });
  }

  private readAccess(state: SavedState, done: StateCallback): void {
    if (state.formatLevel < accessControlLevel) return done(undefined, state);
    readSavedAccess(this.view, (error, { isEnabled, pages }) => {
      if (error !== undefined) return done(error, undefined);
      this.accessPages = pages;
      const accessItems = pages.flat().length;
      done(undefined, accessItems === 0 ? state : { ...state, accessItems, isAccessEnabled: isEnabled });
    });
  }

  private readVersions(records: readonly StoreRecord[], done: PartCallback): void {
    let versions: Version[] = [];
    const failure = catchKvorumError(() => {
      versions = records.map(({ key, value }) => recordKinds.version.decode(key, value));
    });
    if (failure !== undefined) return done(failure, undefined);
    const last = versions.at(-1);
    if (last === undefined) this.phase = this.currentOnly ? 'done' : 'revisionTimes';
    else this.position = { revision: last.modRevision, sub: last.sub };
    if (this.phase === 'done') return done(undefined, undefined);
    const deliver = (error: Error | undefined, kept: readonly Version[]): void =>
      done(error, error === undefined ? { kind: 'versions', versions: kept.map(toSavedVersion) } : undefined);
    if (this.currentVersions === undefined) deliver(undefined, versions);
    else this.currentVersions.select(versions, deliver);
  }

  private decodeRevisionTimes(records: readonly StoreRecord[]): SavedPart | undefined {
    const last = records.at(-1);
    if (last === undefined) {
      this.phase = 'done';
      return undefined;
    }
    this.lastRevisionTimeKey = last.key;
    return {
      kind: 'revisionTimes',
      revisionTimes: records.map(({ key, value }) => revisionTimeRecord.decode(key, value)),
    };
  }
}

function toSavedState(applied: AppliedRecord, compacted: Revision, currentOnly: boolean): SavedState {
  const { appliedIndex: index, term, revision, contentHashHigh, contentHashLow } = applied;
  const { formatLevel, clusterTimeMs, wallTimeMs, supersededBytes } = applied;
  return {
    index,
    term,
    revision,
    compactedRevision: currentOnly ? revision : compacted,
    formatLevel,
    clusterTimeMs,
    wallTimeMs,
    contentHash: formatHashHex(contentHashHigh, contentHashLow),
    supersededBytes,
    ...(applied.hasLargeValues === true ? { hasLargeValues: true } : {}),
  };
}

/** Copies field by field for speed, since this runs for every record in a backup. */
function toSavedVersion(found: Version): SavedVersion {
  const { modRevision: revision, sub, key, deleted, value, createRevision, version, leaseId } = found;
  return { revision, sub, key, deleted, value, createRevision, version, leaseId };
}
