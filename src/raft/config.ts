// The Raft settings: defaults, bounds, units and the constraints between them.

import { KvorumError } from '../base/errors.js';
import {
  checkSettings,
  defaultValues,
  gibibyte,
  kibibyte,
  mebibyte,
  type Settings,
  type SettingValues,
} from '../base/settings.js';

const durationMsMax = 60_000;

export const raftSettings = {
  heartbeatIntervalMs: {
    default: 100,
    min: 1,
    max: durationMsMax / 3,
    unit: 'ms',
    description: 'interval between a leader’s heartbeats; at most a third of `electionTimeoutMsMin`',
  },
  electionTimeoutMsMin: {
    default: 1_000,
    min: 3,
    max: durationMsMax,
    unit: 'ms',
    description:
      'lower bound of the random election timeout, after which a follower without leader contact starts a pre-vote',
  },
  electionTimeoutMsMax: {
    default: 2_000,
    min: 3,
    max: durationMsMax,
    unit: 'ms',
    description: 'upper bound of the random election timeout',
  },
  linkDownElectionMsMin: {
    default: 20,
    min: 1,
    max: durationMsMax,
    unit: 'ms',
    description: 'lower bound of the random delay before a pre-vote when the link to the leader breaks',
    isExperimental: true,
  },
  linkDownElectionMsMax: {
    default: 60,
    min: 1,
    max: durationMsMax,
    unit: 'ms',
    description: 'upper bound of the random delay before a pre-vote when the link to the leader breaks',
    isExperimental: true,
  },
  startElectionMsMin: {
    default: 200,
    min: 1,
    max: durationMsMax,
    unit: 'ms',
    description: 'replaces `electionTimeoutMsMin`, if lower, for the first election timeout after a node starts',
    isExperimental: true,
  },
  diskHungMs: {
    default: 5_000,
    min: 1,
    max: durationMsMax,
    unit: 'ms',
    description:
      'a storage call that takes longer than this is hung: its node is unavailable, and a leader transfers leadership',
  },
  /** The default keeps a frame under 256 KiB; the maximum fits into one message. */
  appendBytesMax: {
    default: 224 * kibibyte,
    min: 1,
    max: 2 * mebibyte,
    unit: 'bytes',
    description: 'size of one AppendEntries message; a single entry may exceed it',
    isExperimental: true,
  },
  /** The maximum is the most entries that a peer accepts in one message. */
  appendEntriesMax: {
    default: 512,
    min: 1,
    max: 10_000,
    unit: 'count',
    description: 'entries in one AppendEntries message',
    isExperimental: true,
  },
  inFlightBytesMax: {
    default: 8 * mebibyte,
    min: 1,
    max: gibibyte,
    unit: 'bytes',
    description: 'size of the unacknowledged entries in flight to one follower',
  },
  inFlightMessagesMax: {
    default: 256,
    min: 1,
    max: 65_536,
    unit: 'count',
    description: 'unacknowledged AppendEntries messages in flight to one follower',
    isExperimental: true,
  },
  uncommittedBytesMax: {
    default: 64 * mebibyte,
    min: 1,
    max: gibibyte,
    unit: 'bytes',
    description: 'size of a leader’s uncommitted entries; further writes are rejected',
    isExperimental: true,
  },
  applyBytesMax: {
    default: 4 * mebibyte,
    min: 1,
    max: gibibyte,
    unit: 'bytes',
    description: 'size of the entries handed to the state machine and not yet applied',
    isExperimental: true,
  },
  entryCacheBytesMax: {
    default: 32 * mebibyte,
    min: 1,
    max: gibibyte,
    unit: 'bytes',
    description: 'size of the cache of durable entries that are not yet applied or replicated to all followers',
  },
  readsMax: {
    default: 10_000,
    min: 1,
    max: 1_000_000,
    unit: 'count',
    description: 'pending ReadIndex requests on one node, including those from followers; further ones are rejected',
    isExperimental: true,
  },
} as const satisfies Settings;

/** Integers within the bounds of `raftSettings`. */
export type RaftConfig = SettingValues<typeof raftSettings>;

export const defaultRaftConfig: RaftConfig = defaultValues(raftSettings);

/** Throws `CONFIG` naming the first field that is out of its bounds. */
export function validateRaftConfig(config: RaftConfig): void {
  checkSettings('raft.', config, raftSettings);
  if (config.electionTimeoutMsMax < config.electionTimeoutMsMin) {
    throw new KvorumError('CONFIG', 'raft.electionTimeoutMsMax must not be below raft.electionTimeoutMsMin');
  }
  if (config.linkDownElectionMsMax < config.linkDownElectionMsMin) {
    throw new KvorumError('CONFIG', 'raft.linkDownElectionMsMax must not be below raft.linkDownElectionMsMin');
  }
  if (config.heartbeatIntervalMs > config.electionTimeoutMsMin / 3) {
    throw new KvorumError('CONFIG', 'raft.heartbeatIntervalMs must be at most a third of raft.electionTimeoutMsMin');
  }
}
