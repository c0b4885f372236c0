// Leader leases. Followers promise in their heartbeat responses not to help elect another leader for a while,
// so the leader can serve reads without a round trip. This is the only place where safety depends on clocks,
// and it is enabled per cluster. When in doubt, the lease does not hold. Source: Raft dissertation §6.4.1.

import { quorumValue } from './quorum.js';
import { hasCommittedInTerm } from './roles.js';
import type { RaftState } from './state.js';

/**
 * The fraction of a promise that the leader relies on. The remainder covers clock drift of up to 2% and twice
 * the longest undetected clock pause (`undetectedPauseFraction`).
 */
const leaseSafetyFraction = 7 / 8;
/**
 * The longest undetected clock pause, as a fraction of the minimum election timeout. A node whose clock may
 * have paused for longer must not use its lease.
 */
export const undetectedPauseFraction = 1 / 25;

/**
 * Makes a follower's lease promise: for the returned number of milliseconds it helps no other node become
 * leader, unless its leader requests a transfer. Returns `undefined` if leases are off.
 */
export function makeLeasePromise(state: RaftState): number | undefined {
  if (!state.usesLeaderLease) return undefined;
  const { electionTimeoutMsMin } = state.config;
  state.leasePromisedUntilMs = state.nowMs + electionTimeoutMsMin;
  return electionTimeoutMsMin;
}

/** Whether this member is bound by a promise, including one it may have made before it restarted. */
export function isBoundByLease(state: RaftState): boolean {
  return state.nowMs < state.leasePromisedUntilMs;
}

/**
 * Whether this member leads, has committed an entry in its term, and no other leader can exist at `nowMs`.
 * Starting a leadership transfer ends the lease for the rest of the term: the TimeoutNow may be delayed, and
 * its recipient is elected immediately (etcd#12704).
 */
export function holdsLease(state: RaftState, nowMs: number): boolean {
  const { role, config, configuration, nodeId } = state;
  if (!state.usesLeaderLease || role.name !== 'leader' || role.hasStartedTransfer) return false;
  if (!hasCommittedInTerm(state)) return false;
  const fromMs = quorumValue(configuration, (node) =>
    node === nodeId ? Infinity : (role.progressByPeer.get(node)?.leasePromises.promiseStartMs ?? -Infinity),
  );
  return nowMs < fromMs + config.electionTimeoutMsMin * leaseSafetyFraction;
}
