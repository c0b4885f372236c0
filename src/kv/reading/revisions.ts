// Reads history in order as whole revisions, for consumers of changes such as watches. It reads in slices,
// older revisions from the store and newer ones from the memtables. It never returns a partial revision as
// complete, or one from which compaction may have removed records.

import type { KeyRecord, Revision } from '../commands.js';
import { failureOf } from '../records/failure.js';
import { historyPage, placeOf, subMax, type HistoryPlace, type Version } from '../records/schema.js';
import { decodeVersion, toRecord } from '../records/version-record.js';
import type { Layers } from '../layers.js';
import { unreadable } from './reads.js';
import type { ScanSource } from './scan.js';

/** All versions after some position, through revision `through`. */
export interface Revisions {
  readonly versions: readonly Version[];
  readonly through: Revision;
}

export interface HistoryPiece {
  readonly versions: readonly Version[];
  /** The slice is complete up to this position. */
  readonly reached: HistoryPlace;
}

/** The number of in-memory versions read per slice. */
const pieceRecords = 512;

/**
 * Reads the next slice of versions after `place`, through revision `through`. `done` is never called before
 * this returns.
 */
export function readPiece(
  { layers, store }: ScanSource,
  place: HistoryPlace,
  through: Revision,
  done: (error: Error | undefined, piece: HistoryPiece) => void,
): void {
  // The memtables start at a revision boundary, and all earlier revisions are durable in the store.
  const inStore = Math.min(through, (layers.historyFrom ?? Infinity) - 1);
  if (place.revision > inStore || (place.revision === inStore && place.sub === subMax)) {
    const versions = layers.versionsBehind(place, through, pieceRecords);
    const reached = versions.length < pieceRecords ? endOf(through) : lastOf(versions, place);
    store.fetchMany([], (error) => done(error, { versions, reached }));
    return;
  }
  store.fetchRange(historyPage(place, inStore), (error, records) => {
    let versions: Version[] = [];
    const damage = failureOf(() => {
      versions = records.map(({ key, value }) => {
        const { revision, sub } = placeOf(key) ?? place;
        return decodeVersion(value, undefined, revision, sub);
      });
    });
    const reached = records.length === 0 ? endOf(inStore) : lastOf(versions, place);
    done(error ?? damage, { versions, reached });
  });
}

/**
 * Reads one or more revisions after `place`, which may lie inside the first of them. `done` is never called
 * before this returns. It gets COMPACTED if history after `place` is gone.
 */
export function readRevisions(
  source: ScanSource,
  place: HistoryPlace,
  through: Revision,
  done: (error: Error | undefined, found: Revisions) => void,
): void {
  const found: Version[] = [];
  const read = (from: HistoryPlace): void => {
    readPiece(source, from, through, (error, { versions, reached }) => {
      const failure = error ?? compactedSince(source, place);
      if (failure !== undefined) return done(failure, { versions: [], through: place.revision });
      for (const version of versions) found.push(version);
      const whole = wholeRevisions(found, reached);
      if (whole === undefined) read(reached);
      else done(undefined, whole);
    });
  };
  read(place);
}

/** The next revisions after `after`, up to about one slice, or `undefined` if they are not in memory. */
export function revisionsInMemory(layers: Layers, after: Revision, through: Revision): Revisions | undefined {
  if (after < through && after + 1 < (layers.historyFrom ?? Infinity)) return undefined;
  for (let limit = pieceRecords; ; limit *= 2) {
    const versions = layers.versionsBehind(endOf(after), through, limit);
    const reached = versions.length < limit ? endOf(through) : lastOf(versions, endOf(after));
    const whole = wholeRevisions(versions, reached);
    if (whole !== undefined) return whole;
  }
}

/** The key's record before this version. The version itself must not be compacted. */
export function previousOf(layers: Layers, version: Version): KeyRecord | undefined {
  const { key, deleted, createRevision, modRevision, previousRevision, previousSub } = version;
  // A creation is preceded by nothing, or by a tombstone that may be gone.
  if (!deleted && createRevision === modRevision) return undefined;
  return toRecord(layers.version(key, previousRevision, previousSub));
}

/** Drops the last revision if it may be incomplete. Returns `undefined` if no complete revision remains. */
function wholeRevisions(versions: readonly Version[], reached: HistoryPlace): Revisions | undefined {
  if (reached.sub === subMax) return { versions, through: reached.revision };
  const first = versions.findIndex(({ modRevision }) => modRevision === reached.revision);
  return first <= 0 ? undefined : { versions: versions.slice(0, first), through: reached.revision - 1 };
}

/** Tombstones of the compacted revision itself may be gone, so that revision cannot be read in part. */
function compactedSince(source: ScanSource, { revision, sub }: HistoryPlace): Error | undefined {
  const from = sub === subMax ? revision : revision - 1;
  return unreadable(from, source.newestRevision(), source.compactedRevision());
}

function endOf(revision: Revision): HistoryPlace {
  return { revision, sub: subMax };
}

function lastOf(versions: readonly Version[], otherwise: HistoryPlace): HistoryPlace {
  const last = versions.at(-1);
  return last === undefined ? otherwise : { revision: last.modRevision, sub: last.sub };
}
