// Declares every node setting with its default, bounds, unit and description. Format limits (`kvLimits`,
// `wireLimits`, `entryLimits`) are not settings, because they must be equal on all nodes.

import type { Millis } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import {
  checkSettings,
  defaultsOf,
  gibibyte,
  kibibyte,
  mebibyte,
  type Setting,
  type Settings,
  type ValuesOf,
} from '../../base/settings.js';
import { raftSettings, validateRaftConfig } from '../../raft/config.js';

const millisMax = 60_000;
const requestsMax = 10_000_000;
const streamsMax = 1_000_000;

const walSettings = {
  segmentBytes: {
    default: 64 * mebibyte,
    min: 64 * kibibyte,
    max: gibibyte,
    unit: 'bytes',
    words: 'of one file of the log, made ahead of its use',
  },
  quotaBytes: {
    default: 8 * gibibyte,
    min: 256 * kibibyte,
    max: Number.MAX_SAFE_INTEGER,
    unit: 'bytes',
    words: 'of log beyond which writes are refused; at least four segments',
  },
} as const satisfies Settings;

const limitsSettings = {
  pendingCommandsMax: {
    default: 65_536,
    min: 1,
    max: requestsMax,
    unit: 'count',
    words: 'writes received and not yet applied, in the log or not',
  },
  pendingCommandBytesMax: {
    default: 64 * mebibyte,
    min: 1,
    max: 4 * gibibyte,
    unit: 'bytes',
    words: 'of them',
  },
  pendingReadsMax: {
    default: 65_536,
    min: 1,
    max: requestsMax,
    unit: 'count',
    words: 'reads received and not yet answered',
  },
  clientsMax: {
    default: 10_000,
    min: 1,
    max: 1_000_000,
    unit: 'count',
    words: 'connections of clients; fewer where `ulimit -n` leaves no room for them, as the start says',
  },
  addressClientsPercent: {
    default: 25,
    min: 1,
    max: 100,
    unit: 'count',
    words: 'percent of them that may come from one address (of IPv6: /64) other than this machine',
  },
  bufferedBytesMax: {
    default: 256 * mebibyte,
    min: 32 * mebibyte,
    max: 64 * gibibyte,
    unit: 'bytes',
    words:
      'in memory of messages from and to all clients; beyond it the connections that hold most are closed',
  },
  connectionRequestsMax: {
    default: 32_768,
    min: 1,
    max: requestsMax,
    unit: 'count',
    words: 'requests of one connection not yet answered',
  },
  connectionStreamsMax: {
    default: 1_000,
    min: 1,
    max: streamsMax,
    unit: 'count',
    words: 'streams open on one connection',
  },
  streamsMax: {
    default: 100_000,
    min: 1,
    max: streamsMax,
    unit: 'count',
    words: 'streams open on this node',
  },
} as const satisfies Settings;

/**
 * Applying pauses when the active memtable reaches this multiple of `groupBytesMax`, which bounds its growth
 * during a slow flush.
 */
export const backlogGroups = 2;

const storeSettings = {
  groupBytesMax: {
    default: 8 * mebibyte,
    min: 1,
    max: gibibyte,
    unit: 'bytes',
    words: 'the applied state is written to the store when this much has gathered …',
  },
  groupIntervalMs: {
    default: 2_000,
    min: 1,
    max: millisMax,
    unit: 'ms',
    words: '… or this long after the first of it, whichever comes first',
  },
  cacheBytesMax: {
    default: 48 * mebibyte,
    min: 1,
    // The cache addresses its records by 31-bit offsets.
    max: 2 * gibibyte,
    unit: 'bytes',
    words: 'of keys in use, and their values, kept in memory',
  },
} as const satisfies Settings;

const historySettings = {
  keepMs: {
    default: 3_600_000,
    min: 60_000,
    max: Number.MAX_SAFE_INTEGER,
    unit: 'ms',
    words: 'history is kept for this long, by the time that the cluster counts …',
  },
  revisionsMin: {
    default: 10_000,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    unit: 'count',
    words: '… and at least so many of the newest revisions; less of both where it is most of a large store',
  },
} as const satisfies Settings;

const snapshotSettings = {
  logEntriesMax: {
    default: 100_000,
    min: 1,
    max: Number.MAX_SAFE_INTEGER,
    unit: 'count',
    words: 'the log is cut when it holds more entries than this …',
  },
  logBytesMax: {
    default: 256 * mebibyte,
    min: 64 * kibibyte,
    max: Number.MAX_SAFE_INTEGER,
    unit: 'bytes',
    words: '… or more bytes than this; half of `wal.quotaBytes` if that is less',
  },
  chunkBytes: {
    default: 200 * kibibyte,
    min: 4 * kibibyte,
    max: mebibyte,
    unit: 'bytes',
    words: 'of one piece of a snapshot on its way to a member',
  },
} as const satisfies Settings;

const memorySettings = {
  budgetBytes: {
    default: 112 * mebibyte,
    min: 16 * mebibyte,
    max: 8 * gibibyte,
    unit: 'bytes',
    words:
      'of `store.cacheBytesMax`, four times `store.groupBytesMax` and `raft.entryCacheBytesMax` together',
  },
} as const satisfies Settings;

const scrubSettings = {
  intervalMs: {
    default: 86_400_000,
    min: 0,
    max: 21 * 86_400_000,
    unit: 'ms',
    words: 'between background scrubs, which verify all stored data; 0 turns them off',
  },
  rateBytesMax: {
    default: 32 * mebibyte,
    min: 64 * kibibyte,
    max: gibibyte,
    unit: 'bytes',
    words: 'read by a scrub each second, at most',
  },
} as const satisfies Settings;

/** The settings that a cluster file accepts, by group. */
export const nodeSettings = {
  raft: raftSettings,
  wal: walSettings,
  limits: limitsSettings,
  store: storeSettings,
  history: historySettings,
  snapshot: snapshotSettings,
  memory: memorySettings,
  scrub: scrubSettings,
} as const satisfies Readonly<Record<string, Settings>>;

export type SettingGroup = keyof typeof nodeSettings;

const sliceMs = {
  default: 2,
  min: 1,
  max: millisMax,
  unit: 'ms',
  words: 'longest stretch of applying or reading before other events are looked at',
} as const satisfies Setting;

export type WalConfig = ValuesOf<typeof walSettings>;

export type NodeConfig = {
  readonly [Group in SettingGroup]: ValuesOf<(typeof nodeSettings)[Group]>;
} & {
  /**
   * Lets the leader serve lease reads without contacting a quorum. The cost is that a dead leader is replaced
   * only after a full election timeout.
   */
  readonly leaderLease: boolean;
  /**
   * The longest time spent applying or reading before yielding to the event loop. Cannot be set in a cluster
   * file.
   */
  readonly sliceMs: Millis;
};

export const defaultNodeConfig: NodeConfig = {
  raft: defaultsOf(nodeSettings.raft),
  wal: defaultsOf(nodeSettings.wal),
  limits: defaultsOf(nodeSettings.limits),
  store: defaultsOf(nodeSettings.store),
  history: defaultsOf(nodeSettings.history),
  snapshot: defaultsOf(nodeSettings.snapshot),
  memory: defaultsOf(nodeSettings.memory),
  scrub: defaultsOf(nodeSettings.scrub),
  leaderLease: false,
  sliceMs: sliceMs.default,
};

/** Throws `CONFIG` naming the first field out of its bounds. */
export function validateNodeConfig(config: NodeConfig): void {
  for (const [group, settings] of Object.entries(nodeSettings)) {
    checkSettings(`${group}.`, config[group as SettingGroup] as ValuesOf<Settings>, settings);
  }
  checkSettings('', { sliceMs: config.sliceMs }, { sliceMs });
  validateRaftConfig(config.raft);
  if (config.wal.quotaBytes < 4 * config.wal.segmentBytes) {
    const { quotaBytes } = config.wal;
    throw new KvorumError('CONFIG', `wal.quotaBytes must be at least four segments, not ${quotaBytes}`);
  }
}

/** The settings that differ between two configurations, by their names in the cluster file. */
export function changedSettings(before: NodeConfig, after: NodeConfig): string[] {
  const ofGroups = (Object.keys(nodeSettings) as SettingGroup[]).flatMap((group) => {
    const [old, now]: ValuesOf<Settings>[] = [before[group], after[group]];
    const names = Object.keys(nodeSettings[group]).filter((name) => old?.[name] !== now?.[name]);
    return names.map((name) => `${group}.${name}`);
  });
  return before.leaderLease === after.leaderLease ? ofGroups : [...ofGroups, 'leaderLease'];
}
