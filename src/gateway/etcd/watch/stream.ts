// One call of etcd's Watch method: creates and cancels its watches, and reports their progress. Requests are
// handled one at a time, because clients match `created` responses to their requests by order.

import { exponentialBackoffMs } from '../../../base/backoff.js';
import type { TimerHandle } from '../../../base/env.js';
import { KvorumError } from '../../../base/errors.js';
import type { KeySpan, Revision } from '../../../kv/commands.js';
import type { WatchTransport } from '../../backend.js';
import { backendTimeoutMs, type EtcdContext } from '../context.js';
import { etcdErrors, type EtcdError } from '../errors.js';
import { parseSpan } from '../kv/keys.js';
import type { Message } from '../proto/schema.js';
import type { ReceivedRequests } from '../request-queue.js';
import type { EtcdCall, Handlers, ResponseStream } from '../service.js';
import { LargeRevisionPermit } from './large-revision-permit.js';
import { WatchCreationBudget } from './create-budget.js';
import { Watcher, type WatcherOwner, type WatchResponse } from './watcher.js';

/** The id in a response that concerns no single watch. */
const noWatchId = -1n;
/** A progress request that cannot be answered yet is checked again after a delay that doubles. */
const progressRetryMsMin = 5;
const progressRetryMsMax = 500;
/**
 * A progress request examines every watch of its stream. A stream with more watches than this is limited to
 * one such request per event-loop tick.
 */
const progressThrottleWatcherCount = 64;
/** Silent watches are looked for this many times in each `etcd.progressMs`. */
const checksPerProgressInterval = 5;
/** A stream without pings gets a heartbeat after this much silence, so that firewalls keep its connection. */
const defaultHeartbeatAfterMs = 15_000;

/** What all watch streams of a node share. */
interface SharedWatchResources {
  readonly largeRevisionPermit: LargeRevisionPermit;
  readonly watchCreationBudget: WatchCreationBudget;
}

export function watchService(context: EtcdContext): Handlers {
  const { timers } = context.backend.env;
  const shared = {
    largeRevisionPermit: new LargeRevisionPermit(),
    watchCreationBudget: new WatchCreationBudget(timers),
  };
  return {
    'Watch.Watch': (requests, call, out) => new WatchStream(context, shared, call, out).serve(requests),
  };
}

class WatchStream implements WatcherOwner, WatchTransport {
  readonly transport: WatchTransport = this;
  /** The stream asks its watches for their progress when it needs it. */
  readonly ignoresProgress = true;
  readonly context: EtcdContext;
  readonly largeRevisionPermit: LargeRevisionPermit;
  readonly call: EtcdCall;
  readonly responses: ResponseStream<WatchResponse>;
  private readonly watchCreationBudget: WatchCreationBudget;
  private readonly watchers = new Map<bigint, Watcher>();
  private readonly blockedWatchers = new Set<Watcher>();
  private nextWatchId = 0n;
  /** A read barrier has passed that began after the requests of this batch had arrived. */
  private lastBatchPastReadBarrier: number | undefined;
  /** Set while a progress request is unanswered (etcd#17507): the lowest revision that its response may name. */
  private pendingProgressRevision: Revision | undefined;
  private progressTimer: TimerHandle | undefined;
  private progressRetryCount = 0;
  private notifyTimer: TimerHandle | undefined;
  private heartbeatTimer: TimerHandle | undefined;
  private isProgressDeferred = false;
  private isHalfClosed = false;
  private isEnded = false;
  private finishServing: (error?: Error) => void = () => undefined;

  constructor(
    context: EtcdContext,
    shared: SharedWatchResources,
    call: EtcdCall,
    responses: ResponseStream<WatchResponse>,
  ) {
    this.context = context;
    this.largeRevisionPermit = shared.largeRevisionPermit;
    this.watchCreationBudget = shared.watchCreationBudget;
    this.call = call;
    this.responses = responses;
  }

  serve(requests: ReceivedRequests<Message<'WatchRequest'>>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.finishServing = (error) => (error === undefined ? resolve() : reject(error));
      if (this.call.isCancelled) return this.end();
      this.call.signal.addEventListener('abort', () => this.end());
      if (this.responses.sendHeartbeat !== undefined) this.scheduleHeartbeat(this.heartbeatAfterMs);
      this.handleRequests(requests).catch((error: unknown) => this.end(error as Error));
    });
  }

  /** The holder of the permit must complete its revision, or a stalled stream would block other streams. */
  get isWritable(): boolean {
    return this.responses.isWritable || this.largeRevisionPermit.isHeldOnTransport(this);
  }

  get isProgressPending(): boolean {
    return this.pendingProgressRevision !== undefined;
  }

  waitForDrain(): Promise<void> {
    return this.responses.waitForDrain();
  }

  fail(error: EtcdError): void {
    this.end(error);
  }

  rejectCreate(reason: string): void {
    this.responses.send({
      header: this.context.buildHeader(),
      watch_id: noWatchId,
      created: true,
      canceled: true,
      cancel_reason: reason,
    });
  }

  awaitWritable(watcher: Watcher): void {
    if (this.blockedWatchers.add(watcher).size > 1) return;
    void this.responses.waitForDrain().then(() => {
      const blocked = [...this.blockedWatchers];
      this.blockedWatchers.clear();
      for (const one of blocked) one.returnCredit();
    });
  }

  /**
   * Tries to answer a pending progress request. Under constant writes, the end of a delivery is when all
   * watches are most likely to be synced.
   */
  onDelivered(): void {
    if (this.pendingProgressRevision === undefined || this.isProgressDeferred) return;
    this.isProgressDeferred = true;
    queueMicrotask(() => {
      this.isProgressDeferred = false;
      this.respondToProgress();
    });
  }

  onClosed(watcher: Watcher): void {
    this.watchers.delete(watcher.id);
    this.endIfIdle();
  }

  private async handleRequests(requests: ReceivedRequests<Message<'WatchRequest'>>): Promise<void> {
    for await (const { create_request, cancel_request, progress_request } of requests) {
      if (!this.responses.isWritable) await this.responses.waitForDrain();
      if (this.isEnded) return;
      // The three fields are a `oneof`, so the decoder sets at most one of them.
      if (cancel_request !== undefined) this.watchers.get(cancel_request.watch_id)?.cancel();
      if (progress_request !== undefined) await this.requestProgress();
      const span = create_request && this.validateCreate(create_request);
      if (create_request === undefined || span === undefined) continue;
      // A create request usually waits for nothing, and each `await` would be a large part of its cost.
      const { batchNumber: batch } = requests;
      if (batch !== this.lastBatchPastReadBarrier && this.needsReadBarrier(create_request)) {
        await this.awaitReadBarrier();
        this.lastBatchPastReadBarrier = batch;
      }
      const admission = this.watchCreationBudget.take();
      if (admission !== undefined) await admission;
      if (this.isEnded) return;
      const response = this.createWatcher(create_request, span);
      if (response !== undefined) await response;
    }
    this.isHalfClosed = true;
    this.endIfIdle();
  }

  /** Returns the keys to watch, or else rejects the request. */
  private validateCreate(request: Message<'WatchCreateRequest'>): KeySpan | undefined {
    const { start_revision: start, watch_id: chosenId } = request;
    const span = parseSpan(request.key || '\0', request.range_end);
    if (start < 0) this.rejectCreate(etcdErrors.compacted.message);
    else if (span === undefined) this.rejectCreate('mvcc: watcher range is empty');
    else if (chosenId !== 0n && this.watchers.has(chosenId))
      this.rejectCreate('mvcc: duplicate watch ID provided on the WatchStream');
    else return span;
    return undefined;
  }

  /** This node may lag, and "now" must include every write that has completed (etcd#20221). */
  private needsReadBarrier({ start_revision: start }: Message<'WatchCreateRequest'>): boolean {
    const { context } = this;
    return start === 0 || start - 1 > context.cluster().revision;
  }

  /** Returns a promise if the request cannot be answered at once. */
  private createWatcher(request: Message<'WatchCreateRequest'>, span: KeySpan): Promise<void> | undefined {
    const { start_revision: start, watch_id: chosenId } = request;
    const applied = this.context.cluster().revision;
    const after = start === 0 ? applied : Math.min(start - 1, Number.MAX_SAFE_INTEGER);
    const watcher = new Watcher(this, chosenId || this.allocateWatchId(), request, Math.min(applied, after));
    this.watchers.set(watcher.id, watcher);
    if (request.progress_notify) this.scheduleNotifications();
    return watcher.open(span, after);
  }

  /** The barrier reveals nothing, so it needs no credentials. Each watch has its own access check. */
  private async awaitReadBarrier(): Promise<void> {
    try {
      await this.context.backend.awaitReadBarrier(backendTimeoutMs);
    } catch (error) {
      // The Go client gives up on "no leader", and resumes after any other UNAVAILABLE. It must resume if this
      // node is only stopping or replacing its data.
      const isLeaderless = KvorumError.is(error, 'TIMEOUT');
      throw isLeaderless && this.call.requiresLeader ? etcdErrors.noLeader : etcdErrors.timedOut;
    }
  }

  private allocateWatchId(): bigint {
    while (this.watchers.has(this.nextWatchId)) this.nextWatchId++;
    return this.nextWatchId++;
  }

  private async requestProgress(): Promise<void> {
    const { timers } = this.context.backend.env;
    if (this.progressTimer !== undefined) timers.clear(this.progressTimer);
    this.progressTimer = undefined;
    this.progressRetryCount = 0;
    this.pendingProgressRevision = this.context.reportedRevision;
    this.respondToProgress();
    if (this.isProgressPending) for (const watcher of this.watchers.values()) watcher.releaseHeldEvents();
    if (this.watchers.size > progressThrottleWatcherCount) await this.nextTick();
  }

  private nextTick(): Promise<void> {
    return new Promise((resolve) => this.context.backend.env.timers.defer(resolve));
  }

  /** Answers a progress request if one revision is true for all watches, and otherwise tries again soon. */
  private respondToProgress(): void {
    // Like etcd, a stream without watches does not answer.
    if (this.watchers.size === 0) this.pendingProgressRevision = undefined;
    if (this.pendingProgressRevision === undefined) return;
    const revision = this.minSyncedRevision();
    if (revision !== undefined && revision >= this.pendingProgressRevision) {
      this.pendingProgressRevision = undefined;
      this.responses.send({ header: this.context.buildHeader(revision), watch_id: noWatchId });
      return;
    }
    if (this.progressTimer !== undefined) return;
    const delayMs = exponentialBackoffMs(this.progressRetryCount++, progressRetryMsMin, progressRetryMsMax);
    this.progressTimer = this.context.backend.env.timers.set(delayMs, () => {
      this.progressTimer = undefined;
      this.respondToProgress();
    });
  }

  private minSyncedRevision(): Revision | undefined {
    let common: Revision | undefined;
    for (const watcher of this.watchers.values()) {
      const revision = watcher.syncedRevision();
      common ??= revision;
      if (revision === undefined || revision !== common) return undefined;
    }
    return common;
  }

  private scheduleNotifications(): void {
    const { context } = this;
    const { progressMs } = context.settings;
    this.notifyTimer ??= context.backend.env.timers.set(progressMs / checksPerProgressInterval, () => {
      this.notifyTimer = undefined;
      const silentSinceMs = context.nowMs() - progressMs;
      for (const watcher of this.watchers.values()) {
        if (!watcher.options.wantsProgress) continue;
        if (watcher.lastSentMs <= silentSinceMs && this.responses.isWritable) watcher.notifyProgress();
        this.scheduleNotifications();
      }
    });
  }

  private get heartbeatAfterMs(): number {
    return this.responses.heartbeatAfterMs ?? defaultHeartbeatAfterMs;
  }

  private scheduleHeartbeat(delayMs: number): void {
    this.heartbeatTimer = this.context.backend.env.timers.set(Math.ceil(delayMs), () => {
      let lastSentMs = -Infinity;
      for (const watcher of this.watchers.values()) lastSentMs = Math.max(lastSentMs, watcher.lastSentMs);
      const remainingMs = lastSentMs + this.heartbeatAfterMs - this.context.nowMs();
      if (remainingMs > 0) return this.scheduleHeartbeat(remainingMs);
      const [oldest] = this.watchers.values();
      if (this.responses.isWritable) oldest?.sendHeartbeat();
      this.scheduleHeartbeat(this.heartbeatAfterMs);
    });
  }

  private endIfIdle(): void {
    if (this.responses.endsWhenIdle && this.isHalfClosed && this.watchers.size === 0) this.end();
  }

  private end(error?: Error): void {
    if (this.isEnded) return;
    this.isEnded = true;
    const { timers } = this.context.backend.env;
    for (const timer of [this.progressTimer, this.notifyTimer, this.heartbeatTimer])
      if (timer !== undefined) timers.clear(timer);
    for (const watcher of this.watchers.values()) watcher.close();
    this.finishServing(error);
  }
}
