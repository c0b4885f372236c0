// Runs the reads (queries) of the HTTP and etcd APIs on the node, in process. A query that the node cannot
// serve at the moment, for example during an election, is retried until its deadline.

import { exponentialBackoffMs } from '../base/backoff.js';
import type { TimerHandle } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import {
  errorFromResponse,
  isAborted,
  cancelOnAbort,
  abortReason,
  requestTraits,
  retryActionFor,
  stopListening,
  type EngineRequest,
} from '../client/internal.js';
import type { ResponseFrame } from '../server/api/caller.js';
import type { RequestFrame } from '../server/api/dispatcher.js';
import type { ResponseObserver } from '../server/api/usage-recorder.js';
import type { Consistency } from '../wire/clients/consistency.js';
import type { ErrorResponse } from '../wire/clients/responses.js';
import type { BackendCallOptions, Query } from './backend.js';
import { remoteAddressOf, stoppedError, type GatewayContext } from './context.js';
import type { PrincipalCaller, PrincipalCallerPool } from './local-callers.js';
import { buildValidatedFrame, validateTimeoutMs } from './validation.js';

/** Every principal may read this key, whatever its rights. Whether it exists does not matter. */
export const probeQuery = { kind: 'get', key: '\0' } as const;

export function isProbe(request: Query | RequestFrame): boolean {
  return request.kind === 'get' && request.key === probeQuery.key;
}

const linearizable: Consistency = { kind: 'linearizable' };
const retryMsMin = 5;
const retryMsMax = 100;

export class QueryRunner {
  readonly context: GatewayContext;
  readonly callerPool: PrincipalCallerPool;
  /** The queries that wait to be retried. */
  readonly queriesAwaitingRetry = new Set<PendingQuery>();
  isClosed = false;

  constructor(context: GatewayContext, callerPool: PrincipalCallerPool) {
    this.context = context;
    this.callerPool = callerPool;
  }

  run(query: Query, call: BackendCallOptions): Promise<ResponseFrame> {
    return new Promise((resolve, reject) => {
      if (this.isClosed) throw stoppedError();
      new PendingQuery(this, query, call, resolve, reject).start();
    });
  }

  /** Fails the queries that wait to be retried, and prevents further retries. */
  close(): void {
    this.isClosed = true;
    for (const query of this.queriesAwaitingRetry) query.fail(stoppedError());
  }
}

class PendingQuery {
  private readonly runner: QueryRunner;
  private readonly callOptions: BackendCallOptions;
  private readonly frame: RequestFrame;
  private readonly onLeader: true | undefined;
  private readonly deadlineMs: number;
  private readonly resolve: (response: ResponseFrame) => void;
  private readonly reject: (error: KvorumError) => void;
  private caller: PrincipalCaller | undefined;
  private requestId = 0;
  private retryCount = 0;
  private observer: ResponseObserver | undefined;
  private retryTimer: TimerHandle | undefined;

  /** Throws `INVALID_ARGUMENT` for a query that a native client could not have sent. */
  constructor(
    runner: QueryRunner,
    query: Query,
    callOptions: BackendCallOptions,
    resolve: PendingQuery['resolve'],
    reject: PendingQuery['reject'],
  ) {
    const timeoutMs = validateTimeoutMs(callOptions);
    this.runner = runner;
    this.callOptions = callOptions;
    this.frame = buildValidatedFrame(() => toRequestFrame(query, timeoutMs));
    if (query.scanLimits !== undefined) Object.assign(this.frame, { scanLimits: query.scanLimits });
    this.onLeader = query.onLeader === true ? true : undefined;
    this.deadlineMs = runner.context.env.clock.nowMs() + timeoutMs;
    this.resolve = resolve;
    this.reject = reject;
  }

  start(): void {
    const { signal, principal } = this.callOptions;
    // A probe is part of another call, which is counted itself.
    if (!isProbe(this.frame))
      this.observer = this.runner.context.node.usageMeter.onRequest(principal, remoteAddressOf(principal), this.frame);
    if (signal !== undefined) cancelOnAbort(signal, this);
    this.runner.context.waitTracker?.beginWait();
    if (isAborted(signal)) this.cancel(abortReason(signal));
    else this.send(this.frame.timeoutMs);
  }

  cancel(cause?: unknown): void {
    this.fail(new KvorumError('ABORTED', 'the call was aborted', { cause }));
  }

  fail(error: KvorumError): void {
    this.caller?.responseHandlers.delete(this.requestId);
    if (this.runner.queriesAwaitingRetry.delete(this)) this.runner.context.env.timers.clear(this.retryTimer);
    this.finish();
    this.reject(error);
  }

  private finish(): void {
    if (this.callOptions.signal !== undefined) stopListening(this.callOptions.signal, this);
    this.runner.context.waitTracker?.endWait();
  }

  private send(timeoutMs: number): void {
    const caller = this.runner.callerPool.getOrCreateForConnection(this.callOptions.principal);
    const requestId = ++caller.lastRequestId;
    this.caller = caller;
    this.requestId = requestId;
    caller.responseHandlers.set(requestId, (response) => {
      this.observer?.(response);
      if (response.kind === 'error') return this.onRejected(response);
      this.finish();
      this.resolve(response);
    });
    this.runner.context.node.handleRequest(caller, { ...this.frame, requestId, timeoutMs }, this.onLeader);
  }

  private onRejected({ code, message }: ErrorResponse): void {
    const { clock, timers } = this.runner.context.env;
    const isFinal = this.runner.isClosed || retryActionFor(code, false, false) === 'fail';
    const retryMs = exponentialBackoffMs(this.retryCount++, retryMsMin, retryMsMax);
    if (isFinal || clock.nowMs() + 2 * retryMs >= this.deadlineMs) {
      this.fail(errorFromResponse(code === 'NOT_LEADER' ? 'UNAVAILABLE' : code, message, 'none'));
      return;
    }
    this.runner.queriesAwaitingRetry.add(this);
    this.retryTimer = timers.set(retryMs, () => {
      this.runner.queriesAwaitingRetry.delete(this);
      this.send(Math.max(1, Math.ceil(this.deadlineMs - clock.nowMs())));
    });
  }
}

function toRequestFrame(query: Query, timeoutMs: number): RequestFrame {
  const { consistency = linearizable, revision = 0, minRevision = 0 } = query;
  // A spread followed by new properties takes V8's slow path, and would be the most expensive step of a get.
  const defaults = { consistency, revision, minRevision, readFrom: 'nearest' };
  const request = Object.assign({}, query, defaults) as EngineRequest;
  return requestTraits(request).buildFrame(request, 0, timeoutMs, undefined) as RequestFrame;
}
