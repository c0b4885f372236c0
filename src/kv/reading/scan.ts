// Scans a key range at one revision. Each slice comes from the key index, or from the store merged with the memtables,
// and is resolved to the versions of that revision. Concurrent writes have higher revisions and are skipped by
// following each key's history; the size of each version is known before it is read.
//
// A scan holds at most one slice in memory, pins a memtable only for the merge that needs it, and continues
// only when its `Throttle` callback allows.

import type { ByteString } from '../../base/bytes.js';
import type { DoneCallback } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { KeySpan, Revision } from '../commands.js';
import { readAheadKeys } from '../key-index/read-ahead.js';
import { spanAfterSlice, type KeyWithLatestMeta, type Memtables, type MergeResult } from '../memtables.js';
import type { SkipLink } from '../records/skip-list.js';
import { liveRange, tombstoneRange, versionKey, type LatestKeyMeta, type Version } from '../records/schema.js';
import type { OrderedStore, StoreRecord } from '../store.js';
import { decodeVersion, firstLinkToward, nextLinkToward, verifyAgainstLatestMeta } from '../records/version-record.js';
import { findRevisionError } from './reads.js';

/**
 * Paces a read. Called between slices and before any large read; `bytes` is the size of the versions that the
 * next slice reads. It must call `proceed` exactly once and asynchronously: without an error to continue, or
 * with one to abort the read.
 */
export type Throttle = (proceed: DoneCallback, bytes: number) => void;

export interface ScanPlan {
  readonly span: KeySpan;
  readonly reverse: boolean;
  readonly revision: Revision;
  /** The data that `visit` needs besides the key. The scan reads nothing else. */
  readonly requiredData: 'nothing' | 'heads' | 'values';
  /** Keys to examine per slice; 1 or more. */
  readonly sliceKeysMax: number;
  /**
   * The number of records after which `visit` ends the scan, if known. The first slice has that many keys, and few
   * values are read beyond them.
   */
  readonly visitsExpected?: number;
  /** Key and value bytes to read per slice. A single larger version is allowed. */
  readonly batchBytesMax: number;
  readonly throttle: Throttle;
}

/** What a scan needs from the state machine. */
export interface ScanSource {
  readonly store: OrderedStore;
  readonly memtables: Memtables;
  /** The newest revision that readers may see. */
  newestRevision(): Revision;
  /** The oldest readable revision. */
  compactedRevision(): Revision;
  /** The changes after this revision are complete. */
  prunedRevision(): Revision;
}

/**
 * Called for each record in order. `value` is set if `ScanPlan.requiredData` is `'values'`. `head`, the key's
 * metadata, is meaningless if `requiredData` is `'nothing'`. Returning `false` ends the scan.
 */
export type RecordVisitor = (key: ByteString, head: LatestKeyMeta, value: Uint8Array | undefined) => boolean;

/** The progress of resolving one key to its version at the plan's revision. */
interface KeyResolution {
  readonly key: ByteString;
  readonly latestMeta: LatestKeyMeta;
  /**
   * The history position to read next, and the length of its value. Revision 0 means that nothing remains to
   * be read.
   */
  nextRevision: Revision;
  nextSubRevision: number;
  nextValueBytes: number;
  version: Version | undefined;
  /** The key did not exist at the revision. */
  isAbsent: boolean;
}

/** Keys resolved at a time. The minimum keeps a scan fast across keys that did not exist at its revision. */
const batchKeysMax = 256;
const batchKeysMin = 16;
/**
 * Up to `syncKeysMax` keys are read synchronously instead of with one fetch per step back, with at most
 * `syncReadsMax` reads per slice, unless the store is slow.
 */
const syncKeysMax = 8;
const syncReadsMax = 64;
/**
 * A batch of `syncValuesMin` or more small values is read synchronously, `syncValuesMax` at a time, unless the store
 * is slow. A fetch costs the event loop more per value than the read itself.
 */
const syncValuesMin = 2;
const syncValuesMax = 128;
const syncValueBytesMax = 4_096;
/** A slice that did not suffice had deleted or newer keys. More may follow, so the next is this much larger. */
const sliceGrowthFactor = 8;
/** Up to this many value bytes are read without pacing. */
const unthrottledBytesMax = 65_536;

/**
 * Visits the records of a span at a revision. `done` is never called before this returns. It gets
 * FUTURE_REVISION or COMPACTED if the revision is unreadable; a compaction during the scan also stops it.
 */
export function scan(source: ScanSource, plan: ScanPlan, visit: RecordVisitor, done: DoneCallback): void {
  new Scan(source, plan, visit, done).beginScan();
}

class Scan {
  private readonly source: ScanSource;
  private readonly plan: ScanPlan;
  private readonly visit: RecordVisitor;
  private readonly done: DoneCallback;
  private readonly isOneKeyRead: boolean;
  /** The part of the span that remains to be fetched. */
  private remainingSpan: KeySpan;
  private candidates: readonly KeyWithLatestMeta[] = [];
  private position = 0;
  /** The most keys of the next slice. */
  private sliceKeys: number;
  private visitCount = 0;
  private isFinished = false;

  constructor(source: ScanSource, plan: ScanPlan, visit: RecordVisitor, done: DoneCallback) {
    this.source = source;
    this.plan = plan;
    this.visit = visit;
    this.done = done;
    this.isOneKeyRead = isOneKey(plan.span);
    this.remainingSpan = plan.span;
    this.sliceKeys = Math.min(plan.visitsExpected ?? Infinity, plan.sliceKeysMax);
  }

  beginScan(): void {
    const rejection = this.findRevisionError();
    if (rejection !== undefined || isEmpty(this.remainingSpan)) {
      // Go through the store so that the callback is asynchronous here too.
      this.source.store.fetchMany([], (error) => this.finish(error ?? rejection));
      return;
    }
    if (this.isOneKeyRead) this.pause(() => this.readSingleKey());
    else if (this.takeIndexedSlice()) this.pause(() => this.resolveBatch());
    else this.fetchSlice();
  }

  /** Reads a single key like a point read. Its state is usually cached, and an iterator would cost more. */
  private readSingleKey(): void {
    const { memtables } = this.source;
    const key = this.remainingSpan.start;
    const version = memtables.versionInMemory(key);
    const lookup = (): LatestKeyMeta | undefined => memtables.latestMeta(key);
    const latestMeta = version ?? memtables.reader.withoutBlocking(lookup);
    if (latestMeta === 'slow') {
      const close = memtables.prefetch([lookup], (error) => {
        if (error === undefined) this.resume(() => this.readSingleKey());
        else this.finish(error);
        close();
      });
      return;
    }
    this.candidates = latestMeta === undefined ? [] : [{ key, latestMeta, version }];
    this.remainingSpan = emptySpan;
    this.resolveBatch();
  }

  private takeIndexedSlice(): boolean {
    const { reverse, revision } = this.plan;
    const slice = this.source.memtables.sliceFromIndex(this.remainingSpan, this.sliceKeys, reverse, revision);
    if (slice !== undefined) this.beginSlice(slice);
    return slice !== undefined;
  }

  private fetchSlice(): void {
    const { store, memtables } = this.source;
    const { reverse, revision } = this.plan;
    const { start, end } = this.remainingSpan;
    const hold = memtables.acquirePin();
    // A key that existed at the scan's revision may have been deleted since, so that the store has only its
    // tombstone. Deletions that are not flushed yet, and future ones, stay in the memtables while the hold is
    // open. If every write after the revision is still unflushed, the stored tombstones are therefore not
    // needed. Skip them, because they are numerous where keys churn, as under a lock.
    const isWritten = revision + 1 < (memtables.oldestUnflushedRevision ?? Infinity);
    const tombstonesToo = isWritten && this.source.newestRevision() > revision;
    const merged = (error: Error | undefined, live: readonly StoreRecord[], deleted: readonly StoreRecord[]): void => {
      this.catchStoreErrors(() => {
        if (error === undefined)
          this.beginSlice(memtables.merge(this.remainingSpan, this.sliceKeys, reverse, live, deleted));
      });
      memtables.releasePin(hold);
      if (this.isFinished) return;
      if (error !== undefined) this.finish(error);
      else this.resume(() => this.resolveBatch());
    };
    store.fetchRange(liveRange(start, end, this.sliceKeys, reverse), (error, live) => {
      if (error !== undefined || !tombstonesToo) return merged(error, live, []);
      const range = tombstoneRange(start, end, this.sliceKeys, reverse);
      store.fetchRange(range, (failure, deleted) => merged(failure, live, deleted));
    });
    if (!reverse && this.sliceKeys < readAheadKeys / 2) memtables.readAhead.onMiss({ start, end });
  }

  private beginSlice(slice: MergeResult): void {
    const { sliceKeysMax, reverse } = this.plan;
    this.sliceKeys = Math.min(sliceGrowthFactor * this.sliceKeys, sliceKeysMax);
    this.candidates = reverse ? slice.candidates.reverse() : slice.candidates;
    this.position = 0;
    this.remainingSpan = spanAfterSlice(this.remainingSpan, slice, reverse);
  }

  private resolveBatch(): void {
    const { visitsExpected = Infinity } = this.plan;
    const batchKeys = Math.min(batchKeysMax, Math.max(batchKeysMin, visitsExpected - this.visitCount));
    const batch: KeyResolution[] = [];
    while (this.position < this.candidates.length && batch.length < batchKeys) {
      const step = this.createKeyResolution(this.candidates[this.position++] as KeyWithLatestMeta);
      if (!step.isAbsent) batch.push(step);
    }
    this.findOlderVersion(batch);
  }

  private createKeyResolution({ key, latestMeta, version }: KeyWithLatestMeta): KeyResolution {
    const step: KeyResolution = {
      key,
      latestMeta,
      nextRevision: 0,
      nextSubRevision: 0,
      nextValueBytes: 0,
      version: undefined,
      isAbsent: false,
    };
    if (latestMeta.modRevision > this.plan.revision) {
      const first = firstLinkToward(latestMeta, this.plan.revision);
      // The key's only version is too new, so there is nothing to read.
      if (latestMeta.historyLength === 1) step.isAbsent = true;
      else if (version === undefined || first.revision !== latestMeta.modRevision) setNextRead(step, first);
      else this.visitResolved(step, version);
    } else if (latestMeta.deleted) {
      step.isAbsent = true;
    } else if (version !== undefined) {
      step.version = version;
    } else if (this.plan.requiredData === 'values') {
      setNextRead(step, { revision: latestMeta.modRevision, sub: latestMeta.sub, valueBytes: latestMeta.valueBytes });
    }
    return step;
  }

  /** Handles a version of the step's key: it is either the wanted one or points to an older one. */
  private visitResolved(step: KeyResolution, version: Version): void {
    if (version.modRevision > this.plan.revision) {
      setNextRead(step, nextLinkToward(version, this.plan.revision));
      step.isAbsent = step.nextRevision === 0;
      return;
    }
    step.nextRevision = 0;
    step.isAbsent = version.deleted;
    step.version = version;
  }

  /** Follows the history of each key in the batch back until none is newer than the plan's revision. */
  private findOlderVersion(batch: readonly KeyResolution[]): void {
    const newer = batch.filter(({ nextRevision }) => nextRevision > this.plan.revision);
    if (newer.length === 0) return this.readAndDeliverFrom(batch, 0);
    const chunk = newer.slice(0, this.countFittingInOneRead(newer));
    const proceed = (): void => this.findOlderVersion(batch);
    const bytes = bytesToRead(chunk);
    this.pause(() => {
      const isSlow = this.source.memtables.reader.areVersionReadsSlow;
      if (chunk.length > syncKeysMax || isSlow) return this.fetchVersions(chunk, proceed);
      this.readSynchronously(chunk, Math.max(bytes, unthrottledBytesMax));
      proceed();
    }, bytes);
  }

  /** How many of the steps fit in one read; at least one. */
  private countFittingInOneRead(steps: readonly KeyResolution[]): number {
    let bytes = 0;
    for (const [at, step] of steps.entries()) {
      bytes += step.nextValueBytes + step.key.length;
      if (at > 0 && bytes > this.plan.batchBytesMax) return at;
    }
    return steps.length;
  }

  private readSynchronously(steps: readonly KeyResolution[], bytesMax: number): void {
    const { memtables } = this.source;
    let bytes = 0;
    let reads = 0;
    for (const step of steps) {
      while (step.nextRevision > this.plan.revision) {
        const { key, nextRevision, nextSubRevision, nextValueBytes } = step;
        bytes += nextValueBytes + key.length;
        if (reads > 0 && (reads >= syncReadsMax || bytes > bytesMax || memtables.reader.areVersionReadsSlow)) return;
        reads++;
        this.onVersionRead(step, memtables.readVersion(key, nextRevision, nextSubRevision));
      }
    }
  }

  private fetchVersions(steps: readonly KeyResolution[], proceed: () => void): void {
    const { store, memtables } = this.source;
    const missing: KeyResolution[] = [];
    for (const step of steps) {
      const version = memtables.versionAtInMemory(step.nextRevision, step.nextSubRevision);
      if (version === undefined) missing.push(step);
      else this.onVersionRead(step, version);
    }
    const keys = missing.map((step) => versionKey(step.nextRevision, step.nextSubRevision));
    store.fetchMany(keys, (error, values) => {
      if (error !== undefined) return this.finish(error);
      this.resume(() => {
        missing.forEach((step, i) => {
          this.onVersionRead(step, decodeVersion(values[i], step.key, step.nextRevision, step.nextSubRevision));
        });
        proceed();
      });
    });
  }

  /** Only the current version can be verified against the head. Tombstones and older versions cannot. */
  private onVersionRead(step: KeyResolution, version: Version): void {
    const isCurrent = !step.latestMeta.deleted && version.modRevision === step.latestMeta.modRevision;
    this.visitResolved(step, isCurrent ? verifyAgainstLatestMeta(step.latestMeta, version) : version);
    // One large scan would evict the working set, so ranges do not add to the cache.
    if (isCurrent && this.isOneKeyRead) this.source.memtables.cacheFetched(version);
  }

  /** Reads the versions that the visitor needs, one bounded chunk at a time, and delivers them. */
  private readAndDeliverFrom(batch: readonly KeyResolution[], from: number): void {
    const wanted: KeyResolution[] = [];
    let to = from;
    let bytes = 0;
    for (; to < batch.length; to++) {
      const step = batch[to] as KeyResolution;
      if (!this.mustRead(step)) continue;
      bytes += step.nextValueBytes + step.key.length;
      if (wanted.length > 0 && bytes > this.plan.batchBytesMax) break;
      wanted.push(step);
    }
    if (wanted.length === 0) return this.deliver(batch, from, to);
    if (wanted.length >= syncValuesMin && wanted.every(({ nextValueBytes }) => nextValueBytes <= syncValueBytesMax))
      return this.readSmallValues(wanted, () => this.deliver(batch, from, to));
    const read = (): void => this.fetchVersions(wanted, () => this.deliver(batch, from, to));
    const nextValueBytes = bytesToRead(wanted);
    if (nextValueBytes > unthrottledBytesMax) this.pause(read, nextValueBytes);
    else read();
  }

  private readSmallValues(steps: readonly KeyResolution[], proceed: () => void): void {
    const { memtables } = this.source;
    this.pause(() => {
      for (let at = 0; at < steps.length; at++) {
        if (memtables.reader.areVersionReadsSlow) return this.fetchVersions(steps.slice(at), proceed);
        if (at === syncValuesMax) return this.readSmallValues(steps.slice(at), proceed);
        const step = steps[at] as KeyResolution;
        this.onVersionRead(step, memtables.readVersion(step.key, step.nextRevision, step.nextSubRevision));
      }
      proceed();
    }, bytesToRead(steps));
  }

  private mustRead({ nextRevision, nextValueBytes, isAbsent }: KeyResolution): boolean {
    if (isAbsent || nextRevision === 0) return false;
    // A version with a non-empty value is not a tombstone, which is all that a count needs to know.
    return this.plan.requiredData !== 'nothing' || nextValueBytes === 0;
  }

  private deliver(batch: readonly KeyResolution[], from: number, to: number): void {
    for (let at = from; at < to; at++) {
      const step = batch[at] as KeyResolution;
      if (step.isAbsent) continue;
      const { version } = step;
      // Do not retain delivered versions.
      step.version = undefined;
      this.visitCount++;
      if (!this.visit(step.key, version ?? step.latestMeta, version?.value)) return this.finish(undefined);
    }
    if (to < batch.length) return this.readAndDeliverFrom(batch, to);
    const isDone = this.position >= this.candidates.length;
    if (isDone && isEmpty(this.remainingSpan)) return this.finish(undefined);
    this.pause(() => (isDone && !this.takeIndexedSlice() ? this.fetchSlice() : this.resolveBatch()));
  }

  private pause(next: () => void, bytes = 0): void {
    this.plan.throttle((error) => {
      if (error === undefined) this.resume(next);
      else this.finish(error);
    }, bytes);
  }

  private findRevisionError(): KvorumError | undefined {
    const { source, plan } = this;
    return findRevisionError(plan.revision, source.newestRevision(), source.compactedRevision());
  }

  /**
   * Continues after a yield. Rechecks the revision, because a compaction meanwhile may have removed records
   * from what was just read.
   */
  private resume(work: () => void): void {
    const rejection = this.findRevisionError();
    if (rejection === undefined) this.catchStoreErrors(work);
    else this.finish(rejection);
  }

  /**
   * A corrupt or failing store fails this read. Any other error is a bug or comes from the caller, and is
   * rethrown.
   */
  private catchStoreErrors(work: () => void): void {
    try {
      work();
    } catch (error) {
      const isStoreError = KvorumError.is(error, 'CORRUPT') || KvorumError.is(error, 'DISK');
      if (this.isFinished || !isStoreError) throw error;
      this.finish(error);
    }
  }

  private finish(error: Error | undefined): void {
    this.isFinished = true;
    this.candidates = [];
    this.done(error);
  }
}

function setNextRead(step: KeyResolution, { revision, sub, valueBytes }: SkipLink): void {
  step.nextRevision = revision;
  step.nextSubRevision = sub;
  step.nextValueBytes = valueBytes;
}

/** The number of bytes needed to read the next version of each step. */
function bytesToRead(steps: readonly KeyResolution[]): number {
  return steps.reduce((bytes, { key, nextValueBytes }) => bytes + key.length + nextValueBytes, 0);
}

const emptySpan: KeySpan = { start: '', end: '' };

export function isEmpty(span: KeySpan): boolean {
  return span.end !== undefined && span.start >= span.end;
}

export function isOneKey({ start, end }: KeySpan): boolean {
  return end === `${start}\x00`;
}
