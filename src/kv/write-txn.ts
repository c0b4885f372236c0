// The write transaction of one command. All of a command's writes share one revision and are numbered from 0
// (`sub`). The first write allocates the revision, so a command that changes nothing uses none. Every
// operation writes through this class, which updates the active memtable, the content hash and the entry's
// state hash.
//
// The outcome must depend only on the replicated state and the writes: not on a clock, on Map order, on how
// the state is split between memtables and store, or on how far garbage collection has run. A tombstone that
// another replica may have removed is treated as absent.

import type { ByteString } from '../base/bytes.js';
import { Hash64 } from '../base/hash.js';
import type { CommandResult, LeaseId, ResultWithCode, Revision } from './commands.js';
import { CompactedSizes } from './compacted-sizes.js';
import { isLargeValue } from './format-level.js';
import type { Memtables } from './memtables.js';
import { headLinksAfter, clearCompactedLinks, noSkipLinks, selectSkipLinks } from './records/skip-list.js';
import type { LatestKeyMeta } from './records/schema.js';
import type { ApplyContext } from './apply-context.js';
import { entryDataBytes } from './quota-rules.js';
import { ContentHash, hashDeletion, hashRecord } from './state-hash.js';
import type { LeaseTable } from './tables/leases.js';
import type { RevisionTimeTable } from './tables/revision-times.js';

const emptyBytes = new Uint8Array(0);
/**
 * Bytes charged for a version in history, in addition to its key and value. Part of the format: replicas must
 * agree.
 */
export const versionOverheadBytes = 64;

/** A state machine has one instance and resets it for each command, so the hot path does not allocate. */
export class WriteTxn {
  private readonly memtables: Memtables;
  readonly contentHash = new ContentHash();
  /** The revision of the last command that changed the store. Revisions increase and are never reused. */
  revision: Revision = 0;
  /** History is readable from this revision on. */
  compactedRevision: Revision = 0;
  /** The changes through this revision may be removed: `compactedRevision`, or the revision before it. */
  prunedRevision: Revision = 0;
  /** Whether a value above `kvLimits.valueBytesMax` was ever written. */
  hasLargeValues = false;
  /** Total size of all versions and tombstones ever superseded. */
  supersededBytes = 0;
  /** `supersededBytes` before the newest revision. It is not stored, and so 0 until this process applies a write. */
  supersededBeforeNewestBytes = 0;
  /** How much the live keys and values have grown since this instance was created. Not replicated state. */
  growthBytes = 0;
  /** The size of the compacted history. Not replicated state. */
  readonly compactedSizes = new CompactedSizes();
  private readonly revisionTimes: RevisionTimeTable;
  private readonly leases: LeaseTable;
  private readonly revisionTimesFormatLevel: number;
  private context: Pick<ApplyContext, 'effectsHash' | 'formatLevel' | 'clusterTimeMs' | 'wallTimeMs'> = {
    effectsHash: new Hash64(),
    formatLevel: 0,
    clusterTimeMs: 0,
    wallTimeMs: 0,
  };
  private versionsWritten = 0;

  /** `revisionTimesFormatLevel` is the first format level that records revision timestamps. */
  constructor(
    memtables: Memtables,
    { revisionTimes, leases }: { readonly revisionTimes: RevisionTimeTable; readonly leases: LeaseTable },
    revisionTimesFormatLevel: number,
  ) {
    this.memtables = memtables;
    this.revisionTimes = revisionTimes;
    this.leases = leases;
    this.revisionTimesFormatLevel = revisionTimesFormatLevel;
  }

  /** Starts a command. Its writes are hashed into the effects of `context`. */
  begin(context: WriteTxn['context']): void {
    this.context = context;
    this.versionsWritten = 0;
  }

  /** Irreversibly compacts history before `revision`, which must not exceed the current revision. */
  compact(revision: Revision, keepsChanges: boolean): void {
    this.prunedRevision = Math.max(this.prunedRevision, keepsChanges ? revision - 1 : revision);
    this.recordCompactedSize();
    if (revision <= this.compactedRevision) return;
    this.compactedRevision = revision;
    this.revisionTimes.compact(revision);
  }

  /** Called after the state is loaded, and before a compaction drops the revision timestamps. */
  recordCompactedSize(): void {
    this.compactedSizes.record(this.prunedRevision, this.revisionTimes, this);
  }

  /** Raises the current revision to `revision` without writing a key. */
  skipToRevision(revision: Revision): void {
    this.recordRevisionTime();
    this.revision = revision;
  }

  /** The number of versions and tombstones that the command has written. */
  get writeCount(): number {
    return this.versionsWritten;
  }

  /**
   * Writes a version of a key. `known` is the key's previous state (its head), from `Memtables.head`.
   * `leaseId` is a lease that can accept the key, or 0 for none.
   */
  put(key: ByteString, value: Uint8Array, known: LatestKeyMeta | undefined, leaseId: LeaseId): void {
    const previous = this.isCompactedTombstone(known) ? undefined : known;
    const existing = previous === undefined || previous.deleted ? undefined : previous;
    const sub = this.nextSubRevision();
    const { revision } = this;
    const createRevision = existing === undefined ? revision : existing.createRevision;
    const version = existing === undefined ? 1 : existing.version + 1;
    const historyLength = previous === undefined ? 1 : previous.historyLength + 1;
    const headLinks = previous === undefined ? noSkipLinks : this.validHeadLinks(previous);
    const { 0: hashHigh, 1: hashLow } = hashRecord(key, value, createRevision, revision, version, leaseId);
    this.moveToLease(key, existing === undefined ? 0 : existing.leaseId, leaseId);
    if (existing !== undefined) {
      this.contentHash.subtract(existing.hashHigh, existing.hashLow);
      this.countSuperseded(key, existing.valueBytes);
    }
    this.contentHash.add(hashHigh, hashLow);
    this.growthBytes += existing === undefined ? entryDataBytes(key, value.length) : value.length - existing.valueBytes;
    if (isLargeValue(value)) this.hasLargeValues = true;
    this.context.effectsHash.addNumber(hashHigh >>> 0).addNumber(hashLow >>> 0);
    this.memtables.add({
      key,
      value,
      deleted: false,
      modRevision: revision,
      sub,
      createRevision,
      version,
      leaseId,
      valueBytes: value.length,
      hashHigh,
      hashLow,
      historyLength,
      headLinks: headLinksAfter(historyLength, headLinks, revision, sub, value.length),
      previousRevision: previous === undefined ? 0 : previous.modRevision,
      previousSub: previous === undefined ? 0 : previous.sub,
      previousValueBytes: previous === undefined ? 0 : previous.valueBytes,
      skipLinks: selectSkipLinks(historyLength, headLinks),
    });
    if (known?.deleted === true) this.memtables.active.clearTombstone(key);
  }

  /** Writes the tombstone of a key that exists. */
  delete(key: ByteString, existing: LatestKeyMeta): void {
    this.moveToLease(key, existing.leaseId, 0);
    this.deleteWithoutDetaching(key, existing);
  }

  /** Like `delete`, for a key whose lease the same command removes. That detaches all its keys at less cost. */
  deleteWithoutDetaching(key: ByteString, existing: LatestKeyMeta): void {
    const sub = this.nextSubRevision();
    const { revision } = this;
    const headLinks = this.validHeadLinks(existing);
    const historyLength = existing.historyLength + 1;
    const [hashHigh, hashLow] = hashDeletion(key, revision);
    this.contentHash.subtract(existing.hashHigh, existing.hashLow);
    // Count both the old version and the tombstone, which compaction also removes.
    this.countSuperseded(key, existing.valueBytes);
    this.countSuperseded(key, 0);
    this.growthBytes -= entryDataBytes(key, existing.valueBytes);
    this.context.effectsHash.addNumber(hashHigh >>> 0).addNumber(hashLow >>> 0);
    this.memtables.add({
      key,
      value: emptyBytes,
      deleted: true,
      modRevision: revision,
      sub,
      createRevision: 0,
      version: 0,
      leaseId: 0,
      valueBytes: 0,
      hashHigh,
      hashLow,
      historyLength,
      headLinks: headLinksAfter(historyLength, headLinks, revision, sub, 0),
      previousRevision: existing.modRevision,
      previousSub: existing.sub,
      previousValueBytes: existing.valueBytes,
      skipLinks: selectSkipLinks(historyLength, headLinks),
    });
  }

  /** Builds the command's result at the current revision. */
  buildResult<C extends CommandResult['code']>(code: C, count: number, path?: ByteString): ResultWithCode<C> {
    const { revision } = this;
    return path === undefined ? { code, revision, count } : { code, revision, count, path };
  }

  private nextSubRevision(): number {
    if (this.versionsWritten === 0) {
      this.recordRevisionTime();
      this.revision++;
    }
    return this.versionsWritten++;
  }

  /** Records that the current revision stops being the newest at the time of this entry. */
  private recordRevisionTime(): void {
    this.supersededBeforeNewestBytes = this.supersededBytes;
    const { formatLevel, clusterTimeMs, wallTimeMs } = this.context;
    if (formatLevel >= this.revisionTimesFormatLevel) {
      this.revisionTimes.record(this.revision, clusterTimeMs, wallTimeMs, this.supersededBytes);
    }
  }

  private moveToLease(key: ByteString, before: LeaseId, now: LeaseId): void {
    if (before === now) return;
    if (before !== 0) this.leases.detach(before, key);
    if (now !== 0) this.leases.attach(now, key);
  }

  private countSuperseded(key: ByteString, valueBytes: number): void {
    if (this.context.formatLevel >= this.revisionTimesFormatLevel) {
      this.supersededBytes += versionOverheadBytes + key.length + valueBytes;
    }
  }

  /** Whether `head` is a compacted tombstone, which another replica may have removed already. */
  private isCompactedTombstone(head: LatestKeyMeta | undefined): boolean {
    return head?.deleted === true && head.modRevision <= this.compactedRevision;
  }

  private validHeadLinks({ headLinks }: LatestKeyMeta): LatestKeyMeta['headLinks'] {
    if (headLinks.length === 0 || this.compactedRevision === 0) return headLinks;
    return clearCompactedLinks(headLinks, this.compactedRevision);
  }
}
