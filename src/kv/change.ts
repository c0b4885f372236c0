// A change: all that one command writes is one revision, and its writes are numbered from 0 in their order
// (`sub`). The revision begins with the first write, so that a command that changes nothing takes none. Every
// operation writes through here and nowhere else: new versions in the active layer, the content hash, the
// state hash of the entry. Must depend on the replicated state and the writes only: no clock, no order of a
// Map, nothing of how the state is divided between layers and store, nor of what compaction has removed from
// it: a tombstone that may be gone on another replica is none.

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
/** What a version takes in history beside its key and value: part of the format, replicas must agree. */
const versionBytes = 64;

/** One for the life of a state machine, begun anew for each command: the hot path makes no object for it. */
export class Change {
  private readonly layers: Layers;
  readonly content = new ContentHash();
  /** Of the last command that changed something: one more with each of them, never reused. */
  revision: Revision = 0;
  /** History is readable from this revision on. */
  compactedRevision: Revision = 0;
  /** Of all versions and tombstones that were ever superseded. */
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

  /** `momentsLevel`: the format level from which on the state knows when it was written. */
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

  /** A command of the entry begins; what it writes goes into the effects of that. */
  begin(run: Change['run']): void {
    this.run = run;
    this.written = 0;
  }

  /** Forgets history before this revision, which is not above the newest. There is no way back. */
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

  /** Versions and tombstones that the command has written. */
  get count(): number {
    return this.written;
  }

  /**
   * Writes a version of a key. `known`: its state before, as `Layers.head` tells it. `leaseId`: one that may
   * have the key; 0: none.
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
    // The tombstone supersedes, and is of no use for long itself.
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

  /** What became of the command, at the revision that the store has now. */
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

  /** Another replica may have removed it. */
  private isForgotten(head: Head | undefined): boolean {
    return head?.deleted === true && head.modRevision <= this.compactedRevision;
  }

  private milestonesOf({ milestones }: Head): Head['milestones'] {
    if (milestones.length === 0 || this.compactedRevision === 0) return milestones;
    return milestonesInReach(milestones, this.compactedRevision);
  }
}
