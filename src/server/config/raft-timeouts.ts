// Derives the Raft timeouts that a configuration omits, so that they are consistent with the timeouts that it
// sets.

import { raftSettings, type RaftConfig } from '../../raft/config.js';

const timeoutNames = ['heartbeatIntervalMs', 'electionTimeoutMsMin', 'electionTimeoutMsMax'] as const;

export type RaftTimeouts = Pick<RaftConfig, (typeof timeoutNames)[number]>;

/** An election timeout is at least this many heartbeats (`validateRaftConfig`). */
const heartbeatsPerElection = 3;

/**
 * Returns a complete set of timeouts. A given timeout is never changed. An omitted timeout keeps its default
 * if that is consistent with the given ones, and is otherwise derived from them. Given timeouts that
 * contradict each other are left for `validateRaftConfig` to report.
 */
export function resolveRaftTimeouts(given: Partial<RaftTimeouts> = {}): RaftTimeouts {
  const { heartbeatIntervalMs: heartbeatMs, electionTimeoutMsMin: minMs, electionTimeoutMsMax: maxMs } = given;
  const { heartbeatIntervalMs: heartbeat, electionTimeoutMsMin: min, electionTimeoutMsMax: max } = raftSettings;
  const withDefaults = {
    heartbeatIntervalMs: heartbeatMs ?? heartbeat.default,
    electionTimeoutMsMin: minMs ?? min.default,
    electionTimeoutMsMax: maxMs ?? max.default,
  };
  if (areTimeoutsConsistent(withDefaults)) return withDefaults;
  const preferredMinMs = maxMs === undefined ? min.default : Math.ceil(maxMs / 2);
  const lowestMinMs = heartbeatsPerElection * Math.ceil(heartbeatMs ?? heartbeat.min);
  // A derived timeout stays within its bounds, so that an error names the setting that was given.
  const highestMinMs = Math.min(Math.max(maxMs ?? Infinity, min.min), min.max);
  const electionTimeoutMsMin = minMs ?? Math.min(Math.max(preferredMinMs, lowestMinMs), highestMinMs);
  const longestHeartbeatMs = Math.max(heartbeat.min, Math.floor(electionTimeoutMsMin / heartbeatsPerElection));
  return {
    heartbeatIntervalMs: heartbeatMs ?? Math.min(heartbeat.default, longestHeartbeatMs),
    electionTimeoutMsMin,
    electionTimeoutMsMax: maxMs ?? Math.min(2 * Math.ceil(electionTimeoutMsMin), max.max),
  };
}

/**
 * Like `resolveRaftTimeouts`, but treats a timeout that equals its default as omitted. This suits a configuration
 * built as `{ ...defaultNodeConfig.raft, electionTimeoutMsMax: 900 }`.
 */
export function resolveChangedRaftTimeouts(given: Partial<RaftTimeouts> = {}): RaftTimeouts {
  const changed = timeoutNames.filter((name) => given[name] !== raftSettings[name].default);
  return resolveRaftTimeouts(Object.fromEntries(changed.map((name) => [name, given[name]])));
}

function areTimeoutsConsistent(timeouts: RaftTimeouts): boolean {
  const { heartbeatIntervalMs, electionTimeoutMsMin, electionTimeoutMsMax } = timeouts;
  return (
    heartbeatsPerElection * heartbeatIntervalMs <= electionTimeoutMsMin && electionTimeoutMsMin <= electionTimeoutMsMax
  );
}
