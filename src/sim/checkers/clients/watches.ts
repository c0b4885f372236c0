// Checks the watches of a simulated run against the store's history. Each watcher must receive exactly the
// writes to its keys: once, in order, in complete revisions and with the right previous values. A progress
// notification must not skip an event, and a resync may happen only after compaction. If a watcher's process
// ends before it has read some events, those events must be delivered again.

import { assertNever } from '../../../base/assert.js';
import type { WatchPosition } from '../../../client/options.js';
import type { OperationRecord, ObservedRecord } from '../../history/history.js';
import type {
  ObservedBatch,
  ObservedEvent,
  WatchSession,
  WatchObservation,
  WatchRecord,
} from '../../history/watches.js';
import type { InvariantId, Violations } from '../violations.js';
import { StoreTimeline, type StoredVersion } from './timeline.js';

/** `facts`: the complete history of the store, by ascending revision. */
export function checkWatches(
  watches: readonly WatchRecord[],
  operations: readonly OperationRecord[],
  facts: readonly StoredVersion[],
  violations: Violations,
): void {
  const timeline = new StoreTimeline(facts);
  for (const watch of watches) new WatchChecker(watch, operations, timeline).check(violations);
}

interface Problem {
  readonly id: InvariantId;
  readonly message: string;
}

interface VersionWithSubRevision extends StoredVersion {
  /** Its position among the writes of its revision. */
  readonly sub: number;
}

const createProblem = (message: string): Problem => ({ id: 'watchEvents', message });

class WatchChecker {
  private readonly watch: WatchRecord;
  private readonly operations: readonly OperationRecord[];
  private readonly timeline: StoreTimeline;
  /** The writes to the watched keys. */
  private readonly watchedWrites: readonly VersionWithSubRevision[];
  /** The index of the first undelivered write; `undefined` until the watch's start is known. */
  private nextWriteIndex: number | undefined;
  /** Everything through this revision has been delivered. */
  private deliveredRevision = 0;
  /** The part of a resync's state that has arrived so far. */
  private partialResync: { readonly revision: number; readonly records: ObservedRecord[] } | undefined;

  constructor(watch: WatchRecord, operations: readonly OperationRecord[], timeline: StoreTimeline) {
    this.watch = watch;
    this.operations = operations;
    this.timeline = timeline;
    this.watchedWrites = timeline.versions
      .map((fact) => ({ ...fact, sub: timeline.versionsWrittenAt(fact.revision).indexOf(fact) }))
      .filter(({ key }) => key.startsWith(watch.prefix));
  }

  /** Reports only the first problem, because later ones follow from it. */
  check(violations: Violations): void {
    const { name, prefix, sessions } = this.watch;
    let read: number | undefined;
    for (const [i, session] of sessions.entries()) {
      const found =
        this.beginSession(session, i === 0, read) ?? this.checkObservations(session, (next) => (read = next));
      if (found === undefined) continue;
      violations.add(found.id, name, `the watcher of ${prefix}* (process ${i + 1}): ${found.message}`);
      return;
    }
  }

  /**
   * Starts checking a new watcher process. `read` is the index in `watchedWrites` up to which the previous process had
   * read.
   */
  private beginSession({ position }: WatchSession, isFirst: boolean, read: number | undefined): Problem | undefined {
    this.partialResync = undefined;
    this.nextWriteIndex = position === undefined ? undefined : this.writeIndexAfter(position);
    this.deliveredRevision = position === undefined ? 0 : position.revision - (position.sub === undefined ? 0 : 1);
    if (isFirst || read === undefined || this.nextWriteIndex === read) return undefined;
    return createProblem(
      `resumes after revision ${position?.revision}, position ${position?.sub}, but its next unread event is ${describeVersion(this.watchedWrites[read])}`,
    );
  }

  /**
   * Checks everything that one watcher process recorded. `reads` is called with the position up to which the
   * process has read, which may lag behind the events that have arrived.
   */
  private checkObservations(session: WatchSession, reads: (next: number | undefined) => void): Problem | undefined {
    let batches = 0;
    reads(this.nextWriteIndex);
    for (const note of session.observations) {
      const found = this.checkObservation(note, session);
      if (found !== undefined) return found;
      if (note.kind === 'batch') batches++;
      // A partly read resync counts for nothing, so the watch must resync again.
      if (batches <= session.readBatchCount) reads(this.partialResync === undefined ? this.nextWriteIndex : 0);
    }
    return undefined;
  }

  private checkObservation(note: WatchObservation, session: WatchSession): Problem | undefined {
    switch (note.kind) {
      case 'began':
        // Only a watch from `now` learns its start from this record. For other watches the record repeats the
        // requested start.
        return this.nextWriteIndex === undefined && this.watch.from === 'now'
          ? this.startAt(note.revision, session)
          : undefined;
      case 'mark':
        return this.checkProgress(note.revision);
      case 'batch':
        return note.batch.kind === 'changes'
          ? this.checkChanges(note.batch)
          : this.checkResyncBatch(note.batch, note.compactedRevision, session);
      case 'refused':
        return createProblem(`rejected a message from a node: ${note.message}`);
      case 'ended':
        return { id: 'unexpectedError', message: `ended with ${note.code}` };
      default:
        return assertNever(note);
    }
  }

  private startAt(revision: number, { openedAtUs }: WatchSession): Problem | undefined {
    let newest = 0;
    for (const { returnedUs, result } of this.operations) {
      if (returnedUs === undefined || returnedUs > openedAtUs) continue;
      if (result !== undefined && result.kind !== 'failed') newest = Math.max(newest, result.revision);
    }
    this.nextWriteIndex = this.writeIndexAfter({ revision });
    this.deliveredRevision = revision;
    if (revision >= newest) return undefined;
    return createProblem(
      `starts after revision ${revision}, although revision ${newest} was acknowledged before the watch was opened`,
    );
  }

  private checkProgress(revision: number): Problem | undefined {
    const missing = this.watchedWrites[this.nextWriteIndex ?? this.watchedWrites.length];
    this.deliveredRevision = revision;
    if (missing === undefined || missing.revision > revision) return undefined;
    const message = `reports progress through ${revision}, but did not receive ${describeVersion(missing)}`;
    return { id: 'watchMark', message };
  }

  private checkChanges({ revision, events, more, isFirst }: ObservedBatch): Problem | undefined {
    // An interrupted resync is discarded.
    this.partialResync = undefined;
    if (this.nextWriteIndex === undefined)
      return createProblem(`received revision ${revision} before the watch had started`);
    if (isFirst === (this.watchedWrites[this.nextWriteIndex - 1]?.revision === revision)) {
      return createProblem(
        `received a batch of revision ${revision} wrongly marked as ${isFirst ? 'its first part' : 'a continuation'}`,
      );
    }
    for (const event of events) {
      const found = this.checkEvent(event, revision, this.nextWriteIndex);
      if (found !== undefined) return found;
      this.nextWriteIndex++;
    }
    this.deliveredRevision = more ? revision - 1 : revision;
    const next = this.watchedWrites[this.nextWriteIndex];
    if (more === (next?.revision === revision)) return undefined;
    return createProblem(
      more
        ? `is still waiting for the remaining events of revision ${revision}`
        : `treated revision ${revision} as complete without ${describeVersion(next)}`,
    );
  }

  private checkEvent(event: ObservedEvent, revision: number, next: number): Problem | undefined {
    const { key, entry, previous } = event;
    const expected = this.watchedWrites[next];
    const label = `revision ${event.revision}, key ${key}`;
    if (expected?.key !== key || expected.revision !== revision || event.revision !== revision) {
      const at = this.watchedWrites.findIndex((fact) => fact.key === key && fact.revision === event.revision);
      if (at < 0) return createProblem(`received ${label}, which was never written`);
      return createProblem(
        at < next ? `received ${label} twice` : `missed ${describeVersion(expected)}: it received ${label}`,
      );
    }
    if (!matchesVersion(entry, expected.deleted ? undefined : expected)) {
      return createProblem(`received ${label} as ${formatRecord(entry)}, not ${formatRecord(expected)}`);
    }
    const before = this.watch.previous ? this.timeline.versionAt(key, revision - 1) : undefined;
    if (matchesVersion(previous, before)) return undefined;
    return createProblem(
      `received the previous value of ${label} as ${formatRecord(previous)}, not ${formatRecord(before)}`,
    );
  }

  private checkResyncBatch(
    batch: ObservedBatch,
    compactedRevision: number,
    session: WatchSession,
  ): Problem | undefined {
    const { revision, events, more, isFirst, reason } = batch;
    const resync = (message: string): Problem => ({ id: 'watchResync', message });
    if (isFirst) {
      this.partialResync = { revision, records: [] };
      if (this.nextWriteIndex !== undefined && (reason === 'current' || compactedRevision <= this.deliveredRevision)) {
        return resync(
          `resynced at ${revision} unnecessarily (${reason}): it had received events through revision ${this.deliveredRevision}, and history is available from ${compactedRevision}`,
        );
      }
    }
    if (this.partialResync?.revision !== revision)
      return resync(`received part of the current state at revision ${revision}, for a resync that never began`);
    for (const { entry } of events) if (entry !== undefined) this.partialResync.records.push(entry);
    if (more) return undefined;
    const { records } = this.partialResync;
    this.partialResync = undefined;
    if (revision < this.deliveredRevision)
      return resync(`went back from revision ${this.deliveredRevision} to ${revision}`);
    const late = this.nextWriteIndex === undefined ? this.startAt(revision, session) : undefined;
    this.nextWriteIndex = this.writeIndexAfter({ revision });
    this.deliveredRevision = revision;
    return late ?? this.compareResync(records, revision, resync);
  }

  private compareResync(
    records: readonly ObservedRecord[],
    revision: number,
    resync: (message: string) => Problem,
  ): Problem | undefined {
    const expected = this.timeline
      .range(this.watch.prefix, Infinity, revision)
      .filter(({ key }) => key.startsWith(this.watch.prefix));
    for (let at = 0; at < Math.max(records.length, expected.length); at++) {
      const [record, fact] = [records[at], expected[at]];
      if (record?.key === fact?.key && matchesVersion(record, fact)) continue;
      const position = `entry ${at + 1} at revision ${revision}`;
      return resync(`${position} is ${formatRecord(record)}, not ${formatRecord(fact)}`);
    }
    return undefined;
  }

  private writeIndexAfter({ revision, sub = Infinity }: WatchPosition): number {
    const at = this.watchedWrites.findIndex(
      (fact) => fact.revision > revision || (fact.revision === revision && fact.sub > sub),
    );
    return at < 0 ? this.watchedWrites.length : at;
  }
}

function matchesVersion(record: ObservedRecord | undefined, fact: StoredVersion | undefined): boolean {
  if (record === undefined || fact === undefined) return record === fact;
  return (
    record.modRevision === fact.revision &&
    record.value === fact.value &&
    record.createRevision === fact.createRevision &&
    record.version === fact.version
  );
}

function describeVersion(fact: StoredVersion | undefined): string {
  if (fact === undefined) return 'nothing';
  return `${fact.deleted ? 'the deletion at ' : ''}revision ${fact.revision}, key ${fact.key}`;
}

function formatRecord(entry: ObservedRecord | StoredVersion | undefined): string {
  if (entry === undefined || ('deleted' in entry && entry.deleted)) return 'nothing';
  const { key, value, createRevision, version } = entry;
  const revision = 'revision' in entry ? entry.revision : entry.modRevision;
  return `${key} = ${value.slice(0, 40)} (${revision}, created at ${createRevision}, version ${version})`;
}
