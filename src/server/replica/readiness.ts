// The readiness check: whether this node can serve a linearizable read now. It can if a ReadIndex round that
// began within the last election timeout is confirmed and applied locally. Otherwise the check waits a
// bounded time for the next round, which concurrent checks share. A node whose reads fail must never be
// reported as ready.

import type { Millis, TimerHandle } from '../../base/env.js';
import type { ReplicaContext } from './context.js';
import type { ReadPoints } from './read-points.js';

export interface ReadinessContext {
  readonly env: { readonly [K in 'clock' | 'timers']: ReplicaContext['env'][K] };
  readonly config: { readonly raft: Pick<ReplicaContext['config']['raft'], 'electionTimeoutMsMax'> };
  readonly raft: Pick<ReplicaContext['raft'], 'commitIndex' | 'leaderId'>;
  readonly stateMachine: Pick<ReplicaContext['stateMachine'], 'appliedIndex'>;
}

/** Receives `undefined` if the node is ready, or else the reason why not. */
export type Verdict = (reason: string | undefined) => void;

/**
 * With more committed but unapplied entries than this, the node is not ready, because its reads would be
 * slow.
 */
const lagEntriesMax = 1_000;

export class Readiness {
  private readonly context: ReadinessContext;
  private readonly readPoints: Pick<ReadPoints, 'await' | 'awaitedIndex'>;
  private isAwaiting = false;
  /** The start time of the newest completed round. */
  private reachedFromMs = -Infinity;
  private readonly waiting = new Map<Verdict, TimerHandle>();
  private isHalted = false;

  constructor(context: ReadinessContext, readPoints: Pick<ReadPoints, 'await' | 'awaitedIndex'>) {
    this.context = context;
    this.readPoints = readPoints;
  }

  /** Calls `verdict` once, immediately or within an election timeout. */
  ask(verdict: Verdict): void {
    const { env, raft } = this.context;
    if (this.isHalted) verdict('the node is stopping or replacing its data');
    else if (raft.leaderId === undefined) verdict('no leader is known');
    else if (this.lagWords !== undefined) verdict(this.lagWords);
    else if (this.isFresh(this.reachedFromMs)) verdict(undefined);
    else {
      // Register before starting the round, which may be confirmed synchronously.
      this.waiting.set(
        verdict,
        env.timers.set(this.windowMs, () => this.giveUp(verdict)),
      );
      this.awaitRound();
    }
  }

  halt(): void {
    this.isHalted = true;
    this.tell('the node is stopping or replacing its data');
  }

  private get windowMs(): Millis {
    return this.context.config.raft.electionTimeoutMsMax;
  }

  private get lagWords(): string | undefined {
    const { raft, stateMachine } = this.context;
    const lag = raft.commitIndex - stateMachine.appliedIndex;
    return lag > lagEntriesMax ? `${lag} committed entries are not applied here yet` : undefined;
  }

  private isFresh(beganMs: Millis): boolean {
    return this.context.env.clock.nowMs() - beganMs <= this.windowMs;
  }

  private awaitRound(): void {
    if (this.isAwaiting) return;
    this.isAwaiting = true;
    this.readPoints.await((beganMs) => {
      this.isAwaiting = false;
      this.reachedFromMs = beganMs;
      if (this.isFresh(beganMs)) this.tell(this.lagWords);
      else if (this.waiting.size > 0) this.awaitRound();
    });
  }

  private giveUp(verdict: Verdict): void {
    if (!this.waiting.delete(verdict)) return;
    const { awaitedIndex } = this.readPoints;
    verdict(
      awaitedIndex === undefined
        ? `no leader has confirmed a read within ${this.windowMs} ms`
        : `this node has applied index ${this.context.stateMachine.appliedIndex}, but a read now needs ${awaitedIndex}`,
    );
  }

  private tell(reason: string | undefined): void {
    const waiting = [...this.waiting];
    this.waiting.clear();
    for (const [verdict, timer] of waiting) {
      this.context.env.timers.clear(timer);
      verdict(reason);
    }
  }
}
