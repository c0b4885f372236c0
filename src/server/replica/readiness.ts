// The readiness check: whether this node can serve a linearizable read now. It can if a ReadIndex round that
// began within the last election timeout is confirmed and applied locally. Otherwise the check waits a
// bounded time for the next round, which concurrent checks share. A node whose reads fail must never be
// reported as ready.

import type { Millis, TimerHandle } from '../../base/env.js';
import type { ReplicaContext } from './context.js';
import type { ReadBarrier } from './read-barrier.js';

export interface ReadinessContext {
  readonly env: Pick<ReplicaContext['env'], 'timers'>;
  readonly config: { readonly raft: Pick<ReplicaContext['config']['raft'], 'electionTimeoutMsMax'> };
  readonly raft: Pick<ReplicaContext['raft'], 'commitIndex' | 'leaderId'>;
  readonly stateMachine: Pick<ReplicaContext['stateMachine'], 'appliedIndex'>;
}

type ReadinessBarrier = Pick<ReadBarrier, 'await' | 'awaitedIndex' | 'freshness'>;

/** Receives `undefined` if the node is ready, or else the reason why not. */
export type ReadinessCallback = (reason: string | undefined) => void;

/**
 * With more committed but unapplied entries than this, the node is not ready, because its reads would be
 * slow.
 */
const lagEntriesMax = 1_000;

export class Readiness {
  private readonly context: ReadinessContext;
  private readonly readBarrier: ReadinessBarrier;
  private isBarrierPending = false;
  private readonly timersByCallback = new Map<ReadinessCallback, TimerHandle>();
  private isHalted = false;

  constructor(context: ReadinessContext, readBarrier: ReadinessBarrier) {
    this.context = context;
    this.readBarrier = readBarrier;
  }

  /** Calls `callback` once, immediately or within an election timeout. */
  check(callback: ReadinessCallback): void {
    const { env, raft } = this.context;
    if (this.isHalted) callback('the node is stopping or replacing its data');
    else if (raft.leaderId === undefined) callback('no leader is known');
    else if (this.lagReason !== undefined) callback(this.lagReason);
    else if (this.isFresh) callback(undefined);
    else {
      // Register before starting the round, which may be confirmed synchronously.
      this.timersByCallback.set(
        callback,
        env.timers.set(this.freshnessWindowMs, () => this.onCheckTimeout(callback)),
      );
      this.awaitReadBarrier();
    }
  }

  halt(): void {
    this.isHalted = true;
    this.notifyAll('the node is stopping or replacing its data');
  }

  private get freshnessWindowMs(): Millis {
    return this.context.config.raft.electionTimeoutMsMax;
  }

  private get lagReason(): string | undefined {
    const { raft, stateMachine } = this.context;
    const lag = raft.commitIndex - stateMachine.appliedIndex;
    return lag > lagEntriesMax ? `${lag} committed entries are not applied here yet` : undefined;
  }

  private get isFresh(): boolean {
    return this.readBarrier.freshness.ageMs <= this.freshnessWindowMs;
  }

  private awaitReadBarrier(): void {
    if (this.isBarrierPending) return;
    this.isBarrierPending = true;
    this.readBarrier.await(() => {
      this.isBarrierPending = false;
      if (this.isFresh) this.notifyAll(this.lagReason);
      else if (this.timersByCallback.size > 0) this.awaitReadBarrier();
    });
  }

  private onCheckTimeout(callback: ReadinessCallback): void {
    if (!this.timersByCallback.delete(callback)) return;
    const { awaitedIndex } = this.readBarrier;
    callback(
      awaitedIndex === undefined
        ? `no leader has confirmed a read within ${this.freshnessWindowMs} ms`
        : `this node has applied index ${this.context.stateMachine.appliedIndex}, but a read now needs ${awaitedIndex}`,
    );
  }

  private notifyAll(reason: string | undefined): void {
    const waiting = [...this.timersByCallback];
    this.timersByCallback.clear();
    for (const [callback, timer] of waiting) {
      this.context.env.timers.clear(timer);
      callback(reason);
    }
  }
}
