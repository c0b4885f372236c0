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
import type { CommandResult, LeaseId, ResultOf, Revision } from './commands.js';
import type { Layers } from './layers.js';
import { milestonesAfter, milestonesInReach, noMilestones, skipsOf } from './records/milestones.js';
import type { Head } from './records/schema.js';
import type { Run } from './run.js';
import { ContentHash, hashDeletion, hashRecord } from './state-hash.js';
import type { LeaseTable } from './tables/leases.js';
import type { MomentTable } from './tables/moments.js';

const noBytes = new Uint8Array(0);
/**
 * Bytes charged for a version in history, in addition to its key and value. Part of the format: replicas must
 * agree.
 */
const versionBytes = 64;

/** A state machine has one instance and resets it for each command, so the hot path does not allocate. */
export class Change {
  private readonly layers: Layers;
  readonly content = new ContentHash();
  /** The revision of the last command that changed the store. Revisions increase and are never reused. */
  revision: Revision = 0;
  /** History is readable from this revision on. */
  compactedRevision: Revision = 0;
  /** Total size of all versions and tombstones ever superseded. */
  supersededBytes = 0;
  private readonly moments: MomentTable;
  private readonly leases: LeaseTable;
  private readonly momentsLevel: number;
  private run: Pick<Run, 'effects' | 'formatLevel' | 'clusterTimeMs' | 'wallTimeMs'> = {
    effects: new Hash64(),
    formatLevel: 0,
    clusterTimeMs: 0,
    wallTimeMs: 0,
  };
  private written = 0;

  /** `momentsLevel` is the first format level that records revision timestamps. */
  constructor(
    layers: Layers,
    { moments, leases }: { readonly moments: MomentTable; readonly leases: LeaseTable },
    momentsLevel: number,
  ) {
    this.layers = layers;
    this.moments = moments;
    this.leases = leases;
    this.momentsLevel = momentsLevel;
  }

  /** Starts a command. Its writes are hashed into the effects of `run`. */
  begin(run: Change['run']): void {
    this.run = run;
    this.written = 0;
  }

  /** Irreversibly compacts history before `revision`, which must not exceed the current revision. */
  compact(revision: Revision): void {
    if (revision <= this.compactedRevision) return;
    this.compactedRevision = revision;
    this.moments.compact(revision);
  }

  /** Makes a higher revision the newest one without writing anything. */
  skipTo(revision: Revision): void {
    this.noteMoment();
    this.revision = revision;
  }

  /** The number of versions and tombstones that the command has written. */
  get count(): number {
    return this.written;
  }

  /**
   * Writes a version of a key. `known` is the key's previous state, from `Layers.head`. `leaseId` is a lease
   * that can accept the key, or 0 for none.
   */
  put(key: ByteString, value: Uint8Array, known: Head | undefined, leaseId: LeaseId): void {
    const previous = this.isForgotten(known) ? undefined : known;
    const existing = previous === undefined || previous.deleted ? undefined : previous;
    const sub = this.nextSub();
    const { revision } = this;
    const createRevision = existing === undefined ? revision : existing.createRevision;
    const version = existing === undefined ? 1 : existing.version + 1;
    const historyLength = previous === undefined ? 1 : previous.historyLength + 1;
    const milestones = previous === undefined ? noMilestones : this.milestonesOf(previous);
    const { 0: hashHigh, 1: hashLow } = hashRecord(key, value, createRevision, revision, version, leaseId);
    this.lease(key, existing === undefined ? 0 : existing.leaseId, leaseId);
    if (existing !== undefined) {
      this.content.subtract(existing.hashHigh, existing.hashLow);
      this.supersede(key, existing.valueBytes);
    }
    this.content.add(hashHigh, hashLow);
    this.run.effects.number(hashHigh >>> 0).number(hashLow >>> 0);
    this.layers.add({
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
      milestones: milestonesAfter(historyLength, milestones, revision, sub, value.length),
      previousRevision: previous === undefined ? 0 : previous.modRevision,
      previousSub: previous === undefined ? 0 : previous.sub,
      previousValueBytes: previous === undefined ? 0 : previous.valueBytes,
      skips: skipsOf(historyLength, milestones),
    });
    if (known?.deleted === true) this.layers.active.clearTombstone(key);
  }

  /** Writes the tombstone of a key that exists. */
  delete(key: ByteString, existing: Head): void {
    const sub = this.nextSub();
    const { revision } = this;
    const milestones = this.milestonesOf(existing);
    const historyLength = existing.historyLength + 1;
    const [hashHigh, hashLow] = hashDeletion(key, revision);
    this.lease(key, existing.leaseId, 0);
    this.content.subtract(existing.hashHigh, existing.hashLow);
    // Count both the old version and the tombstone, which compaction also removes.
    this.supersede(key, existing.valueBytes);
    this.supersede(key, 0);
    this.run.effects.number(hashHigh >>> 0).number(hashLow >>> 0);
    this.layers.add({
      key,
      value: noBytes,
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
      milestones: milestonesAfter(historyLength, milestones, revision, sub, 0),
      previousRevision: existing.modRevision,
      previousSub: existing.sub,
      previousValueBytes: existing.valueBytes,
      skips: skipsOf(historyLength, milestones),
    });
  }

  /** Builds the command's result at the current revision. */
  result<C extends CommandResult['code']>(code: C, count: number, path?: ByteString): ResultOf<C> {
    const { revision } = this;
    return path === undefined ? { code, revision, count } : { code, revision, count, path };
  }

  private nextSub(): number {
    if (this.written === 0) {
      this.noteMoment();
      this.revision++;
    }
    return this.written++;
  }

  /** Records that the current revision stops being the newest at the time of this entry. */
  private noteMoment(): void {
    const { formatLevel, clusterTimeMs, wallTimeMs } = this.run;
    if (formatLevel >= this.momentsLevel) {
      this.moments.note(this.revision, clusterTimeMs, wallTimeMs, this.supersededBytes);
    }
  }

  private lease(key: ByteString, before: LeaseId, now: LeaseId): void {
    if (before === now) return;
    if (before !== 0) this.leases.detach(before, key);
    if (now !== 0) this.leases.attach(now, key);
  }

  private supersede(key: ByteString, valueBytes: number): void {
    if (this.run.formatLevel >= this.momentsLevel) {
      this.supersededBytes += versionBytes + key.length + valueBytes;
    }
  }

  /** Whether `head` is a compacted tombstone, which another replica may have removed already. */
  private isForgotten(head: Head | undefined): boolean {
    return head?.deleted === true && head.modRevision <= this.compactedRevision;
  }

  private milestonesOf({ milestones }: Head): Head['milestones'] {
    if (milestones.length === 0 || this.compactedRevision === 0) return milestones;
    return milestonesInReach(milestones, this.compactedRevision);
  }
}
