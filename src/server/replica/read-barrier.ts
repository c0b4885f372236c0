// A read barrier: waits until the local state includes everything that the cluster had committed at the time
// of the call, using a ReadIndex round (§6.4). One round runs at a time. Callers that arrive during a round
// share the next one, because a round that began before the call proves nothing. Rounds are retried until one
// is confirmed, so a wait fails only if the replica halts.

import type { Millis } from '../../base/env.js';
import type { ConfirmedRead } from '../../raft/io.js';
import type { LogIndex } from '../../raft/types.js';
import { firstBarrierRequestId } from '../../wire/peers/read-index-ids.js';
import type { ReplicaContext } from './context.js';
import { FreshnessClock } from './freshness-clock.js';

export interface ReadBarrierContext {
  readonly env: { readonly clock: Pick<ReplicaContext['env']['clock'], 'nowMs'> };
  readonly config: { readonly raft: Pick<ReplicaContext['config']['raft'], 'electionTimeoutMsMax'> };
  readonly raft: Pick<ReplicaContext['raft'], 'leaderId'>;
  readonly loop: Pick<ReplicaContext['loop'], 'step'>;
  readonly stateMachine: Pick<ReplicaContext['stateMachine'], 'appliedIndex'>;
}

/** `beganMs` is the start time of the confirming round. */
export type BarrierCallback = (beganMs: Millis) => void;

interface Waiter {
  readonly onReached: BarrierCallback;
  readonly onHalted: (() => void) | undefined;
  /** A callback may cancel a later waiter of its own round, whose set is no longer reachable then. */
  isCancelled: boolean;
}

interface PendingReadIndex {
  readonly requestId: number;
  readonly startedMs: Millis;
  readonly waiters: Set<Waiter>;
  /** Set once the round is confirmed: the index that must be applied locally. */
  readIndex: LogIndex | undefined;
}

export class ReadBarrier {
  /** The replica's freshness clock, which the rounds of client reads advance too. */
  readonly freshness: FreshnessClock;
  private readonly context: ReadBarrierContext;
  private lastRequestId: number;
  private pendingReadIndex: PendingReadIndex | undefined;
  /** Callers that arrived after the current round began. */
  private queuedWaiters = new Set<Waiter>();
  private isHalted = false;

  /** `firstRequestId` is random, so that responses meant for an earlier process are ignored. */
  constructor(context: ReadBarrierContext, firstRequestId: number) {
    this.context = context;
    this.freshness = new FreshnessClock(context.env.clock);
    this.lastRequestId = firstBarrierRequestId + firstRequestId;
  }

  /** The index that the current round waits to see applied, or `undefined` if none is confirmed. */
  get awaitedIndex(): LogIndex | undefined {
    return this.pendingReadIndex?.readIndex;
  }

  /**
   * Calls `onReached`, possibly synchronously, once the local state includes everything committed before this
   * call. If the replica halts first, calls `onHalted` instead. Returns a function that cancels the wait.
   */
  await(onReached: BarrierCallback, onHalted?: () => void): () => void {
    if (this.isHalted) {
      onHalted?.();
      return () => undefined;
    }
    const waiter = { onReached, onHalted, isCancelled: false };
    this.queuedWaiters.add(waiter);
    this.beginReadIndex();
    return () => {
      waiter.isCancelled = true;
      this.queuedWaiters.delete(waiter);
      this.pendingReadIndex?.waiters.delete(waiter);
    };
  }

  /** Retries a round that got no response. Call it periodically. */
  retryIfUnanswered(): void {
    const { env, config } = this.context;
    const { pendingReadIndex } = this;
    const isLost =
      pendingReadIndex !== undefined &&
      pendingReadIndex.readIndex === undefined &&
      env.clock.nowMs() - pendingReadIndex.startedMs > config.raft.electionTimeoutMsMax;
    if (isLost) this.requeue(pendingReadIndex);
    this.beginReadIndex();
  }

  confirmReads(reads: readonly ConfirmedRead[]): void {
    const { pendingReadIndex } = this;
    if (pendingReadIndex === undefined) return;
    for (const { requestId, readIndex } of reads)
      if (requestId === pendingReadIndex.requestId) pendingReadIndex.readIndex = readIndex;
    this.onIndexApplied(this.context.stateMachine.appliedIndex);
  }

  failReads(requestIds: readonly number[]): void {
    const { pendingReadIndex } = this;
    if (pendingReadIndex !== undefined && requestIds.includes(pendingReadIndex.requestId))
      this.requeue(pendingReadIndex);
  }

  /** Called when the state machine has applied `index`. */
  onIndexApplied(index: LogIndex): void {
    const { pendingReadIndex } = this;
    if (pendingReadIndex?.readIndex === undefined || pendingReadIndex.readIndex > index) return;
    this.pendingReadIndex = undefined;
    this.freshness.onRoundCompleted(pendingReadIndex.startedMs);
    for (const { onReached, isCancelled } of pendingReadIndex.waiters)
      if (!isCancelled) onReached(pendingReadIndex.startedMs);
    this.beginReadIndex();
  }

  halt(): void {
    this.isHalted = true;
    if (this.pendingReadIndex !== undefined) this.requeue(this.pendingReadIndex);
    const waiters = this.queuedWaiters;
    this.queuedWaiters = new Set();
    for (const { onHalted, isCancelled } of waiters) if (!isCancelled) onHalted?.();
  }

  private beginReadIndex(): void {
    const { env, raft, loop } = this.context;
    const mayBegin = this.pendingReadIndex === undefined && this.queuedWaiters.size > 0 && raft.leaderId !== undefined;
    if (!mayBegin || this.isHalted) return;
    const requestId = ++this.lastRequestId;
    // Set before the step, which may confirm the round synchronously.
    this.pendingReadIndex = {
      requestId,
      startedMs: env.clock.nowMs(),
      waiters: this.queuedWaiters,
      readIndex: undefined,
    };
    this.queuedWaiters = new Set();
    loop.step({ kind: 'readIndex', requestId });
  }

  private requeue(round: PendingReadIndex): void {
    this.pendingReadIndex = undefined;
    this.queuedWaiters = new Set([...round.waiters, ...this.queuedWaiters]);
  }
}
