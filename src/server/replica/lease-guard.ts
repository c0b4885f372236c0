// Guards the leader lease against an unreliable clock. The monotonic clock can stop, for example while the
// machine is suspended, which makes a lease look younger than it is. The wall clock keeps running, so the two
// are compared. A wall-clock step looks the same, and only disables leases for a short time.

import type { Clock, Millis } from '../../base/env.js';
import { undetectedPauseFraction } from '../../raft/lease.js';
import type { Raft } from '../../raft/raft.js';
import type { ReplicaContext } from './context.js';

export interface LeaderLeaseContext {
  readonly env: { readonly clock: Clock };
  readonly config: Pick<ReplicaContext['config'], 'leaderLease'> & {
    readonly raft: Pick<ReplicaContext['config']['raft'], 'electionTimeoutMsMin'>;
  };
  readonly raft: Pick<Raft, 'holdsLease'>;
}

export class LeaderLeaseGuard {
  private readonly context: LeaderLeaseContext;
  /** Wall clock minus monotonic clock at the last comparison. */
  private wallClockOffsetMs: Millis;
  private lastClockCheckMs: Millis;
  private clockSteadySinceMs = -Infinity;

  constructor(context: LeaderLeaseContext) {
    this.context = context;
    const { clock } = context.env;
    this.lastClockCheckMs = clock.nowMs();
    this.wallClockOffsetMs = clock.wallMs() - this.lastClockCheckMs;
  }

  /** Whether this node leads and no other node can have been elected yet. */
  isHeld(): boolean {
    const { config, raft } = this.context;
    if (!config.leaderLease) return false;
    const nowMs = this.checkClocks();
    return nowMs >= this.clockSteadySinceMs && raft.holdsLease(nowMs);
  }

  /**
   * Compares the clocks and returns the monotonic time. Call it periodically, so that slow drift is not
   * mistaken for a jump.
   */
  checkClocks(): Millis {
    const { env, config } = this.context;
    const nowMs = env.clock.nowMs();
    // No lease lasts longer than this.
    const windowMs = config.raft.electionTimeoutMsMin;
    const offsetMs = env.clock.wallMs() - nowMs;
    const isSuspect = Math.abs(offsetMs - this.wallClockOffsetMs) > windowMs * undetectedPauseFraction;
    // By then, any lease based on heartbeats from before the jump has expired.
    if (isSuspect) this.clockSteadySinceMs = nowMs + windowMs;
    if (isSuspect || nowMs - this.lastClockCheckMs >= windowMs) {
      this.wallClockOffsetMs = offsetMs;
      this.lastClockCheckMs = nowMs;
    }
    return nowMs;
  }
}
