// Catches up unsynced watchers: sends them history, a page at a time, until they reach the synced (live)
// watchers. If a watcher's revision was compacted, it gets the current state instead (resync), and never
// continues past the gap.
//
// Watchers are served round-robin. A page read for one is delivered to all whose position lies within it, so
// after a failover a thousand watchers cost little more than one.

import { assertNever } from '../../base/assert.js';
import type { Report } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import { subRevisionMax, type HistoryPosition } from '../../kv/records/schema.js';
import type { RangePage, RevisionBatch, StateMachine } from '../../kv/state-machine.js';
import { wireLimits } from '../../wire/limits.js';
import type { NodeEvent } from '../events.js';
import { encodePayload, type BatchSource } from './event-batch.js';
import type { UnsyncedState, ResyncState, Watcher } from './watcher.js';

export interface WatchCatchUpOptions {
  readonly stateMachine: Pick<StateMachine, 'revision' | 'readRevisions' | 'range'>;
  /** The revision through which synced watchers have received everything. */
  syncedRevision(): Revision;
  /**
   * Delivers revisions to the listeners, each from its own position and as far as its buffer allows. The
   * first listener is always served. Returns those skipped for lack of time.
   */
  deliver(found: RevisionBatch, listeners: ReadonlySet<Watcher>): ReadonlySet<Watcher>;
  readonly sharePayload: BatchSource['sharePayload'];
  /** Whether there is memory to send another page. If not, `advance` is called later. */
  mayRead(): boolean;
  /** Called when the watcher has received everything through `syncedRevision`. */
  caughtUp(watcher: Watcher): void;
  readonly report: Report<NodeEvent>;
  /** Called when the store cannot be read. */
  corrupted(error: Error): void;
}

/** Concurrent store reads. */
const concurrentReadsMax = 4;
/**
 * How many already served watchers may stay at the front of the queue before the array is trimmed. Trimming
 * is batched because removing an array's first element takes linear time.
 */
const queueTrimThreshold = 4_096;
/** Bytes of entries per payload. A single larger entry is allowed. */
const pageBytesMax = 65_536;
const pageRecordsMax = 1_000;

export class WatchCatchUp {
  private readonly options: WatchCatchUpOptions;
  /** Watchers that are catching up or resyncing. */
  private readonly watchers = new Set<Watcher>();
  /** Watchers whose position is ahead of this node. */
  private readonly watchersAhead = new Set<Watcher>();
  /** Watchers that can receive more, in round-robin order. Those before `queueHead` have been served. */
  private queue: Watcher[] = [];
  private queueHead = 0;
  private activeReadCount = 0;
  private isHalted = false;

  constructor(options: WatchCatchUpOptions) {
    this.options = options;
  }

  /** Starts catching up the watcher from `progress`. */
  begin(watcher: Watcher, progress: UnsyncedState | ResyncState): void {
    watcher.progress = progress;
    this.watchers.add(watcher);
    this.schedule(watcher);
  }

  /** Sends the state at `revision`, followed by the changes after it. */
  beginResync(watcher: Watcher, revision: Revision, reason: ResyncState['reason']): void {
    watcher.enqueuePayload(encodePayload([{ kind: 'resync', revision, reason }]));
    if (revision === 0) {
      // A read at revision 0 would mean the latest revision, so handle the empty store here.
      watcher.enqueuePayload(encodePayload([{ kind: 'entries', records: [], more: false }]));
      this.begin(watcher, { kind: 'behind', position: { revision, sub: subRevisionMax } });
      return;
    }
    const start = watcher.group.ranges[0]?.start ?? '';
    this.begin(watcher, { kind: 'entries', revision, reason, rangeIndex: 0, start });
  }

  /** Resumes a blocked watcher. */
  resume(watcher: Watcher): void {
    watcher.isBlocked = false;
    if (this.watchers.has(watcher)) this.schedule(watcher);
  }

  forget(watcher: Watcher): void {
    this.watchers.delete(watcher);
    this.watchersAhead.delete(watcher);
  }

  /** Called when `syncedRevision` has advanced. */
  onRevisionAdvanced(): void {
    if (this.watchersAhead.size === 0) return;
    const waiting = [...this.watchersAhead];
    this.watchersAhead.clear();
    for (const watcher of waiting) this.schedule(watcher);
  }

  halt(): void {
    this.isHalted = true;
  }

  /** Decides the next step for a watcher whose position has changed: wait, become synced, or queue a read. */
  private schedule(watcher: Watcher): void {
    const { progress } = watcher;
    if (progress.kind === 'behind') {
      const { revision, sub } = progress.position;
      const syncedRevision = this.options.syncedRevision();
      if (revision > syncedRevision) {
        this.watchersAhead.add(watcher);
        return;
      }
      if (revision === syncedRevision && sub === subRevisionMax) {
        this.watchers.delete(watcher);
        this.options.caughtUp(watcher);
        return;
      }
    }
    // Do not read for a watcher whose buffer is full: the data would have to be read again.
    if (!watcher.hasCapacity) watcher.isBlocked = true;
    if (watcher.isBlocked || watcher.isQueued) return;
    watcher.isQueued = true;
    this.queue.push(watcher);
    this.advance();
  }

  /** Starts reads for the queued watchers. */
  advance(): void {
    while (this.activeReadCount < concurrentReadsMax && !this.isHalted) {
      if (this.queueHead < this.queue.length && !this.options.mayRead()) return;
      const watcher = this.takeNext();
      if (watcher === undefined) return;
      watcher.isQueued = false;
      if (!this.watchers.has(watcher) || watcher.isBlocked) continue;
      const { progress } = watcher;
      switch (progress.kind) {
        case 'behind':
          this.readHistory(watcher, progress.position);
          break;
        case 'entries':
          this.readResyncPage(watcher, progress);
          break;
        case 'starting':
        case 'live':
          break;
        default:
          assertNever(progress);
      }
    }
  }

  private takeNext(): Watcher | undefined {
    const watcher = this.queue[this.queueHead++];
    if (this.queueHead >= this.queue.length || this.queueHead > queueTrimThreshold) {
      this.queue = this.queue.slice(this.queueHead);
      this.queueHead = 0;
    }
    return watcher;
  }

  /** Reads one page of history after `position`, for all watchers whose position lies within it. */
  private readHistory(watcher: Watcher, position: HistoryPosition): void {
    this.activeReadCount++;
    this.options.stateMachine.readRevisions(position, this.options.syncedRevision(), (error, found) => {
      this.activeReadCount--;
      if (this.isHalted) return;
      if (error === undefined) this.deliverPage(position, found, watcher);
      else if (this.watchers.has(watcher)) this.onReadFailed(watcher, error);
      this.advance();
    });
  }

  private deliverPage(from: HistoryPosition, found: RevisionBatch, reader: Watcher): void {
    // The watcher that triggered the read is served first.
    const listeners = new Set<Watcher>(this.watchers.has(reader) && isAtPosition(reader, from) ? [reader] : []);
    for (const watcher of this.watchers) {
      if (watcher.isBlocked || watcher.progress.kind !== 'behind') continue;
      const { revision, sub } = watcher.progress.position;
      // A read that starts within a revision serves only the watcher that triggered it.
      const isWithin = sub === subRevisionMax && revision >= from.revision && revision < found.throughRevision;
      if (isWithin && from.sub === subRevisionMax) listeners.add(watcher);
    }
    const skipped = this.options.deliver(found, listeners);
    let caughtUp = 0;
    for (const watcher of listeners) {
      // A blocked or skipped watcher stays at the position it has reached.
      if (!watcher.isBlocked && !skipped.has(watcher)) {
        watcher.progress = { kind: 'behind', position: { revision: found.throughRevision, sub: subRevisionMax } };
      }
      this.schedule(watcher);
      if (!this.watchers.has(watcher)) caughtUp++;
    }
    this.options.report({ kind: 'historyTold', watches: listeners.size, caughtUp });
  }

  private readResyncPage(watcher: Watcher, progress: ResyncState): void {
    const { ranges, keysOnly } = watcher.group;
    const { revision, rangeIndex, start } = progress;
    const query = { start, end: ranges[rangeIndex]?.end, revision, keysOnly, reverse: false };
    const limits = { limit: wireLimits.pageRecordsMax, pageRecordsMax, pageBytesMax };
    this.activeReadCount++;
    this.options.stateMachine.range({ ...query, ...limits }, (error, page) => {
      this.activeReadCount--;
      if (this.isHalted) return;
      // The watcher may have been closed or rewound during the read.
      if (this.watchers.has(watcher) && watcher.progress === progress) {
        if (error === undefined) this.deliverResyncPage(watcher, progress, page);
        else this.onReadFailed(watcher, error);
      }
      this.advance();
    });
  }

  private deliverResyncPage(watcher: Watcher, progress: ResyncState, { records, more }: RangePage): void {
    const { revision, rangeIndex } = progress;
    const next = watcher.group.ranges[rangeIndex + 1];
    const last = records.at(-1);
    const isLast = !more && next === undefined;
    // A page holds every key from its first to its last, so these and the revision identify it.
    const name = (): string => JSON.stringify([revision, watcher.group.keysOnly, isLast, records[0]?.key, last?.key]);
    const bytes = records.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    const payload = this.options.sharePayload(name, bytes, () => [{ kind: 'entries', records, more: !isLast }]);
    watcher.enqueuePayload(payload, progress);
    if (isLast) watcher.progress = { kind: 'behind', position: { revision, sub: subRevisionMax } };
    else if (more && last !== undefined) watcher.progress = { ...progress, start: `${last.key}\x00` };
    else watcher.progress = { ...progress, rangeIndex: rangeIndex + 1, start: next?.start ?? '' };
    if (!watcher.hasCapacity) watcher.isBlocked = true;
    this.schedule(watcher);
  }

  /** Handles a read that failed because the revision was compacted or the store is unreadable. */
  private onReadFailed(watcher: Watcher, error: Error): void {
    const { progress } = watcher;
    // Use the latest revision, because compaction may have passed `syncedRevision` too.
    const { revision } = this.options.stateMachine;
    if (!KvorumError.is(error, 'COMPACTED')) this.options.corrupted(error);
    else if (progress.kind === 'entries') this.beginResync(watcher, revision, progress.reason);
    else if (watcher.resyncsIfCompacted) this.beginResync(watcher, revision, 'compacted');
    else watcher.sink.end(error.code, error.message);
  }
}

function isAtPosition({ isBlocked, progress }: Watcher, { revision, sub }: HistoryPosition): boolean {
  if (isBlocked || progress.kind !== 'behind') return false;
  return progress.position.revision === revision && progress.position.sub === sub;
}
