// Chooses the followers to which a busy leader may route reads.

import type { NodeId } from '../../base/env.js';
import type { PeerProgress } from '../../raft/raft.js';
import type { LogIndex } from '../../raft/types.js';

/** A follower must respond, and log what is committed, within this many heartbeats. */
const lagHeartbeatsMax = 3;
/** A follower that has failed a check must pass for this many heartbeats, so that a flapping one stays excluded. */
const recoveryHeartbeats = 30;
/** A follower is distant if its round trip exceeds twice that of the nearest one by this much. */
const distanceToleranceMs = 10;
/** Serving reads may lengthen a round trip, but not by this much. */
const slownessToleranceMs = 100;

export interface ReplicationSample {
  readonly commitIndex: LogIndex;
  /** The other voters. */
  readonly followers: readonly Pick<PeerProgress, 'peer' | 'matchIndex' | 'lastContactMs' | 'roundTripMs'>[];
}

export class EligibleFollowers {
  private readonly samples: ReplicationSample[] = [];
  private recoveryCountdowns = new Map<NodeId, number>();

  /**
   * Call it once per heartbeat. Counting heartbeats instead of time keeps a pause of the leader from excluding all
   * followers. One that is `inUse` is exempt from `distanceToleranceMs`, because its reads lengthen its round trip.
   */
  choose(now: ReplicationSample, inUse: readonly NodeId[], isAvailable: (peer: NodeId) => boolean): NodeId[] {
    if (this.samples.push(now) <= lagHeartbeatsMax) return [];
    const earlier = this.samples.shift() ?? now;
    const nearestMs = Math.min(...now.followers.map(({ roundTripMs = Infinity }) => roundTripMs));
    this.recoveryCountdowns = new Map(
      now.followers.map(({ peer, matchIndex, lastContactMs, roundTripMs = 0 }) => {
        const isSilent = earlier.followers.some((then) => then.peer === peer && then.lastContactMs === lastContactMs);
        const isSlow = roundTripMs > 2 * nearestMs + slownessToleranceMs;
        const isHealthy = !isSilent && !isSlow && matchIndex >= earlier.commitIndex && isAvailable(peer);
        return [peer, isHealthy ? Math.max(0, (this.recoveryCountdowns.get(peer) ?? 0) - 1) : recoveryHeartbeats];
      }),
    );
    return now.followers
      .filter(({ peer }) => this.recoveryCountdowns.get(peer) === 0)
      .filter(
        ({ peer, roundTripMs = Infinity }) => inUse.includes(peer) || roundTripMs < 2 * nearestMs + distanceToleranceMs,
      )
      .map(({ peer }) => peer);
  }
}
