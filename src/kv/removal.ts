// Removes from the store what compaction has made superfluous: each version that another one superseded at or
// before the compacted revision, and each deletion there. Goes through history once, in order, by what each
// group noted of itself, and reads history where nothing was noted. Each node's own work, in its own time, of
// which nothing can be seen. Must never touch what is current at the compacted revision, nor anything above
// that of the durable state.

import { assert } from '../base/assert.js';
import type { ByteString } from '../base/bytes.js';
import type { Done } from '../base/env.js';
import type { Revision } from './commands.js';
import { failureOf } from './records/failure.js';
import {
  decodeTombstone,
  encodeRemoval,
  historyPage,
  nothingRemoved,
  placeOf,
  removalKey,
  subMax,
  supersededEnd,
  tombstoneKey,
  versionKey,
  type HistoryPlace,
  type RemovalRecord,
} from './records/schema.js';
import { decodeSuperseded, supersededKey, type Superseding } from './records/superseded.js';
import { decodeVersion, keyOfVersion } from './records/version-record.js';
import type { OrderedStore, StoreOperation, StoreRecord } from './store.js';

/** Removed at a time, or those of one larger revision. */
const sliceRecords = 8_192;

/** What is removed at once: all that came through a revision. */
interface Slice {
  through: Revision;
  readonly superseded: HistoryPlace[];
  readonly deletions: HistoryPlace[];
  /** Notes that are of no use any more. */
  readonly notes: ByteString[];
}

export class Removal {
  private readonly store: OrderedStore;
  private readonly compactedRevision: () => Revision;
  /** As the store says. */
  private stored: RemovalRecord = nothingRemoved;
  /** All through here is gone, whether the store says so or not yet. */
  private gone: Revision = 0;
  /** Ready to be removed. */
  private slice: Slice | undefined;
  private gathering = false;

  /** `compactedRevision`: that of the state that is durable in the store. */
  constructor(store: OrderedStore, compactedRevision: () => Revision) {
    this.store = store;
    this.compactedRevision = compactedRevision;
  }

  /** What the store says of earlier removals. The last one may have been cut short, and is done again. */
  begin(stored: RemovalRecord): void {
    this.stored = stored;
    this.gone = stored.done;
  }

  /** Records of history through this revision may be missing in the store. */
  get begun(): Revision {
    return this.stored.begun;
  }

  /** There is something to look for, and nobody does. */
  get isDue(): boolean {
    if (this.gathering || this.slice !== undefined) return false;
    return this.gone < this.compactedRevision() || this.stored.done !== this.stored.begun;
  }

  /** Finds out what to remove next. `done` gets CORRUPT or an error of the store. */
  gather(done: Done): void {
    assert(this.isDue, 'nothing is to be removed from the store');
    this.gathering = true;
    const slice: Slice = { through: this.gone, superseded: [], deletions: [], notes: [] };
    this.readNotes(slice, this.compactedRevision(), (error) => {
      this.gathering = false;
      if (error === undefined) this.slice = slice;
      done(error);
    });
  }

  /**
   * The batch that removes what was gathered. To be written as it is, with no other one between this call and
   * its end.
   */
  take(): Iterable<StoreOperation> {
    const { slice, gone } = this;
    assert(slice !== undefined, 'nothing was gathered to be removed');
    const isEmpty = slice.superseded.length === 0 && slice.deletions.length === 0;
    // A restore or an interrupted removal may have left gaps beyond this slice.
    const begun = Math.max(this.stored.begun, slice.through);
    this.stored = { begun, done: isEmpty ? slice.through : gone };
    const { store, stored } = this;
    return { [Symbol.iterator]: () => operationsOf(store, slice, stored) };
  }

  /** The batch is durable. */
  written(): void {
    assert(this.slice !== undefined, 'a removal ended that was not begun');
    this.gone = this.slice.through;
    this.slice = undefined;
  }

  /** Goes on by the next note, until there is enough. */
  private readNotes(slice: Slice, compacted: Revision, done: Done): void {
    if (slice.through >= compacted || countOf(slice) >= sliceRecords) return done(undefined);
    const start = supersededKey(slice.through + 1);
    this.store.fetchRange({ start, end: supersededEnd, limit: 1, reverse: false }, (error, [record]) => {
      if (error !== undefined) return done(error);
      let notedFrom: Revision = Infinity;
      const damage = failureOf(() => {
        if (record !== undefined) notedFrom = takeNote(slice, record, compacted);
      });
      if (damage !== undefined) return done(damage);
      // Of what came before, nothing was noted: by an older version, or because it came with a snapshot.
      const unnoted = Math.min(notedFrom - 1, compacted);
      if (slice.through >= unnoted) return this.readNotes(slice, compacted, done);
      this.readHistory(slice, { revision: slice.through, sub: subMax }, unnoted, done);
    });
  }

  /** Reads history after `place` until there is enough, and that ends with a revision. */
  private readHistory(slice: Slice, place: HistoryPlace, through: Revision, done: Done): void {
    this.store.fetchRange(historyPage(place, through), (error, records) => {
      if (error !== undefined) return done(error);
      let next = place;
      let isFull = false;
      const damage = failureOf(() => {
        for (const { key: storeKey, value } of records) {
          const here = placeOf(storeKey) ?? place;
          isFull = here.revision > next.revision && countOf(slice) >= sliceRecords;
          if (isFull) return;
          next = here;
          const { revision, sub } = here;
          const { deleted, previousRevision, previousSub } = decodeVersion(value, undefined, revision, sub);
          takeVersion(slice, { revision, sub, deleted, previousRevision, previousSub });
        }
      });
      if (damage !== undefined) return done(damage);
      slice.through = isFull ? next.revision : through;
      if (isFull || records.length === 0) done(undefined);
      else this.readHistory(slice, next, through, done);
    });
  }
}

function countOf({ superseded, deletions }: Slice): number {
  return superseded.length + deletions.length;
}

function takeVersion(slice: Slice, version: Superseding): void {
  const { revision, sub, deleted, previousRevision, previousSub } = version;
  if (previousRevision !== 0) slice.superseded.push({ revision: previousRevision, sub: previousSub });
  if (deleted) slice.deletions.push({ revision, sub });
}

/** Takes what a note says, if it goes on where the slice ends. From which revision on it does. */
function takeNote(slice: Slice, { key, value }: StoreRecord, compacted: Revision): Revision {
  const { first, last, versions } = decodeSuperseded(key, value);
  if (first > slice.through + 1) return first;
  for (const version of versions) {
    if (version.revision > slice.through && version.revision <= compacted) takeVersion(slice, version);
  }
  if (last <= compacted) slice.notes.push(key);
  slice.through = Math.min(last, compacted);
  return first;
}

function* operationsOf(
  store: OrderedStore,
  { superseded, deletions, notes }: Slice,
  stored: RemovalRecord,
): Generator<StoreOperation> {
  yield { type: 'put', key: removalKey, value: encodeRemoval(stored) };
  for (const key of notes) yield { type: 'delete', key };
  for (const { revision, sub } of deletions) {
    const storeKey = versionKey(revision, sub);
    const record = store.getSync(storeKey);
    // Removed by an earlier process, which ended before it could say so.
    if (record === undefined) continue;
    const deletedKey = tombstoneKey(keyOfVersion(record, storeKey));
    const tombstone = store.getSync(deletedKey);
    // The key may live again, or be deleted once more.
    const isNewest =
      tombstone !== undefined && decodeTombstone(tombstone, deletedKey).modRevision === revision;
    if (isNewest) yield { type: 'delete', key: deletedKey };
  }
  for (const { revision, sub } of superseded) yield { type: 'delete', key: versionKey(revision, sub) };
  for (const { revision, sub } of deletions) yield { type: 'delete', key: versionKey(revision, sub) };
}
