// Reads history: the versions of one key, or the changes of a span in revision order. Both read in slices
// from the memtables and the store, and stop at the compacted revision even if this replica still holds older
// records. A change is never returned twice, or from a partly applied entry.

import type { ByteString } from '../../base/bytes.js';
import type { KvorumError } from '../../base/errors.js';
import type { ChangeRecord, KeySpan, Revision } from '../commands.js';
import { isInSpan } from '../operations/transactions/walk.js';
import { catchKvorumError } from '../records/failure.js';
import { oldestLinkAfter, type SkipLink } from '../records/skip-list.js';
import { subRevisionMax, type HistoryPosition, type Version } from '../records/schema.js';
import { firstLinkToward, toKeyRecord } from '../records/version-record.js';
import { findRevisionError } from './reads.js';
import { readSlice } from './revisions.js';
import type { Throttle, ScanSource } from './scan.js';

export interface KeyHistoryQuery {
  readonly key: ByteString;
  /** Start with the key's version at this revision and go back. 0 means the current revision. */
  readonly revision: Revision;
  /** 1 or more. */
  readonly limit: number;
  /** The limit on key and value bytes. A single larger change is allowed. */
  readonly bytesMax: number;
}

export interface ChangesQuery extends KeySpan {
  /** Start with the first change after this position. */
  readonly after: HistoryPosition;
  /** The last revision to include. 0 means the current revision. */
  readonly revision: Revision;
  readonly limit: number;
  readonly bytesMax: number;
}

export interface ChangesPage {
  /** If `more` is false, the page is complete through this revision. */
  readonly revision: Revision;
  readonly changes: readonly ChangeRecord[];
  readonly more: boolean;
}

type ChangesPageCallback = (error: Error | undefined, page: ChangesPage) => void;

/**
 * The most versions of one key, and the most value bytes, that one slice reads. A single larger value is
 * allowed.
 */
const sliceVersionsMax = 16;
const sliceBytesMax = 65_536;

/** The changes of one key, the newest first. `done` is never called before this returns. */
export function readKeyHistory(
  source: ScanSource,
  query: KeyHistoryQuery,
  throttle: Throttle,
  done: ChangesPageCallback,
): void {
  const page = new ChangesPageBuilder(source, query);
  let last: Version | undefined;
  let nextBytes = 0;
  const { memtables } = source;
  // Read the compacted revision each time, because older versions may have been garbage-collected since the last
  // slice.
  const nextPosition = (): SkipLink =>
    last === undefined
      ? firstPosition(source, query.key, page.revision)
      : positionBefore(last, page.revision, source.compactedRevision());
  const lookUpNext = (): void => {
    const { revision, sub } = nextPosition();
    if (revision !== 0) memtables.readVersion(query.key, revision, sub);
  };
  // It may stop at any version that is slow to read, and then continues after `last`.
  const read = (): void => {
    let position = nextPosition();
    let bytes = 0;
    for (let steps = 0; position.revision !== 0; steps++) {
      bytes += position.valueBytes;
      nextBytes = position.valueBytes;
      if (steps === sliceVersionsMax || (steps > 0 && bytes > sliceBytesMax)) return;
      last = memtables.readVersion(query.key, position.revision, position.sub);
      if (last.modRevision <= page.revision && !page.add(last)) return;
      position = nextPosition();
    }
    page.dropCompactedVersions();
    page.end();
  };
  const proceed = (error: Error | undefined): void => {
    let next = proceed;
    const readUnlessSlow = (): void => {
      if (memtables.reader.withoutBlocking(read) === 'slow') next = prefetchAndProceed;
    };
    const failure = error ?? page.findRevisionError() ?? catchKvorumError(readUnlessSlow);
    if (failure !== undefined || page.hasEnded) page.finish(failure, done);
    else throttle(next, nextBytes);
  };
  const prefetchAndProceed = (error: Error | undefined): void => {
    if (error !== undefined) return proceed(error);
    const close = memtables.prefetch([lookUpNext], (failure) => {
      proceed(failure);
      close();
    });
  };
  throttle(proceed, 0);
}

const noVersion: SkipLink = { revision: 0, sub: 0, valueBytes: 0 };

/** The position at which to start looking for a key's latest change at or before `revision`. */
function firstPosition(source: ScanSource, key: ByteString, revision: Revision): SkipLink {
  const head = source.memtables.latestMeta(key);
  if (head === undefined || (head.deleted && head.modRevision <= source.compactedRevision())) return noVersion;
  return firstLinkToward(head, revision);
}

/**
 * The next position to read going back. History ends with the version live at the compacted revision, and
 * compacted tombstones count as absent.
 */
function positionBefore(version: Version, revision: Revision, compacted: Revision): SkipLink {
  if (version.modRevision <= compacted) return noVersion;
  const skip = version.modRevision > revision ? oldestLinkAfter(version.skipLinks, revision) : undefined;
  if (skip !== undefined) return skip;
  const isCreation = !version.deleted && version.createRevision === version.modRevision;
  if (isCreation && version.previousRevision <= compacted) return noVersion;
  const { previousRevision, previousSub, previousValueBytes } = version;
  return { revision: previousRevision, sub: previousSub, valueBytes: previousValueBytes };
}

/** The changes of a span, the oldest first. `done` is never called before this returns. */
export function readChanges(
  source: ScanSource,
  query: ChangesQuery,
  throttle: Throttle,
  done: ChangesPageCallback,
): void {
  const page = new ChangesPageBuilder(source, query);
  let position = query.after;
  const take = (version: Version): boolean => !isInSpan(version.key, query) || page.add(version);
  const proceed = (error: Error | undefined): void => {
    const { revision, sub } = query.after;
    // Tombstones of the compacted revision itself may be gone, so that revision cannot be read in part.
    const failure = error ?? page.findRevisionError(sub === subRevisionMax ? revision : revision - 1);
    if (failure !== undefined || page.hasEnded) return page.finish(failure, done);
    readSlice(source, position, page.revision, false, (rejection, { versions, endPosition }) => {
      if (rejection !== undefined) return page.finish(rejection, done);
      position = endPosition;
      if (versions.every(take) && isPastRevision(endPosition, page.revision)) page.end();
      throttle(proceed, query.bytesMax);
    });
  };
  throttle(proceed, 0);
}

/** Whether the position is at or past the end of `revision`. */
function isPastRevision({ revision: reached, sub }: HistoryPosition, revision: Revision): boolean {
  return reached > revision || (reached === revision && sub === subRevisionMax);
}

class ChangesPageBuilder {
  readonly revision: Revision;
  private readonly source: ScanSource;
  private readonly limit: number;
  private readonly bytesMax: number;
  private readonly changes: ChangeRecord[] = [];
  private bytes = 0;
  private more = false;
  private isAtEnd = false;

  constructor(source: ScanSource, query: Pick<KeyHistoryQuery, 'revision' | 'limit' | 'bytesMax'>) {
    this.source = source;
    this.revision = query.revision === 0 ? source.newestRevision() : query.revision;
    this.limit = query.limit;
    this.bytesMax = query.bytesMax;
  }

  /** Returns false if the version does not fit. The page is then complete, with `more` set. */
  add(version: Version): boolean {
    const bytes = version.key.length + version.valueBytes;
    const fits = this.changes.length < this.limit && this.bytes + bytes <= this.bytesMax;
    if (!fits && this.changes.length > 0) {
      this.more = true;
      return false;
    }
    this.bytes += bytes;
    this.changes.push({ ...toKeyRecord(version), sub: version.sub, deleted: version.deleted });
    return true;
  }

  /**
   * Cuts a key's history, which has the newest change first, where a read that started now would end. Earlier slices
   * may have read past a revision that was compacted since, and the rest of that older history is gone.
   */
  dropCompactedVersions(): void {
    const compacted = this.source.compactedRevision();
    const at = this.changes.findIndex(({ modRevision }) => modRevision <= compacted);
    if (at >= 0) this.changes.length = this.changes[at]?.deleted === true ? at : at + 1;
  }

  end(): void {
    this.isAtEnd = true;
  }

  get hasEnded(): boolean {
    return this.more || this.isAtEnd;
  }

  /** `from` is the oldest revision to be read. */
  findRevisionError(from: Revision = this.revision): KvorumError | undefined {
    const { source, revision } = this;
    const newest = source.newestRevision();
    return findRevisionError(revision, newest, 0) ?? findRevisionError(from, newest, source.compactedRevision());
  }

  /**
   * Completes through the store's callback, as range reads do, so that reads served from memory do not starve
   * others.
   */
  finish(failure: Error | undefined, done: ChangesPageCallback): void {
    const { revision, changes, more } = this;
    this.source.store.fetchMany([], (error) => done(failure ?? error, { revision, changes, more }));
  }
}
