// The client of a host: the public client on the production engine. The subclass lets the run see each request and
// decide when it is sent and completed. It changes no request or response.

import type { ByteString } from '../../../base/bytes.js';
import { KvorumClient } from '../../../client/client.js';
import { ClientEngine } from '../../../client/engine/engine.js';
import type { ClientEnv } from '../../../client/engine/env.js';
import type { PendingRequest } from '../../../client/engine/pending-request.js';
import type { EngineCallback, EngineRequest } from '../../../client/engine/requests.js';
import type { StreamHandle, StreamReader, StreamRequest } from '../../../client/engine/streams.js';
import type { KeySpan } from '../../../kv/commands.js';
import { decodeWatchFrames, decodeWatchRequest, watchTopic } from '../../../wire/clients/watches.js';
import { currentHost, findCallSite, hostContext, type Host } from '../globals/host.js';
import { createHostClock } from './clock.js';
import type { Stage } from './stage.js';

/** A request that the engine has not seen yet. */
export interface Submission {
  readonly request: EngineRequest;
  readonly timeoutMs: number;
  /** Hands the request to the engine. `onResult` must call `complete`, unless the host dies. */
  send(onResult: EngineCallback): void;
  complete: EngineCallback;
  /** Called if the sender stops waiting for the result. */
  onCancel?: () => void;
}

/** These methods send requests after the user's frames have left the stack. */
const multiStepMethods = [
  'put',
  'update',
  'increment',
  'batch',
  'txn',
  'transact',
  'transactWithRevision',
  'lock',
  'tryLock',
  'withLock',
  'lead',
] as const;

const methodsWithoutCallback = new Set<string>(['put', 'increment', 'batch', 'txn']);

export const compactedWatchText = 'its watch fails with COMPACTED';

type Method = (...parameters: unknown[]) => unknown;

export class ExploreEngine extends ClientEngine {
  /** Called once, when the write is about to leave. */
  readonly sendHooks = new Map<EngineRequest, () => void>();
  /** While the host is frozen, what it will do first when it wakes. */
  heldActions: (() => void)[] | undefined;
  /** Whether the latest batch of any watch was a resync, other than an empty first one. */
  hasResynced = false;
  hasClosed = false;
  private readonly stage: Stage;
  readonly host: Host;
  private readonly onSubmission: (submission: Submission) => void;
  private readonly watchedRanges = new Set<readonly KeySpan[]>();

  constructor(stage: Stage, host: Host, env: ClientEnv, onSubmission: (submission: Submission) => void) {
    super(env, { endpoints: stage.cluster.world.endpoints });
    this.stage = stage;
    this.host = host;
    this.onSubmission = onSubmission;
  }

  isWatching(key: ByteString): boolean {
    const covers = ({ start, end }: KeySpan): boolean => key >= start && (end === undefined || key < end);
    return [...this.watchedRanges].some((ranges) => ranges.some(covers));
  }

  override submitCancellable(
    request: EngineRequest,
    timeoutMs: number,
    done: EngineCallback,
    caller?: object,
  ): Pick<PendingRequest, 'cancel'> {
    let pending: Pick<PendingRequest, 'cancel'> | undefined;
    // A lease may be shared, so other callers may depend on its requests.
    const isOnLease = request.kind === 'write' && request.operation.kind.includes('Lease');
    const complete = isOnLease ? done : this.bindToCaller(done).callback;
    const send = (onResult: EngineCallback): void =>
      this.whenAwake(() => {
        pending = super.submitCancellable(
          request,
          timeoutMs,
          (result) => this.whenAwake(() => onResult(result)),
          caller,
        );
      });
    const submission: Submission = { request, timeoutMs, send, complete };
    if (!this.host.isDead) this.onSubmission(submission);
    return {
      cancel: (cause) =>
        this.whenAwake(() => {
          pending?.cancel(cause);
          submission.onCancel?.();
        }),
    };
  }

  override close(done: () => void): void {
    super.close(() => {
      this.hasClosed = true;
      done();
    });
  }

  override setDeadline(atMs: number, done: (isClosed: boolean) => void): () => void {
    const { callback, release } = this.bindToCaller(done);
    const cancel = super.setDeadline(atMs, callback);
    return () => {
      release?.();
      cancel();
    };
  }

  override openStream(request: StreamRequest, reader: StreamReader): StreamHandle {
    if (request.topic !== watchTopic) return super.openStream(request, reader);
    const { ranges } = decodeWatchRequest(request.argument);
    this.watchedRanges.add(ranges);
    const stream = super.openStream(request, {
      data: (payload) =>
        this.whenAwake(() => {
          this.observeBatches(payload);
          reader.data(payload);
        }),
      onEnd: (error) => {
        this.watchedRanges.delete(ranges);
        if (error?.code === 'COMPACTED') this.stage.log.add(this.host.name, { type: 'turn', text: compactedWatchText });
        this.whenAwake(() => reader.onEnd(error));
      },
    });
    return {
      nodeId: stream.nodeId,
      markConsumed: (bytes) => stream.markConsumed(bytes),
      close: () => {
        this.watchedRanges.delete(ranges);
        stream.close();
      },
    };
  }

  protected override onWriteStarted({ request }: PendingRequest): void {
    this.sendHooks.get(request)?.();
    this.sendHooks.delete(request);
  }

  /** A fault can strike in the middle of an event, and the rest of that event must respect it. */
  whenAwake(action: () => void): void {
    if (this.host.isDead) return;
    if (this.heldActions === undefined) action();
    else this.heldActions.push(action);
  }

  /** A fake partner may use the scenario's client. The instance that called it must still stop when it crashes or freezes. */
  private bindToCaller<T>(callback: (value: T) => void): { callback: (value: T) => void; release?: () => void } {
    const caller = currentHost();
    if (caller === undefined || caller === this.host) return { callback };
    const release = caller.keepAlive();
    const deliver = (value: T): void => {
      release();
      callback(value);
    };
    return { callback: (value) => void caller.setTimer(0, () => deliver(value)), release };
  }

  private observeBatches(payload: Uint8Array): void {
    for (const frame of decodeWatchFrames(payload)) {
      if (frame.kind === 'entries') this.hasResynced ||= frame.records.length > 0;
      if (frame.kind === 'resync' && frame.reason === 'compacted') {
        this.hasResynced = true;
        this.stage.log.add(this.host.name, { type: 'watch', steps: [], isResync: true });
      }
      if (frame.kind !== 'changes') continue;
      this.hasResynced = false;
      if (!this.stage.mode.isForStory) continue;
      const steps = frame.changes.map(({ key, value, version }) =>
        version === 0 ? { verb: 'delete', key } : { verb: 'put', key, value },
      );
      this.stage.log.add(this.host.name, { type: 'watch', steps, isResync: false });
    }
  }
}

export function createClient(stage: Stage, engine: ExploreEngine, timeoutMs: number): KvorumClient {
  const client = new KvorumClient(engine, timeoutMs, (done) => done(), engine, undefined, false);
  Object.defineProperty(client, 'clock', { value: createHostClock(stage, engine) });
  stage.clients.push(client);
  stage.manualLeases.observe(client);
  for (const name of multiStepMethods) {
    const method = (client[name] as Method).bind(client);
    const isOriginExact = methodsWithoutCallback.has(name);
    const value: Method = (...parameters) => {
      const context = hostContext.getStore();
      if (context === undefined) return method(...parameters);
      const origin = findCallSite(stage.mode.isForStory);
      return hostContext.run({ ...context, origin, isOriginExact }, method, ...parameters);
    };
    Object.defineProperty(client, name, { value, configurable: true, writable: true });
  }
  return client;
}
