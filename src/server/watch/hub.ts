// The watches of a replica. Applied changes are delivered immediately to all synced (live) watchers, as
// payloads shared within each watcher group. A watcher whose buffer is full becomes unsynced and later
// catches up from history, so a slow watcher is never dropped and never blocks others.
//
// Each change is delivered exactly once and in order: every watcher tracks its history position, and becomes
// synced only at exactly the position of the synced watchers.

import type { Clock, Millis, Report, TimerHandle, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import { subMax } from '../../kv/records/schema.js';
import type { Revisions, StateMachine } from '../../kv/state-machine.js';
import { decodeWatchRequest, type WatchRequest } from '../../wire/clients/watches.js';
import type { NodeEvent } from '../events.js';
import type { StreamOut, StreamSource, StreamTopic } from '../front/streams.js';
import { Audiences } from './audiences.js';
import { payloadOf, type Bundle, type Payload } from './bundle.js';
import { FromHistory } from './from-history.js';
import { live, Watcher, type Audience, type Behind, type Progress, type WatcherOwner } from './watcher.js';

export interface WatchHubOptions {
  readonly stateMachine: Pick<
    StateMachine,
    'revision' | 'recentRevisions' | 'readRevisions' | 'previousOf' | 'range'
  >;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly sliceMs: Millis;
  /**
   * The interval between read barriers. After twice this long without a confirmed one, watches are reported
   * as stalled.
   */
  readonly confirmMs: Millis;
  /**
   * Bytes buffered for all watchers together. Above it, the buffers of those that have not read for longest
   * are dropped and later refilled from history.
   */
  readonly waitingBytesMax: number;
  /** Random, so that clients cannot choose ranges that make the index slow. */
  readonly seed: number;
  /**
   * Calls `reached` once the state includes everything committed before the call. Returns a function that
   * cancels.
   */
  awaitReadPoint(reached: () => void): () => void;
  readonly report: Report<NodeEvent>;
  /** Called when the store cannot be read. */
  damaged(error: Error): void;
}

const haltWords = 'the node is stopping or replacing its data; try another node';
/**
 * The budget of one delivery pass, in time slices and bytes. The remaining watchers catch up from history.
 */
const tellSlices = 5;
const tellBytesMax = 16 * 1_048_576;
/** Each idle watcher gets a progress notification at this interval. */
const markMs = 2_000;
/** Progress notifications are spread over this many batches per interval. */
const portions = 20;

export class WatchHub implements StreamTopic, WatcherOwner {
  private readonly options: WatchHubOptions;
  private readonly audiences: Audiences;
  private readonly watchers: Watcher[] = [];
  private readonly fromHistory: FromHistory;
  /** All synced watchers have received everything through this revision. */
  private liveThrough: Revision;
  private liveCount = 0;
  private waitingBytes = 0;
  private readCount = 0;
  private isTellScheduled = false;
  private nextMarked = 0;
  private markTimer: TimerHandle | undefined;
  private lastMark:
    { readonly revision: Revision; readonly state: string; readonly payload: Payload } | undefined;
  /** When the newest confirmed read barrier was requested. */
  private confirmedFromMs: Millis;
  private isConfirming = false;
  private isHalted = false;

  constructor(options: WatchHubOptions) {
    this.options = options;
    this.audiences = new Audiences(options.seed);
    this.liveThrough = options.stateMachine.revision;
    this.confirmedFromMs = options.clock.nowMs();
    this.fromHistory = new FromHistory({
      stateMachine: options.stateMachine,
      liveThrough: () => this.liveThrough,
      tell: (found, listeners) => this.tellListeners(found, listeners),
      caughtUp: (watcher) => this.join(watcher),
      report: options.report,
      damaged: options.damaged,
    });
  }

  /** The numbers of synced and unsynced watchers. */
  get figures(): Readonly<Record<'live' | 'behind', number>> {
    return { live: this.liveCount, behind: this.watchers.length - this.liveCount };
  }

  open(argument: Uint8Array, out: StreamOut): StreamSource {
    const request = decodeWatchRequest(argument);
    if (this.isHalted) throw new KvorumError('UNAVAILABLE', haltWords);
    const audience = this.audiences.of(request);
    const watcher = new Watcher(audience, request.resync, out, this);
    audience.watchers.add(watcher);
    watcher.listedAt = this.watchers.length;
    this.watchers.push(watcher);
    if (this.watchers.length === 1) this.beginConfirming();
    this.armMarks();
    this.begin(watcher, request);
    return watcher;
  }

  /** Called when the state machine has applied more entries. */
  applied(): void {
    if (this.isHalted || this.isTellScheduled) return;
    if (this.watchers.length > 0) this.tellNewest();
    else this.liveThrough = this.options.stateMachine.revision;
  }

  /** Ends all watches when the replica stops. Clients resume them on another node. */
  halt(): void {
    this.isHalted = true;
    this.fromHistory.halt();
    if (this.markTimer !== undefined) this.options.timers.clear(this.markTimer);
    for (const { out } of [...this.watchers]) {
      out.end('UNAVAILABLE', haltWords);
    }
  }

  private begin(watcher: Watcher, { from, revision, sub }: WatchRequest): void {
    if (from === 'place') {
      watcher.put(payloadOf([{ kind: 'begun', revision }]));
      const place = { revision, sub: revision === 0 ? subMax : sub };
      this.fromHistory.begin(watcher, { kind: 'behind', place });
      return;
    }
    watcher.cancelStart = this.options.awaitReadPoint(() => {
      const newest = this.options.stateMachine.revision;
      if (from === 'current') return this.fromHistory.beginEntries(watcher, newest, 'current');
      watcher.put(payloadOf([{ kind: 'begun', revision: newest }]));
      this.fromHistory.begin(watcher, behind(newest));
    });
  }

  // ---- delivery of new changes

  /** Delivers newly applied revisions for one time slice, and defers the rest to a later tick. */
  private tellNewest(): void {
    const { stateMachine, clock, sliceMs } = this.options;
    const startedMs = clock.nowMs();
    while (this.liveThrough < stateMachine.revision) {
      const before = behind(this.liveThrough);
      const found = this.liveCount === 0 ? undefined : stateMachine.recentRevisions(this.liveThrough);
      // Advance before delivering, so that a watcher whose buffer fills up counts as unsynced.
      this.liveThrough = found?.through ?? stateMachine.revision;
      if (found === undefined) {
        this.loseTouch(before);
      } else {
        this.tellLive(found, before);
        if (clock.nowMs() - startedMs >= sliceMs) break;
      }
    }
    this.fromHistory.moved();
    if (this.liveThrough < stateMachine.revision) this.tellLater();
  }

  private tellLater(): void {
    this.isTellScheduled = true;
    this.options.timers.defer(() => {
      this.isTellScheduled = false;
      if (!this.isHalted) this.tellNewest();
    });
  }

  /** Makes all watchers unsynced, because the revisions that they need next are no longer in memory. */
  private loseTouch(last: Behind): void {
    if (this.liveCount === 0) return;
    for (const watcher of this.watchers) if (watcher.progress.kind === 'live') this.leave(watcher, last);
  }

  /** Delivers to the synced watchers, which are all at `before`. Those beyond the budget become unsynced. */
  private tellLive(found: Revisions, before: Behind): void {
    const isSpent = this.allowance();
    for (const [audience, bundle] of this.gather(found, undefined)) {
      for (const watcher of audience.watchers) {
        if (watcher.progress.kind !== 'live') continue;
        if (isSpent()) this.leave(watcher, before);
        else this.give(watcher, bundle, before);
      }
    }
    this.reclaim();
  }

  /** See `FromHistoryOptions.tell`. */
  private tellListeners(found: Revisions, listeners: ReadonlySet<Watcher>): ReadonlySet<Watcher> {
    const left = new Set<Watcher>();
    const isSpent = this.allowance();
    const wanted = new Set<Audience>();
    for (const { audience } of listeners) wanted.add(audience);
    const [first] = listeners;
    for (const [audience, bundle] of this.gather(found, wanted)) {
      if (first?.audience === audience) this.give(first, bundle, undefined);
      for (const watcher of audience.watchers) {
        if (watcher === first || !listeners.has(watcher)) continue;
        if (isSpent()) left.add(watcher);
        else this.give(watcher, bundle, undefined);
      }
    }
    this.reclaim();
    return left;
  }

  private gather(
    found: Revisions,
    wanted: ReadonlySet<Audience> | undefined,
  ): ReturnType<Audiences['gather']> {
    return this.audiences.gather(found, wanted, (version) => this.options.stateMachine.previousOf(version));
  }

  /**
   * Returns a function that reports whether the delivery budget is spent. It never is for the first watcher.
   */
  private allowance(): () => boolean {
    const { clock, sliceMs } = this.options;
    const endMs = clock.nowMs() + tellSlices * sliceMs;
    const bytesMax = this.waitingBytes + tellBytesMax;
    let told = 0;
    let isSpent = false;
    return () => {
      // Reading the clock costs as much as serving one watcher.
      if (!isSpent && ++told % 16 === 0) isSpent = clock.nowMs() >= endMs;
      isSpent ||= this.waitingBytes > bytesMax;
      return isSpent;
    };
  }

  /** Buffers as much of the batch as the watcher has space for. */
  private give(watcher: Watcher, bundle: Bundle, liveFrom: Behind | undefined): void {
    let progress = liveFrom ?? watcher.progress;
    if (progress.kind !== 'behind') return;
    let at = bundle.indexBehind(progress.place);
    while (at < bundle.length && watcher.hasRoom) {
      const { payload, place, next } = bundle.partFrom(at);
      watcher.put(payload, progress);
      progress = { kind: 'behind', place };
      at = next;
    }
    watcher.isBlocked = at < bundle.length;
    if (liveFrom === undefined) watcher.progress = progress;
    else if (watcher.isBlocked) this.leave(watcher, progress);
  }

  // ---- buffered payloads

  holds(bytes: number): void {
    this.waitingBytes += bytes;
  }

  reads(watcher: Watcher): void {
    watcher.readAt = ++this.readCount;
    if (watcher.isBlocked && watcher.hasRoom) this.fromHistory.goOn(watcher);
  }

  closed(watcher: Watcher): void {
    const { listedAt } = watcher;
    if (watcher.progress.kind === 'live') this.liveCount--;
    this.fromHistory.forget(watcher);
    const last = this.watchers.pop();
    if (last !== undefined && last !== watcher) {
      this.watchers[listedAt] = last;
      last.listedAt = listedAt;
    }
    watcher.listedAt = -1;
    watcher.cancelStart();
    this.audiences.remove(watcher);
  }

  /** Drops the buffers of the watchers that have not read for longest. They catch up from history later. */
  private reclaim(): void {
    const { waitingBytesMax } = this.options;
    if (this.waitingBytes <= waitingBytesMax) return;
    const holders = this.watchers.filter(({ isIdle }) => !isIdle).sort((a, b) => a.readAt - b.readAt);
    // The most recent reader keeps its buffer, so one watcher makes progress however low the limit is.
    for (const watcher of holders.slice(0, -1)) {
      if (this.waitingBytes <= waitingBytesMax / 2) return;
      const isLive = watcher.progress.kind === 'live';
      const progress = watcher.takeBack();
      if (progress === undefined) continue;
      if (isLive) this.liveCount--;
      this.fromHistory.begin(watcher, progress);
    }
  }

  // ---- synced and unsynced watchers

  /** Marks a watcher as synced. It must have received everything through `liveThrough`. */
  private join(watcher: Watcher): void {
    watcher.progress = live;
    this.liveCount++;
    this.mark(watcher);
  }

  private leave(watcher: Watcher, progress: Behind): void {
    this.liveCount--;
    this.options.report({ kind: 'watchFellBehind' });
    this.fromHistory.begin(watcher, progress);
  }

  // ---- progress notifications

  private armMarks(): void {
    if (this.markTimer !== undefined || this.isHalted || this.watchers.length === 0) return;
    this.markTimer = this.options.timers.set(markMs / portions, () => {
      this.markTimer = undefined;
      if (this.isHalted) return;
      this.confirm();
      const count = Math.ceil(this.watchers.length / portions);
      for (let marked = 0; marked < count; marked++) {
        if (this.nextMarked >= this.watchers.length) this.nextMarked = 0;
        const watcher = this.watchers[this.nextMarked++];
        // Buffered payloads already show progress.
        if (watcher?.isIdle === true) this.mark(watcher);
      }
      this.armMarks();
    });
  }

  private mark(watcher: Watcher): void {
    const isLive = watcher.progress.kind === 'live';
    const revision = isLive ? this.liveThrough : toldThrough(watcher.progress);
    const state = this.isStalled ? 'stalled' : isLive ? 'live' : 'catchingUp';
    // Consecutive watchers usually get the same payload, so it is cached.
    if (this.lastMark?.revision !== revision || this.lastMark.state !== state) {
      this.lastMark = { revision, state, payload: payloadOf([{ kind: 'mark', revision, state }]) };
    }
    watcher.put(this.lastMark.payload);
  }

  private get isStalled(): boolean {
    const { clock, confirmMs } = this.options;
    return clock.nowMs() - this.confirmedFromMs > 2 * confirmMs;
  }

  /**
   * No barriers run without watchers, so the first watcher must not see a stall, unless a barrier is still
   * pending.
   */
  private beginConfirming(): void {
    const { clock, confirmMs } = this.options;
    if (this.isConfirming) return;
    this.confirmedFromMs = Math.max(this.confirmedFromMs, clock.nowMs() - confirmMs);
    this.confirm();
  }

  /** Runs a read barrier when one is due, to check that this node is still up to date. */
  private confirm(): void {
    const { clock, confirmMs } = this.options;
    const askedMs = clock.nowMs();
    if (this.isConfirming || askedMs - this.confirmedFromMs < confirmMs) return;
    this.isConfirming = true;
    this.options.awaitReadPoint(() => {
      this.isConfirming = false;
      this.confirmedFromMs = askedMs;
    });
  }
}

function behind(revision: Revision): Behind {
  return { kind: 'behind', place: { revision, sub: subMax } };
}

/** The last revision delivered completely. 0 during a resync, because a partial state does not count. */
function toldThrough(progress: Progress): Revision {
  if (progress.kind !== 'behind') return 0;
  const { revision, sub } = progress.place;
  return sub === subMax ? revision : Math.max(0, revision - 1);
}
