// Catches up unsynced watchers: sends them history, a page at a time, until they reach the synced
// watchers. If a watcher's revision was compacted, it gets the current state instead (resync), and never
// continues past the gap.
//
// Watchers are served round-robin. A page read for one is delivered to all whose position lies within it, so
// after a failover a thousand watchers cost little more than one.

import { assert, assertNever } from '../../base/assert.js';
import type { Clock, EventReporter, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import { subRevisionMax, type HistoryPosition } from '../../kv/records/schema.js';
import type { RangePage, RevisionBatch, StateMachine } from '../../kv/state-machine.js';
import { wireLimits } from '../../wire/limits.js';
import type { NodeEvent } from '../events.js';
import { encodePayload, type BatchSource } from './event-batch.js';
import { ReplayPacer } from './replay-pacer.js';
import type { UnsyncedState, ResyncState, Watcher } from './watcher.js';

export interface WatchCatchUpOptions {
  readonly stateMachine: Pick<StateMachine, 'revision' | 'recentRevisions' | 'readRevisions' | 'range'>;
  readonly clock: Clock;
  readonly timers: Timers;
  /** The revision through which synced watchers have received everything. */
  syncedRevision(): Revision;
  /**
   * Delivers revisions to the recipients, each from its own position and as far as its buffer allows. The
   * first recipient is always served. Returns those skipped for lack of time.
   */
  deliver(revisions: RevisionBatch, recipients: ReadonlySet<Watcher>): ReadonlySet<Watcher>;
  readonly sharePayload: BatchSource['getOrEncodePayload'];
  /** Whether there is memory to send another page. If not, `startQueuedReads` is called later. */
  mayRead(): boolean;
  /** Called when the watcher has received everything through `syncedRevision`. */
  onCaughtUp(watcher: Watcher): void;
  readonly report: EventReporter<NodeEvent>;
  /** Called when the store cannot be read. */
  onCorruption(error: Error): void;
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
  private readonly unsyncedWatchers = new Set<Watcher>();
  /** Watchers whose position is ahead of this node. */
  private readonly watchersAheadOfNode = new Set<Watcher>();
  /** Watchers that can receive more, in round-robin order. Those before `queueHead` have been served. */
  private queue: Watcher[] = [];
  private queueHead = 0;
  /** For each running read of the history after a revision, the other watchers that wait for it. */
  private readonly waitersByRevision = new Map<Revision, Set<Watcher>>();
  private readonly pacer: ReplayPacer;
  private activeReadCount = 0;
  private isHalted = false;

  constructor(options: WatchCatchUpOptions) {
    this.options = options;
    this.pacer = new ReplayPacer(options.clock, options.timers, (watcher) => this.scheduleIfUnsynced(watcher));
  }

  /** Starts catching up the watcher from `deliveryState`. */
  begin(watcher: Watcher, deliveryState: UnsyncedState | ResyncState): void {
    watcher.deliveryState = deliveryState;
    this.unsyncedWatchers.add(watcher);
    this.scheduleWatcher(watcher);
  }

  /** Sends the state at `revision`, followed by the changes after it. */
  beginResync(watcher: Watcher, revision: Revision, reason: ResyncState['reason']): void {
    watcher.enqueuePayload(encodePayload([{ kind: 'resync', revision, reason }]));
    if (revision === 0) {
      // A read at revision 0 would mean the latest revision, so handle the empty store here.
      watcher.enqueuePayload(encodePayload([{ kind: 'entries', records: [], more: false }]));
      this.begin(watcher, { kind: 'unsynced', position: { revision, sub: subRevisionMax } });
      return;
    }
    const start = watcher.group.ranges[0]?.start ?? '';
    this.begin(watcher, { kind: 'resyncing', revision, reason, rangeIndex: 0, start });
  }

  /** Resumes a blocked watcher. */
  resume(watcher: Watcher): void {
    watcher.isBlocked = false;
    this.scheduleIfUnsynced(watcher);
  }

  removeWatcher(watcher: Watcher): void {
    this.unsyncedWatchers.delete(watcher);
    this.watchersAheadOfNode.delete(watcher);
    this.pacer.forget(watcher);
  }

  /** Called when `syncedRevision` has advanced by this many revisions and changes. */
  onRevisionAdvanced(revisions: number, changes: number): void {
    this.pacer.onWritten(revisions, changes);
    if (this.watchersAheadOfNode.size === 0) return;
    const waiting = [...this.watchersAheadOfNode];
    this.watchersAheadOfNode.clear();
    for (const watcher of waiting) this.scheduleWatcher(watcher);
  }

  halt(): void {
    this.isHalted = true;
    this.pacer.halt();
  }

  private scheduleIfUnsynced(watcher: Watcher): void {
    if (this.unsyncedWatchers.has(watcher)) this.scheduleWatcher(watcher);
  }

  /** Decides the next step for a watcher whose position has changed: wait, become synced, or queue a read. */
  private scheduleWatcher(watcher: Watcher): void {
    const { deliveryState } = watcher;
    if (deliveryState.kind === 'unsynced') {
      const { revision, sub } = deliveryState.position;
      const syncedRevision = this.options.syncedRevision();
      if (revision > syncedRevision) {
        this.watchersAheadOfNode.add(watcher);
        return;
      }
      if (revision === syncedRevision && sub === subRevisionMax) {
        this.removeWatcher(watcher);
        this.options.onCaughtUp(watcher);
        return;
      }
    }
    // Do not read for a watcher whose buffer is full: the data would have to be read again.
    if (!watcher.hasCapacity) watcher.isBlocked = true;
    if (watcher.isBlocked || watcher.isQueued || this.pacer.isPaused(watcher)) return;
    watcher.isQueued = true;
    this.queue.push(watcher);
    this.startQueuedReads();
  }

  /** Starts reads for the queued watchers. */
  startQueuedReads(): void {
    while (this.activeReadCount < concurrentReadsMax && !this.isHalted) {
      if (this.queueHead < this.queue.length && !this.options.mayRead()) return;
      const watcher = this.takeNext();
      if (watcher === undefined) return;
      watcher.isQueued = false;
      if (!this.unsyncedWatchers.has(watcher) || watcher.isBlocked || this.pacer.isPaused(watcher)) continue;
      const { deliveryState } = watcher;
      switch (deliveryState.kind) {
        case 'unsynced':
          this.readHistory(watcher, deliveryState.position);
          break;
        case 'resyncing':
          this.readResyncPage(watcher, deliveryState);
          break;
        case 'starting':
        case 'synced':
          break;
        default:
          assertNever(deliveryState);
      }
    }
  }

  private onReadEnded(): void {
    assert(this.activeReadCount > 0, 'a read for a watcher ended twice');
    this.activeReadCount--;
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
    const isShared = position.sub === subRevisionMax;
    const running = isShared ? this.waitersByRevision.get(position.revision) : undefined;
    if (running !== undefined) return void running.add(watcher);
    const waiters = new Set<Watcher>();
    if (isShared) this.waitersByRevision.set(position.revision, waiters);
    const through = this.options.syncedRevision();
    this.activeReadCount++;
    this.options.stateMachine.readRevisions(position, through, (error, page) => {
      this.onReadEnded();
      if (isShared) this.waitersByRevision.delete(position.revision);
      if (this.isHalted) return;
      if (error === undefined)
        this.deliverPage(position, page.throughRevision < through ? page : this.withRecentRevisions(page), watcher);
      else if (this.unsyncedWatchers.has(watcher)) this.onReadFailed(watcher, error);
      for (const waiter of waiters) {
        if (error === undefined || !isAtPosition(waiter, position)) this.scheduleIfUnsynced(waiter);
        else if (this.unsyncedWatchers.has(waiter)) this.onReadFailed(waiter, error);
      }
      this.startQueuedReads();
    });
  }

  /**
   * Extends the last page by the revisions applied while it was read. Under constant writes, a watcher would
   * otherwise always be one read behind, and never become synced.
   */
  private withRecentRevisions(page: RevisionBatch): RevisionBatch {
    const newest = this.options.stateMachine.recentRevisions(page.throughRevision);
    if (newest === undefined || newest.throughRevision > this.options.syncedRevision()) return page;
    return { versions: [...page.versions, ...newest.versions], throughRevision: newest.throughRevision };
  }

  private deliverPage(from: HistoryPosition, page: RevisionBatch, reader: Watcher): void {
    assert(page.throughRevision <= this.options.syncedRevision(), 'a page of history is ahead of the synced watchers');
    // The watcher that triggered the read is served first.
    const recipients = new Set<Watcher>(
      this.unsyncedWatchers.has(reader) && isAtPosition(reader, from) ? [reader] : [],
    );
    for (const watcher of this.unsyncedWatchers) {
      if (watcher.isBlocked || watcher.deliveryState.kind !== 'unsynced') continue;
      const { revision, sub } = watcher.deliveryState.position;
      // A read that starts within a revision serves only the watcher that triggered it.
      const isWithin = sub === subRevisionMax && revision >= from.revision && revision < page.throughRevision;
      if (isWithin && from.sub === subRevisionMax) recipients.add(watcher);
    }
    const skipped = this.options.deliver(page, recipients);
    const isLast = page.throughRevision >= this.options.syncedRevision();
    for (const watcher of recipients) {
      // A blocked or skipped watcher stays at the position it has reached.
      if (!watcher.isBlocked && !skipped.has(watcher)) {
        watcher.deliveryState = { kind: 'unsynced', position: { revision: page.throughRevision, sub: subRevisionMax } };
      }
      if (!isLast && !skipped.has(watcher)) this.pacer.charge(watcher, countDeliveredChanges(page, watcher));
    }
    let caughtUp = 0;
    for (const watcher of recipients) {
      this.scheduleIfUnsynced(watcher);
      if (!this.unsyncedWatchers.has(watcher)) caughtUp++;
    }
    this.options.report({ kind: 'historyTold', watches: recipients.size, caughtUp });
  }

  private readResyncPage(watcher: Watcher, deliveryState: ResyncState): void {
    const { ranges, keysOnly } = watcher.group;
    const { revision, rangeIndex, start } = deliveryState;
    const query = { start, end: ranges[rangeIndex]?.end, revision, keysOnly, reverse: false };
    const limits = { limit: wireLimits.pageRecordsMax, pageRecordsMax, pageBytesMax };
    this.activeReadCount++;
    this.options.stateMachine.range({ ...query, ...limits }, (error, page) => {
      this.onReadEnded();
      if (this.isHalted) return;
      // The watcher may have been closed or rewound during the read.
      if (this.unsyncedWatchers.has(watcher) && watcher.deliveryState === deliveryState) {
        if (error === undefined) this.deliverResyncPage(watcher, deliveryState, page);
        else this.onReadFailed(watcher, error);
      }
      this.startQueuedReads();
    });
  }

  private deliverResyncPage(watcher: Watcher, deliveryState: ResyncState, { records, more }: RangePage): void {
    const { revision, rangeIndex } = deliveryState;
    const next = watcher.group.ranges[rangeIndex + 1];
    const last = records.at(-1);
    const isLast = !more && next === undefined;
    // A page holds every key from its first to its last, so these and the revision identify it.
    const cacheKey = (): string =>
      JSON.stringify([revision, watcher.group.keysOnly, isLast, records[0]?.key, last?.key]);
    const bytes = records.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    const payload = this.options.sharePayload(cacheKey, bytes, () => [{ kind: 'entries', records, more: !isLast }]);
    watcher.enqueuePayload(payload, deliveryState);
    if (isLast) watcher.deliveryState = { kind: 'unsynced', position: { revision, sub: subRevisionMax } };
    else if (more && last !== undefined) watcher.deliveryState = { ...deliveryState, start: `${last.key}\x00` };
    else watcher.deliveryState = { ...deliveryState, rangeIndex: rangeIndex + 1, start: next?.start ?? '' };
    if (!watcher.hasCapacity) watcher.isBlocked = true;
    this.scheduleWatcher(watcher);
  }

  /** Handles a read that failed because the revision was compacted or the store is unreadable. */
  private onReadFailed(watcher: Watcher, error: Error): void {
    const { deliveryState } = watcher;
    // Use the latest revision, because compaction may have passed `syncedRevision` too.
    const { revision } = this.options.stateMachine;
    if (!KvorumError.is(error, 'COMPACTED')) this.options.onCorruption(error);
    else if (deliveryState.kind === 'resyncing') this.beginResync(watcher, revision, deliveryState.reason);
    else if (watcher.resyncsIfCompacted) this.beginResync(watcher, revision, 'compacted');
    else watcher.sink.end(error.code, error.message);
  }
}

/** How many of the page's changes lie before the watcher's position. */
function countDeliveredChanges({ versions }: RevisionBatch, { deliveryState }: Watcher): number {
  if (deliveryState.kind !== 'unsynced') return 0;
  const { revision, sub } = deliveryState.position;
  return (
    versions.findLastIndex((one) => one.modRevision < revision || (one.modRevision === revision && one.sub <= sub)) + 1
  );
}

function isAtPosition({ isBlocked, deliveryState }: Watcher, { revision, sub }: HistoryPosition): boolean {
  if (isBlocked || deliveryState.kind !== 'unsynced') return false;
  return deliveryState.position.revision === revision && deliveryState.position.sub === sub;
}
