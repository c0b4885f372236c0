// The state of one request in the engine: where it is, which of its copies (transmissions) may take effect,
// and its deadline.
//
// A request is `queued` (waiting for a session or connection), `delayed` (backing off after a rejection),
// `sent` (buffered or transmitted by a connection) or `done` (completed exactly once). Callers see a union of
// the four. The implementation is one tagged record, and each transition asserts its source state.
//
// `unknownOutcomeAttemptCount` decides between the outcomes `none` and `unknown`. It must never be below the number of copies
// that may still take effect, so only this file updates it.

import { assert } from '../../base/assert.js';
import type { Outcome } from '../../base/errors.js';
import { ScheduledWrite } from '../../base/scheduling/write-scheduler.js';
import type { ErrorResponse } from '../../wire/clients/responses.js';
import { isLeaseOperation, operationCost, writeCost } from '../../wire/commands/cost.js';
import {
  requestTraits,
  type EngineCallback,
  type EngineRequest,
  type RequestCategory,
  type ReadFrom,
  type RequestFrame,
  type RequestTraits,
} from './requests.js';
import type { Session } from './session.js';
import { Timer, type TimerItem, type TimerQueue } from './timer-queue.js';
import { isSessionRejection, provesNoEffect } from './retry-policy.js';

/** Why the last attempt failed. */
export interface FailureCause {
  readonly code: string;
  readonly message: string;
}

/** The part of a connection that requests use. */
export interface RequestConnection {
  readonly address: string;
  /** Set by `AbandonedWriteTracker` while it waits for a response on this connection. */
  awaitsAbandonedWrite: boolean;
  /** Stops waiting for the request, and sends a cancel to the node unless `isSilent`. */
  forgetRequest(request: SentRequest, isSilent: boolean): void;
}

/** Callbacks from a request to its engine. */
export interface RequestOwner {
  onDeadline(request: PendingRequest): void;
  onCancel(request: PendingRequest, cause: unknown): void;
  /** The back-off has ended; the request is still `delayed`. */
  onRetry(request: PendingRequest): void;
}

/** The fields and transitions common to all states. */
export interface RequestBase extends TimerItem {
  readonly request: EngineRequest;
  readonly category: RequestCategory;
  /** The request's position in its queue, set by that queue. */
  queuePosition: number;
  readonly isWrite: boolean;
  /** The request's caller and cost, and for a write its state in the scheduler. */
  readonly scheduled: ScheduledWrite<PendingRequest>;
  readonly readFrom: ReadFrom;
  /** Only the leader can serve it. */
  readonly needsLeader: boolean;
  /** A read for which the node must be up to date with the cluster. */
  readonly needsLatestState: boolean;
  /** A read for which the node must have reached at least the revision that the client knows. */
  readonly needsSeenRevision: boolean;
  /** Counted against `requestBytesMax`; an estimate of the frame's size without its fixed part. */
  readonly bytes: number;
  readonly traits: RequestTraits<EngineRequest>;
  readonly done: EngineCallback;
  readonly submittedAtMs: number;
  readonly timeoutMs: number;
  /**
   * For writes. Set together with `sequence`. The pair is the write's stamp, by which the cluster
   * deduplicates it, so all attempts carry the same pair.
   */
  readonly session: Session | undefined;
  readonly sequence: number;
  /** Consecutive rejections; determines the back-off. */
  readonly rejections: number;
  readonly cause: FailureCause | undefined;
  /** The node that just rejected this read; other nodes are preferred. */
  readonly avoidedNode: RequestConnection | undefined;
  /**
   * Whether a sent copy may have taken effect or still may. Always false for requests that change nothing.
   */
  readonly mayHaveEffect: boolean;
  /** `none` only when no copy can take effect. */
  readonly outcome: Outcome;
  /** The outcome if the request fails with this code. */
  outcomeForError(code: string): Outcome;
  /** The frame for an attempt that starts now. */
  buildFrame(requestId: number, nowMs: number): RequestFrame;

  /** Assigns a stamp to a queued write that has none. */
  setSessionSequence(session: Session, sequence: number): void;
  /** Removes the stamp of a queued write of which no copy can take effect. */
  clearSessionSequence(): void;
  /** queued -> sent: the connection takes it into its next message. */
  markSent(connection: RequestConnection, requestId: number): void;
  /** Records that the request was transmitted, and may take effect from now on. */
  markTransmitted(nowMs: number): void;
  /** sent -> queued: its message could not be transmitted. */
  requeueUnsent(): void;
  /** sent -> queued: its connection is lost. The copy may still take effect. */
  requeueAfterDisconnect(cause: FailureCause): void;
  /** sent -> queued: it moves to another node. The copy may still take effect. */
  requeueForOtherNode(): void;
  /** Records the node's rejection. A separate call makes the transition. */
  recordRejection(connection: RequestConnection, response: ErrorResponse): void;
  /** sent -> queued, after a rejection. */
  retry(): void;
  /** sent -> delayed, after a rejection. Calls `onRetry` at `untilMs`, unless that is infinite. */
  delayUntil(timerQueue: TimerQueue, untilMs: number): void;
  /** delayed -> queued. */
  requeueAfterDelay(): void;
  /** Any but done -> done. */
  finish(): void;

  /**
   * Abandons the request, unless it has already completed. `cause` becomes the cause of the ABORTED error.
   */
  cancel(cause?: unknown): void;
}

export interface QueuedRequest extends RequestBase {
  readonly state: 'queued';
}

export interface DelayedRequest extends RequestBase {
  readonly state: 'delayed';
}

export interface SentRequest extends RequestBase {
  readonly state: 'sent';
  readonly connection: RequestConnection;
  /** Each attempt has its own id. */
  readonly requestId: number;
  /** Whether the request was transmitted. False while it is still in the connection's send buffer. */
  readonly isTransmitted: boolean;
  /** When it was transmitted; until then, the time of the previous attempt. */
  readonly sentAtMs: number;
}

export interface DoneRequest extends RequestBase {
  readonly state: 'done';
}

export type PendingRequest = QueuedRequest | DelayedRequest | SentRequest | DoneRequest;

/** Creates a request in the state `queued`. */
export function createRequest(
  owner: RequestOwner,
  request: EngineRequest,
  nowMs: number,
  timeoutMs: number,
  done: EngineCallback,
  caller?: object,
): PendingRequest {
  return new RequestRecord(owner, request, nowMs, timeoutMs, done, caller) as PendingRequest;
}

/**
 * Whether the rejected copy can no longer take effect. If its session or sequence was rejected, the state
 * machine has processed this copy without executing it, whatever outcome the node reports for the write as a
 * whole.
 */
function cannotTakeEffect(response: ErrorResponse): boolean {
  return response.outcome === 'none' || response.code === 'STALE' || isSessionRejection(response);
}

class RequestRecord implements RequestBase {
  state: PendingRequest['state'] = 'queued';
  readonly request: EngineRequest;
  readonly traits: RequestTraits<EngineRequest>;
  readonly isWrite: boolean;
  readonly scheduled: ScheduledWrite<PendingRequest>;
  readonly readFrom: ReadFrom;
  readonly needsLatestState: boolean;
  readonly needsSeenRevision: boolean;
  readonly bytes: number;
  readonly done: EngineCallback;
  readonly submittedAtMs: number;
  readonly timeoutMs: number;
  /** The caller's deadline. */
  atMs: number;
  heapIndex = -1;
  queuePosition = 0;
  connection: RequestConnection | undefined = undefined;
  requestId = 0;
  isTransmitted = false;
  sentAtMs = 0;
  session: Session | undefined = undefined;
  sequence = 0;
  rejections = 0;
  cause: FailureCause | undefined = undefined;
  avoidedNode: RequestConnection | undefined = undefined;
  /** The current attempt was rejected. */
  private isRejected = false;
  private unknownOutcomeAttemptCount = 0;
  private retryTimer: Timer | undefined = undefined;
  private readonly owner: RequestOwner;

  constructor(
    owner: RequestOwner,
    request: EngineRequest,
    nowMs: number,
    timeoutMs: number,
    done: EngineCallback,
    caller: object | undefined,
  ) {
    const traits = requestTraits(request);
    this.owner = owner;
    this.request = request;
    this.traits = traits;
    this.isWrite = traits.category === 'write';
    this.readFrom = traits.readFrom(request);
    this.needsLatestState = traits.needsLatestState(request);
    this.needsSeenRevision = traits.needsSeenRevision(request);
    this.bytes = traits.sizeBytes(request);
    const operation = request.kind === 'write' || request.kind === 'transaction' ? request.operation : undefined;
    const cost = operation === undefined ? this.bytes + operationCost : writeCost(operation, this.bytes);
    this.scheduled = new ScheduledWrite(this as PendingRequest, '', caller, cost, isLeaseOperation(operation?.kind));
    this.scheduled.isUrgentRenewal = operation?.kind === 'keepLeases';
    this.done = done;
    this.submittedAtMs = nowMs;
    this.timeoutMs = timeoutMs;
    this.atMs = nowMs + timeoutMs;
  }

  get category(): RequestCategory {
    return this.traits.category;
  }

  get needsLeader(): boolean {
    return this.readFrom === 'leaderOnly';
  }

  get mayHaveEffect(): boolean {
    return this.unknownOutcomeAttemptCount > 0;
  }

  get outcome(): Outcome {
    return this.unknownOutcomeAttemptCount > 0 ? 'unknown' : 'none';
  }

  /** STALE should be impossible for a write whose caller still waits, so its outcome is `unknown`. */
  outcomeForError(code: string): Outcome {
    return this.isWrite && code === 'STALE' ? 'unknown' : this.outcome;
  }

  buildFrame(requestId: number, nowMs: number): RequestFrame {
    // The node gets the caller's remaining time.
    const timeoutMs = Math.max(1, Math.ceil(this.atMs - nowMs));
    return this.traits.buildFrame(this.request, requestId, timeoutMs, this.session?.buildWriteHeader(this.sequence));
  }

  setSessionSequence(session: Session, sequence: number): void {
    this.assertState('queued', 'stamped');
    assert(
      this.isWrite && this.session === undefined,
      'a session stamp was assigned to a request that does not take one',
    );
    this.session = session;
    this.sequence = sequence;
  }

  clearSessionSequence(): void {
    this.assertState('queued', 'unstamped');
    assert(
      this.unknownOutcomeAttemptCount === 0,
      'the session stamp of a write was cleared while an earlier attempt may still be applied',
    );
    this.session = undefined;
    this.sequence = 0;
  }

  markSent(connection: RequestConnection, requestId: number): void {
    this.assertState('queued', 'sent');
    assert(!this.isWrite || this.session !== undefined, 'a write was sent without a session stamp');
    this.state = 'sent';
    this.connection = connection;
    this.requestId = requestId;
    this.isTransmitted = false;
    this.isRejected = false;
  }

  markTransmitted(nowMs: number): void {
    this.assertState('sent', 'marked as sent');
    assert(!this.isTransmitted, 'one attempt of a request was sent twice');
    this.isTransmitted = true;
    this.sentAtMs = nowMs;
    if (this.traits.isMutation) this.unknownOutcomeAttemptCount++;
  }

  requeueUnsent(): void {
    this.assertState('sent', 'returned');
    assert(!this.isTransmitted, 'a request that was already sent was marked as unsent');
    this.markQueued();
  }

  requeueAfterDisconnect(cause: FailureCause): void {
    this.assertInFlight('lost');
    this.cause = cause;
    this.markQueued();
  }

  requeueForOtherNode(): void {
    this.assertInFlight('taken back');
    this.markQueued();
  }

  recordRejection(connection: RequestConnection, response: ErrorResponse): void {
    this.assertInFlight('refused');
    this.isRejected = true;
    if (this.isWrite && provesNoEffect(response)) this.unknownOutcomeAttemptCount = 0;
    else if (this.traits.isMutation && cannotTakeEffect(response)) this.unknownOutcomeAttemptCount--;
    this.cause = { code: response.code, message: `${connection.address}: ${response.message}` };
    this.avoidedNode = connection;
    this.rejections++;
  }

  retry(): void {
    assert(this.state === 'sent' && this.isRejected, 'a request was retried although it was not rejected');
    this.markQueued();
  }

  delayUntil(timerQueue: TimerQueue, untilMs: number): void {
    assert(this.state === 'sent' && this.isRejected, 'a request was delayed although it was not rejected');
    this.state = 'delayed';
    this.connection = undefined;
    if (untilMs === Infinity) return;
    this.retryTimer ??= new Timer(timerQueue, () => this.owner.onRetry(this as PendingRequest));
    this.retryTimer.set(untilMs);
  }

  requeueAfterDelay(): void {
    this.assertState('delayed', 'woken');
    this.retryTimer?.clear();
    this.markQueued();
  }

  finish(): void {
    assert(this.state !== 'done', 'a request was completed twice');
    this.retryTimer?.clear();
    this.state = 'done';
    this.connection = undefined;
    this.session = undefined;
    this.sequence = 0;
  }

  cancel(cause?: unknown): void {
    this.owner.onCancel(this as PendingRequest, cause);
  }

  onDue(): void {
    this.owner.onDeadline(this as PendingRequest);
  }

  private markQueued(): void {
    this.scheduled.sample = undefined;
    this.state = 'queued';
    this.connection = undefined;
  }

  private assertInFlight(what: string): void {
    this.assertState('sent', what);
    assert(
      this.isTransmitted && !this.isRejected,
      'a response or a lost connection was reported for a request that is not in flight',
    );
  }

  private assertState(state: PendingRequest['state'], what: string): void {
    if (this.state !== state) assert(false, `a request was ${what} while ${this.state}`);
  }
}
