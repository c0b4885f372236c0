// Runs the watches of the HTTP and etcd APIs on the node, in process. The node produces events in the middle
// of its own work, so the events are queued and passed to their readers afterwards, in deferred steps.

import { KvorumError } from '../base/errors.js';
import { errorFromResponse, rejectedStream, validateStreamRequest } from '../client/internal.js';
import type { Revision } from '../kv/commands.js';
import type { Principal } from '../server/api/caller.js';
import type { StreamData, StreamEnd } from '../wire/clients/responses.js';
import { decodeWatchFrames, decodeWatchRequest, encodeWatchRequest, watchTopic } from '../wire/clients/watches.js';
import type { WatchEvent, WatchHandle, WatchReader, WatchRequest } from './backend.js';
import { stoppedError, type GatewayContext } from './context.js';
import type { PrincipalCaller, PrincipalCallers } from './local-callers.js';
import { runValidation } from './validation.js';

/** A frame costs its reader about one write to a socket, so thousands of them are spread over several ticks. */
const framesPerTickMax = 256;

/** A watch of a user at its rate limit waits, as a query does. After this long it is refused. */
const rateLimitWaitMsMax = 7_000;
const rateLimitRetryMs = 100;

/** Watches of the same keys get the same payload, which is decoded once for all of them. */
const decodedPayloads = new WeakMap<Uint8Array, readonly WatchEvent[]>();

function decodeEvents(payload: Uint8Array): readonly WatchEvent[] {
  let events = decodedPayloads.get(payload);
  if (events === undefined) decodedPayloads.set(payload, (events = decodeWatchFrames(payload)));
  return events;
}

class LocalWatch implements WatchHandle {
  /** Set once the watch has been opened on the node. */
  stream: { readonly caller: PrincipalCaller; readonly requestId: number } | undefined;
  isEnded = false;
  private readonly context: GatewayContext;
  private readonly reader: WatchReader;
  /** Bytes that the reader has received and not consumed. */
  private heldBytes = 0;
  /** Frames that the node has sent and the reader has not received. */
  queuedFrames = 0;

  constructor(context: GatewayContext, reader: WatchReader) {
    this.context = context;
    this.reader = reader;
  }

  consumed(consumedBytes: number): void {
    const bytes = Math.min(consumedBytes, this.heldBytes);
    if (this.isEnded || this.stream === undefined || !(bytes > 0)) return;
    const { caller, requestId } = this.stream;
    this.heldBytes -= bytes;
    this.context.node.local.credit(caller, { kind: 'streamCredit', requestId, bytes });
  }

  syncedRevision(): Revision | undefined {
    if (this.isEnded || this.stream === undefined || this.queuedFrames > 0) return undefined;
    return this.context.node.local.syncedRevision(this.stream.caller, this.stream.requestId);
  }

  close(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    if (this.stream === undefined) return;
    const { caller, requestId } = this.stream;
    caller.streamHandlers.delete(requestId);
    this.context.node.local.closeStream(caller, { kind: 'closeStream', requestId });
  }

  deliver(frame: StreamData | StreamEnd): void {
    this.queuedFrames--;
    if (this.isEnded) return;
    if (frame.kind === 'streamEnd') {
      this.isEnded = true;
      this.reader.end(errorFromResponse(frame.code === 'OK' ? 'UNAVAILABLE' : frame.code, frame.message, 'none'));
      return;
    }
    this.heldBytes += frame.payload.length;
    try {
      this.reader.events(decodeEvents(frame.payload), frame.payload.length);
    } catch (cause) {
      // One reader's failure must not cost the other watches of this step their events.
      this.close();
      const reason = cause instanceof Error ? cause.message : String(cause);
      this.reader.end(new KvorumError('INTERNAL', `the watch failed: ${reason}`, { cause }));
    }
  }
}

interface OpenWatchRequest {
  readonly principal: Principal;
  readonly transport: WatchReader['transport'];
  readonly argument: Uint8Array;
  readonly creditBytes: number;
}

export class Watches {
  isClosed = false;
  private readonly context: GatewayContext;
  private readonly callers: PrincipalCallers;
  /** Bounded by the watches' credit. */
  private readonly queue: { readonly watch: LocalWatch; readonly frame: StreamData | StreamEnd }[] = [];

  constructor(context: GatewayContext, callers: PrincipalCallers) {
    this.context = context;
    this.callers = callers;
  }

  open(request: WatchRequest, principal: Principal, creditBytes: number, reader: WatchReader): WatchHandle {
    const argument = this.isClosed ? stoppedError() : encodeArgument(request, creditBytes);
    if (argument instanceof KvorumError) return this.createRejectedWatch(argument, reader);
    const watch = new LocalWatch(this.context, reader);
    this.openWithRateLimitRetry(
      watch,
      { principal, transport: reader.transport, argument, creditBytes },
      rateLimitWaitMsMax,
    );
    return watch;
  }

  private openWithRateLimitRetry(watch: LocalWatch, opening: OpenWatchRequest, waitMs: number): void {
    const { node, env } = this.context;
    const { principal, transport, argument, creditBytes } = opening;
    if (watch.isEnded) return;
    if (waitMs > 0 && node.access.rates.checkWithoutCharging(principal, false) !== undefined) {
      env.timers.set(rateLimitRetryMs, () => this.openWithRateLimitRetry(watch, opening, waitMs - rateLimitRetryMs));
      return;
    }
    const caller = this.callers.getOrCreate(principal, transport);
    const requestId = ++caller.lastId;
    watch.stream = { caller, requestId };
    caller.streamHandlers.set(requestId, this.createHandler(watch));
    node.local.openStream(caller, { kind: 'openStream', requestId, topic: watchTopic, argument, creditBytes });
  }

  /** Not inlined, for the reason given at `createRejectedWatch`. */
  private createHandler(watch: LocalWatch): (frame: StreamData | StreamEnd) => void {
    return (frame) => {
      watch.queuedFrames++;
      if (this.queue.push({ watch, frame }) === 1) this.deliverLater();
    };
  }

  /** Not inlined in `open`, whose closures would then keep the pooled argument alive as long as the watch. */
  private createRejectedWatch(error: KvorumError, reader: WatchReader): WatchHandle {
    const ended = { data: () => undefined, end: () => reader.end(error) };
    const handle = rejectedStream(error, ended, (callback) => this.context.env.timers.defer(callback));
    return { consumed: () => undefined, syncedRevision: () => undefined, close: () => handle.close() };
  }

  private deliverLater(): void {
    this.context.env.timers.defer(() => this.deliver(framesPerTickMax));
  }

  /** Passes the queued events to their readers. */
  deliver(framesMax = Infinity): void {
    const queue = this.queue.splice(0, framesMax);
    if (this.queue.length > 0) this.deliverLater();
    for (const { watch, frame } of queue) watch.deliver(frame);
  }
}

function encodeArgument(request: WatchRequest, creditBytes: number): Uint8Array | KvorumError {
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
