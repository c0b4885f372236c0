// Predicts from a plan's pauses how often check-quorum (Raft dissertation §6.2) may depose a leader. Pauses
// that are each shorter than the election timeout can still interleave so that a round trip takes longer.

/** The time from `atMs` for which a process does not run. */
export interface Pause {
  readonly atMs: number;
  readonly forMs: number;
}

/** Nearly all messages of the `cpuStarvation` scenario arrive within this time. */
const messageDelayMsMax = 5;
/** A machine's clock runs at most this much faster than simulated time. */
const clockRateMax = 1.01;

/**
 * Counts the times that any node, if it were the leader, would run without having heard from a quorum for
 * `timeoutMs`. This is an upper bound for the real leader. Each node's pauses must be sorted. A leader is
 * assumed to send heartbeats whenever it resumes, which holds after any pause of a heartbeat interval.
 */
export function countQuorumTimeouts(pausesByNode: readonly (readonly Pause[])[], timeoutMs: number): number {
  const responsesNeeded = Math.floor(pausesByNode.length / 2);
  if (responsesNeeded === 0) return 0;
  let gaps = 0;
  for (const [node, leader] of pausesByNode.entries()) {
    const contacts = pausesByNode
      .filter((_, other) => other !== node)
      .map((peer) => heartbeatResponseTimes(leader, peer));
    for (const [at, { atMs, forMs }] of leader.entries()) {
      const resumedMs = atMs + forMs;
      const lastContactsMs = contacts.map(
        (all) => all.findLast(({ latestMs }) => latestMs <= resumedMs)?.earliestMs ?? leader[0]?.atMs ?? 0,
      );
      const quorumContactMs = lastContactsMs.sort((a, b) => b - a)[responsesNeeded - 1] ?? 0;
      const runsUntilMs = leader[at + 1]?.atMs ?? resumedMs;
      const nextContactsMs = contacts.map(
        (all) => all.find(({ latestMs }) => latestMs > resumedMs)?.latestMs ?? runsUntilMs,
      );
      const silentUntilMs = Math.min(
        runsUntilMs,
        nextContactsMs.sort((a, b) => a - b)[responsesNeeded - 1] ?? Infinity,
      );
      if ((silentUntilMs - quorumContactMs) * clockRateMax > timeoutMs) gaps++;
    }
  }
  return gaps;
}

/** For each heartbeat round, the bounds of the time at which the leader reads the peer's response. */
function heartbeatResponseTimes(
  leader: readonly Pause[],
  peer: readonly Pause[],
): { earliestMs: number; latestMs: number }[] {
  const readMs = (sentMs: number, messageMs: number): number =>
    nextUnpausedAtMs(leader, nextUnpausedAtMs(peer, sentMs + messageMs) + messageMs);
  return leader.map(({ atMs, forMs }) => ({
    earliestMs: readMs(atMs + forMs, 0),
    latestMs: readMs(atMs + forMs, messageDelayMsMax),
  }));
}

/** The first time from `fromMs` on at which the process runs. */
function nextUnpausedAtMs(pauses: readonly Pause[], fromMs: number): number {
  const pause = pauses.find(({ atMs, forMs }) => atMs <= fromMs && fromMs < atMs + forMs);
  return pause === undefined ? fromMs : pause.atMs + pause.forMs;
}
