// Runs the watches of the HTTP and etcd APIs on the node, in process. The node produces events in the middle
// of its own work, so the events are queued and passed to their readers afterwards, in deferred steps.
//
// A write to a reader's socket costs far more than one more event in it. While the node delivers to many readers,
// a watch that has just had events therefore collects its next ones for a few milliseconds.

import type { Millis, TimerHandle } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { ScheduledCall } from '../base/scheduled-call.js';
import { createObjectCache } from '../base/sharing.js';
import { errorFromResponse, createRejectedStream, validateStreamRequest } from '../client/internal.js';
import type { Revision } from '../kv/commands.js';
import type { Principal } from '../server/api/caller.js';
import type { StreamData, StreamEnd } from '../wire/clients/responses.js';
import { decodeWatchFrames, decodeWatchRequest, encodeWatchRequest, watchTopic } from '../wire/clients/watches.js';
import type { WatchEvent, WatchHandle, WatchListener, WatchRequest } from './backend.js';
import { drainedPerTickMax, stoppedError, type GatewayContext } from './context.js';
import type { PrincipalCaller, PrincipalCallerPool } from './local-callers.js';
import { runValidation } from './validation.js';

/** A delivery costs its reader about one write to a socket, so thousands of them are spread over several ticks. */
const deliveriesPerTickMax = 256;

/**
 * Each delivery of changes makes the node count as busy for this much longer, up to `batchDelayMsMax` from now. The
 * watch's next frames are held until then, unless that is less than `batchDelayMsMin` away.
 */
const batchDelayMsPerDelivery = 0.5;
const batchDelayMsMin = 4;
const batchDelayMsMax = 25;

/** A watch of a user at its rate limit waits, as a query does. After this long it is refused. */
const rateLimitWaitMsMax = 7_000;
const rateLimitRetryMs = 100;

/** Watches of the same keys get the same payload, which is decoded once for all of them. */
const decodeOnce = createObjectCache<Uint8Array, readonly WatchEvent[]>();

class LocalWatch implements WatchHandle {
  /** Set once the watch has been opened on the node. */
  stream: { readonly caller: PrincipalCaller; readonly requestId: number } | undefined;
  isEnded = false;
  readonly listener: WatchListener;
  private readonly context: GatewayContext;
  private readonly owner: WatchRunner;
  /** Bytes that the reader has received and not consumed. */
  private unconsumedBytes = 0;
  /** Frames that the node has sent and the reader has not received. Bounded by the credit. */
  queuedFrames: (StreamData | StreamEnd)[] = [];
  /** What remains of the credit at the node. */
  creditBytes: number;
  holdFramesUntilMs: Millis = -Infinity;

  constructor(context: GatewayContext, owner: WatchRunner, listener: WatchListener, creditBytes: number) {
    this.context = context;
    this.owner = owner;
    this.listener = listener;
    this.creditBytes = creditBytes;
  }

  isAccepted(): boolean {
    if (this.isEnded || this.stream === undefined) return false;
    return this.context.node.localRequests.isAllowed(this.stream.caller, this.stream.requestId);
  }

  releaseHeldEvents(): void {
    this.owner.releaseIfHeld(this);
  }

  returnCredit(consumedBytes: number): void {
    const bytes = Math.min(consumedBytes, this.unconsumedBytes);
    if (this.isEnded || this.stream === undefined || !(bytes > 0)) return;
    const { caller, requestId } = this.stream;
    this.unconsumedBytes -= bytes;
    this.creditBytes += bytes;
    this.context.node.localRequests.credit(caller, { kind: 'streamCredit', requestId, bytes });
  }

  syncedRevision(): Revision | undefined {
    if (this.isEnded || this.stream === undefined || this.queuedFrames.length > 0) return undefined;
    return this.context.node.localRequests.syncedRevision(this.stream.caller, this.stream.requestId);
  }

  close(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.owner.openWatches.delete(this);
    if (this.stream === undefined) return;
    const { caller, requestId } = this.stream;
    caller.streamHandlers.delete(requestId);
    this.context.node.localRequests.closeStream(caller, { kind: 'closeStream', requestId });
  }

  /** Passes the queued frames to the reader. Returns whether they held changes. */
  deliver(): boolean {
    const frames = this.queuedFrames;
    let hasChanges = false;
    for (let frame = frames.shift(); frame !== undefined; frame = frames.shift()) {
      const events = this.deliverFrame(frame, frames[0]?.kind === 'streamData');
      hasChanges ||= events[0]?.kind === 'changes';
    }
    return hasChanges;
  }

  private deliverFrame(frame: StreamData | StreamEnd, hasMore: boolean): readonly WatchEvent[] {
    if (this.isEnded) return [];
    if (frame.kind === 'streamEnd') {
      this.isEnded = true;
      this.owner.openWatches.delete(this);
      this.listener.onEnd(errorFromResponse(frame.code === 'OK' ? 'UNAVAILABLE' : frame.code, frame.message, 'none'));
      return [];
    }
    this.unconsumedBytes += frame.payload.length;
    try {
      const events = decodeOnce(frame.payload, decodeWatchFrames);
      this.listener.onEvents(events, frame.payload.length, hasMore);
      return events;
    } catch (cause) {
      // One reader's failure must not cost the other watches of this step their events.
      this.close();
      const reason = cause instanceof Error ? cause.message : String(cause);
      this.listener.onEnd(new KvorumError('INTERNAL', `the watch failed: ${reason}`, { cause }));
      return [];
    }
  }
}

interface OpenWatchRequest {
  readonly principal: Principal;
  readonly transport: WatchListener['transport'];
  readonly encodedRequest: Uint8Array;
  readonly creditBytes: number;
}

export class WatchRunner {
  isClosed = false;
  /** The watches that have not ended. */
  readonly openWatches = new Set<LocalWatch>();
  private readonly context: GatewayContext;
  private readonly callerPool: PrincipalCallerPool;
  /** The watches whose frames are delivered in the next ticks, and those whose frames wait for `holdTimer`. */
  private readonly readyWatches = new Set<LocalWatch>();
  private readonly heldWatches = new Set<LocalWatch>();
  private holdTimer: TimerHandle | undefined;
  private busyUntilMs: Millis = -Infinity;
  private readonly deliveryCall = new ScheduledCall(() => this.deliverReady(deliveriesPerTickMax));

  constructor(context: GatewayContext, callerPool: PrincipalCallerPool) {
    this.context = context;
    this.callerPool = callerPool;
  }

  open(request: WatchRequest, principal: Principal, creditBytes: number, reader: WatchListener): WatchHandle {
    const encodedRequest = this.isClosed ? stoppedError() : tryEncodeWatchRequest(request, creditBytes);
    if (encodedRequest instanceof KvorumError) return this.createRejectedWatch(encodedRequest, reader);
    const watch = new LocalWatch(this.context, this, reader, creditBytes);
    this.openWatches.add(watch);
    this.openWithRateLimitRetry(
      watch,
      { principal, transport: reader.transport, encodedRequest, creditBytes },
      rateLimitWaitMsMax,
    );
    return watch;
  }

  /** Rejects later watches, and ends the open ones over the next ticks, each after the events that are queued for it. */
  endAll(): void {
    this.isClosed = true;
    const error = stoppedError();
    let count = 0;
    for (const watch of this.openWatches) {
      if (++count > drainedPerTickMax) return this.context.env.timers.defer(() => this.endAll());
      watch.deliver();
      if (watch.isEnded) continue;
      watch.close();
      watch.listener.onEnd(error);
    }
  }

  private openWithRateLimitRetry(watch: LocalWatch, opening: OpenWatchRequest, waitMs: number): void {
    const { node } = this.context;
    const { principal, transport, encodedRequest, creditBytes } = opening;
    if (watch.isEnded) return;
    if (waitMs > 0 && node.access.rateLimiter.checkWithoutCharging(principal, false) !== undefined) {
      return this.retryOpen(watch, opening, waitMs - rateLimitRetryMs);
    }
    const caller = this.callerPool.getOrCreate(principal, transport);
    const requestId = ++caller.lastRequestId;
    watch.stream = { caller, requestId };
    caller.streamHandlers.set(requestId, this.createHandler(watch));
    node.localRequests.openStream(caller, {
      kind: 'openStream',
      requestId,
      topic: watchTopic,
      argument: encodedRequest,
      creditBytes,
    });
  }

  private retryOpen(watch: LocalWatch, opening: OpenWatchRequest, waitMs: number): void {
    this.context.env.timers.set(rateLimitRetryMs, () => {
      this.openWithRateLimitRetry(watch, opening, waitMs);
      // The node may send such a watch nothing, and its reader has already found it not accepted.
      if (opening.transport?.ignoresProgress === true && watch.isAccepted()) watch.listener.onEvents([], 0, false);
    });
  }

  /** Not inlined, for the reason given at `createRejectedWatch`. */
  private createHandler(watch: LocalWatch): (frame: StreamData | StreamEnd) => void {
    return (frame) => this.enqueue(watch, frame);
  }

  private enqueue(watch: LocalWatch, frame: StreamData | StreamEnd): void {
    const { clock, timers } = this.context.env;
    if (frame.kind === 'streamData') watch.creditBytes -= frame.payload.length;
    const isFirst = watch.queuedFrames.push(frame) === 1;
    // Holding a watch without credit would limit its throughput.
    if (frame.kind === 'streamEnd' || watch.creditBytes <= 0) return this.markReady(watch);
    if (!isFirst) return;
    const holdMs = watch.holdFramesUntilMs - clock.nowMs();
    if (holdMs < batchDelayMsMin || watch.listener.isUrgent === true) return this.markReady(watch);
    this.heldWatches.add(watch);
    this.holdTimer ??= timers.set(Math.ceil(holdMs), () => this.releaseHeldWatches());
  }

  releaseIfHeld(watch: LocalWatch): void {
    if (this.heldWatches.has(watch)) this.markReady(watch);
  }

  private releaseHeldWatches(): void {
    if (this.holdTimer !== undefined) this.context.env.timers.clear(this.holdTimer);
    this.holdTimer = undefined;
    for (const watch of this.heldWatches) this.markReady(watch);
  }

  private markReady(watch: LocalWatch): void {
    this.heldWatches.delete(watch);
    this.readyWatches.add(watch);
    this.deliverLater();
  }

  /** Not inlined in `open`, whose closures would then keep the pooled argument alive as long as the watch. */
  private createRejectedWatch(error: KvorumError, reader: WatchListener): WatchHandle {
    const ended = { data: () => undefined, onEnd: () => reader.onEnd(error) };
    const handle = createRejectedStream(error, ended, (callback) => this.context.env.timers.defer(callback));
    return {
      isAccepted: () => false,
      releaseHeldEvents: () => undefined,
      returnCredit: () => undefined,
      syncedRevision: () => undefined,
      close: () => handle.close(),
    };
  }

  private deliverLater(): void {
    this.deliveryCall.defer(this.context.env.timers);
  }

  /** Passes all queued events to their readers. */
  deliver(): void {
    this.releaseHeldWatches();
    this.deliverReady(Infinity);
  }

  private deliverReady(deliveriesMax: number): void {
    const served: LocalWatch[] = [];
    let deliveries = 0;
    for (const watch of this.readyWatches) {
      if (++deliveries > deliveriesMax) break;
      this.readyWatches.delete(watch);
      if (watch.deliver()) served.push(watch);
    }
    if (this.readyWatches.size > 0) this.deliverLater();
    const nowMs = this.context.env.clock.nowMs();
    const busyMs = Math.max(0, this.busyUntilMs - nowMs) + served.length * batchDelayMsPerDelivery;
    this.busyUntilMs = nowMs + Math.min(busyMs, batchDelayMsMax);
    for (const watch of served) watch.holdFramesUntilMs = this.busyUntilMs;
  }
}

function tryEncodeWatchRequest(request: WatchRequest, creditBytes: number): Uint8Array | KvorumError {
  try {
    const argument = runValidation(() => encodeWatchRequest(request));
    const error = validateStreamRequest({ topic: watchTopic, argument, creditBytes });
    if (error === undefined) runValidation(() => decodeWatchRequest(argument));
    return error ?? argument;
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    return error;
  }
}
