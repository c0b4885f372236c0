// Runs the reads (queries) of the HTTP and etcd APIs on the node, in process. A query that the node cannot
// serve at the moment, for example during an election, is retried until its deadline.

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
import type { Consistency } from '../wire/clients/consistency.js';
import type { ErrorResponse } from '../wire/clients/responses.js';
import type { BackendCallOptions, Query } from './backend.js';
import { stoppedError, type GatewayContext } from './context.js';
import type { PrincipalCaller, PrincipalCallers } from './local-callers.js';
import { checkFrame, checkTimeout } from './validation.js';

const linearizable: Consistency = { kind: 'linearizable' };
const retryMsMin = 5;
const retryMsMax = 100;

export class Queries {
  readonly context: GatewayContext;
  readonly callers: PrincipalCallers;
  /** The queries that wait to be retried. */
  readonly queriesAwaitingRetry = new Set<PendingQuery>();
  isClosed = false;

  constructor(context: GatewayContext, callers: PrincipalCallers) {
    this.context = context;
    this.callers = callers;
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
  private readonly owner: Queries;
  private readonly call: BackendCallOptions;
  private readonly frame: RequestFrame;
  private readonly onLeader: true | undefined;
  private readonly deadlineMs: number;
  private readonly resolve: (response: ResponseFrame) => void;
  private readonly reject: (error: KvorumError) => void;
  private caller: PrincipalCaller | undefined;
  private requestId = 0;
  private retryMs = retryMsMin;
  private retryTimer: TimerHandle | undefined;

  /** Throws `INVALID_ARGUMENT` for a query that a native client could not have sent. */
  constructor(
    owner: Queries,
    query: Query,
    call: BackendCallOptions,
    resolve: PendingQuery['resolve'],
    reject: PendingQuery['reject'],
  ) {
    const timeoutMs = checkTimeout(call);
    this.owner = owner;
    this.call = call;
    this.frame = checkFrame(() => toRequestFrame(query, timeoutMs));
    this.onLeader = query.onLeader === true ? true : undefined;
    this.deadlineMs = owner.context.env.clock.nowMs() + timeoutMs;
    this.resolve = resolve;
    this.reject = reject;
  }

  start(): void {
    const { signal } = this.call;
    if (signal !== undefined) cancelOnAbort(signal, this);
    this.owner.context.activity?.beginWait();
    if (isAborted(signal)) this.cancel(abortReason(signal));
    else this.send(this.frame.timeoutMs);
  }

  cancel(cause?: unknown): void {
    this.fail(new KvorumError('ABORTED', 'the call was aborted', { cause }));
  }

  fail(error: KvorumError): void {
    this.caller?.responseHandlers.delete(this.requestId);
    if (this.owner.queriesAwaitingRetry.delete(this)) this.owner.context.env.timers.clear(this.retryTimer);
    this.finish();
    this.reject(error);
  }

  private finish(): void {
    if (this.call.signal !== undefined) stopListening(this.call.signal, this);
    this.owner.context.activity?.endWait();
  }

  private send(timeoutMs: number): void {
    const caller = this.owner.callers.getOrCreate(this.call.principal);
    const requestId = ++caller.lastId;
    this.caller = caller;
    this.requestId = requestId;
    caller.responseHandlers.set(requestId, (response) => {
      if (response.kind === 'error') return this.onRejected(response);
      this.finish();
      this.resolve(response);
    });
    this.owner.context.node.request(caller, { ...this.frame, requestId, timeoutMs }, this.onLeader);
  }

  private onRejected({ code, message }: ErrorResponse): void {
    const { clock, timers } = this.owner.context.env;
    const isFinal = this.owner.isClosed || retryActionFor(code, false, false) === 'fail';
    if (isFinal || clock.nowMs() + 2 * this.retryMs >= this.deadlineMs) {
      this.fail(errorFromResponse(code === 'NOT_LEADER' ? 'UNAVAILABLE' : code, message, 'none'));
      return;
    }
    this.owner.queriesAwaitingRetry.add(this);
    this.retryTimer = timers.set(this.retryMs, () => {
      this.owner.queriesAwaitingRetry.delete(this);
      this.send(Math.max(1, Math.ceil(this.deadlineMs - clock.nowMs())));
    });
    this.retryMs = Math.min(retryMsMax, 2 * this.retryMs);
  }
}

function toRequestFrame(query: Query, timeoutMs: number): RequestFrame {
  const { consistency = linearizable, revision = 0, minRevision = 0 } = query;
  // A spread followed by new properties takes V8's slow path, and would be the most expensive step of a get.
  const defaults = { consistency, revision, minRevision, readFrom: 'nearest' };
  const request = Object.assign({}, query, defaults) as EngineRequest;
  return requestTraits(request).frame(request, 0, timeoutMs, undefined) as RequestFrame;
}
