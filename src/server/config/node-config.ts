// Declares every node setting with its default, bounds, unit and description. Format limits (`kvLimits`,
// `wireLimits`, `entryLimits`) are not settings, because they must be equal on all nodes.

import type { Millis } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import {
  checkSettings,
  defaultValues,
  gibibyte,
  kibibyte,
  mebibyte,
  type Setting,
  type Settings,
  type SettingValues,
} from '../../base/settings.js';
import { raftSettings, validateRaftConfig } from '../../raft/config.js';

const durationMsMax = 60_000;
const requestsMax = 10_000_000;
const streamsMax = 1_000_000;

const walSettings = {
  segmentBytes: {
    default: 64 * mebibyte,
    min: 64 * kibibyte,
    max: gibibyte,
    unit: 'bytes',
    description: 'size of one preallocated WAL segment; a small volume gets smaller ones',
  },
  quotaBytes: {
    default: 8 * gibibyte,
    min: 256 * kibibyte,
    max: Number.MAX_SAFE_INTEGER,
    unit: 'bytes',
    description: 'log size above which writes are rejected; at least four segments',
  },
} as const satisfies Settings;

const limitsSettings = {
  pendingCommandsMax: {
    default: 65_536,
    min: 1,
    max: requestsMax,
    unit: 'count',
    description: 'limit on the number of writes received and not yet applied, whether or not they are in the log',
  },
  pendingCommandBytesMax: {
    default: 64 * mebibyte,
    min: 1,
    max: 4 * gibibyte,
    unit: 'bytes',
    description: 'total size of the writes received and not yet applied',
  },
  pendingReadsMax: {
    default: 65_536,
    min: 1,
    max: requestsMax,
    unit: 'count',
    description: 'reads awaiting a response',
  },
  clientsMax: {
    default: 10_000,
    min: 1,
    max: 1_000_000,
    unit: 'count',
    description: 'client connections; lowered if `ulimit -n` is too small, as logged at startup',
  },
  addressClientsPercent: {
    default: 25,
    min: 1,
    max: 100,
    unit: 'count',
    description: 'percentage of client connections allowed from one remote address (or IPv6 /64)',
  },
  bufferedBytesMax: {
    default: 256 * mebibyte,
    min: 32 * mebibyte,
    max: 64 * gibibyte,
    unit: 'bytes',
    description:
      'memory for messages to and from all clients; above it the connections with the largest buffers are closed; a memory limit lowers the default',
  },
  connectionRequestsMax: {
    default: 32_768,
    min: 1,
    max: requestsMax,
    unit: 'count',
    description: 'requests awaiting a response on one connection',
  },
  connectionStreamsMax: {
    default: 1_000,
    min: 1,
    max: streamsMax,
    unit: 'count',
    description:
      'streams open on one connection; unless it is set, it grows to 4% of limits.streamsMax, which gives 4,000',
  },
  streamsMax: {
    default: 100_000,
    min: 1,
    max: streamsMax,
    unit: 'count',
    description: 'streams open on this node',
  },
  slowRequestMs: {
    default: 500,
    min: 0,
    max: durationMsMax,
    unit: 'ms',
    description: 'requests that take at least this long are logged with their phases; 0 turns that off',
  },
} as const satisfies Settings;

/**
 * Applying pauses when the active memtable reaches this multiple of `groupBytesMax`, which bounds its growth
 * during a slow flush.
 */
export const flushBacklogFactor = 2;

const storeSettings = {
  groupBytesMax: {
    default: 8 * mebibyte,
    min: 1,
    max: gibibyte,
    unit: 'bytes',
    description: 'memtable size at which applied state is flushed to the store',
  },
  groupIntervalMs: {
    default: 2_000,
    min: 1,
    max: durationMsMax,
    unit: 'ms',
    description: 'longest time that applied state waits before it is flushed to the store',
    isExperimental: true,
  },
  cacheBytesMax: {
    default: 48 * mebibyte,
    min: 1,
    // The cache addresses its records by 31-bit offsets.
    max: 2 * gibibyte,
    unit: 'bytes',
    description: 'size of the in-memory cache of keys and their values',
  },
  quotaBytes: {
    default: 0,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    unit: 'bytes',
    description: 'size of the live keys and values at which writes that add data are rejected; 0 turns the quota off',
  },
  quotaWarningPercent: {
    default: 80,
    min: 1,
    max: 100,
    unit: 'count',
    description: 'percentage of `store.quotaBytes` from which the node warns',
  },
} as const satisfies Settings;

const historySettings = {
  keepMs: {
    // Hourly backups overlap, even if one of them is late.
    default: 4_500_000,
    min: 60_000,
    max: Number.MAX_SAFE_INTEGER,
    unit: 'ms',
    description: 'how long history is retained, in cluster time',
  },
  revisionsMin: {
    default: 10_000,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    unit: 'count',
    description:
      'number of recent revisions retained regardless of age; both limits shrink if history makes up most of a large store',
  },
} as const satisfies Settings;

const snapshotSettings = {
  logEntriesMax: {
    default: 100_000,
    min: 1,
    max: Number.MAX_SAFE_INTEGER,
    unit: 'count',
    description: 'number of entries above which the log is compacted',
  },
  logBytesMax: {
    default: 256 * mebibyte,
    min: 64 * kibibyte,
    max: Number.MAX_SAFE_INTEGER,
    unit: 'bytes',
    description: 'size above which the log is compacted; the default is capped at half of `wal.quotaBytes`',
  },
  chunkBytes: {
    default: 200 * kibibyte,
    min: 4 * kibibyte,
    max: mebibyte,
    unit: 'bytes',
    description: 'size of one chunk of a snapshot transfer',
    isExperimental: true,
  },
} as const satisfies Settings;

const memorySettings = {
  budgetBytes: {
    default: 112 * mebibyte,
    min: 16 * mebibyte,
    max: 8 * gibibyte,
    unit: 'bytes',
    description:
      'limit on the sum of `store.cacheBytesMax`, four times `store.groupBytesMax` and `raft.entryCacheBytesMax`',
  },
} as const satisfies Settings;

const scrubSettings = {
  intervalMs: {
    default: 86_400_000,
    min: 0,
    max: 21 * 86_400_000,
    unit: 'ms',
    description: 'time between background scrubs, which verify all stored data; 0 turns them off',
  },
  rateBytesMax: {
    default: 32 * mebibyte,
    min: 64 * kibibyte,
    max: gibibyte,
    unit: 'bytes',
    description: 'maximum bytes that a scrub reads per second',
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

const sliceMsSetting = {
  default: 2,
  min: 1,
  max: durationMsMax,
  unit: 'ms',
  description: 'longest time spent applying or reading before yielding to the event loop',
} as const satisfies Setting;

export type WalConfig = SettingValues<typeof walSettings>;

/** All settings of a node, by group. */
export type NodeConfig = {
  readonly [Group in SettingGroup]: SettingValues<(typeof nodeSettings)[Group]>;
} & {
  /**
   * Lets the leader serve lease reads without contacting a quorum. The cost is that a dead leader is replaced
   * only after a full election timeout.
   */
  readonly leaderLease: boolean;
  /** Lets the leader drop history before its retention ends, if that ends a voter's shortage of disk space. */
  readonly dropHistoryOnLowDisk: boolean;
  /**
   * The longest time spent applying or reading before yielding to the event loop. Cannot be set in a cluster
   * file.
   */
  readonly sliceMs: Millis;
  /** @internal The simulator makes the garbage collector's slices and the writers' allowance small. */
  readonly gcScale?: { readonly sliceRecords: number | undefined; readonly allowanceBytes: number | undefined };
  /** @internal `explore` sends the progress notifications of watches in fewer batches. It may change at any time. */
  readonly progressBatchCount?: number | undefined;
};

/** The default value of every node setting. A few that you leave out are adjusted to other settings or to the machine. */
export const defaultNodeConfig: NodeConfig = {
  raft: defaultValues(nodeSettings.raft),
  wal: defaultValues(nodeSettings.wal),
  limits: defaultValues(nodeSettings.limits),
  store: defaultValues(nodeSettings.store),
  history: defaultValues(nodeSettings.history),
  snapshot: defaultValues(nodeSettings.snapshot),
  memory: defaultValues(nodeSettings.memory),
  scrub: defaultValues(nodeSettings.scrub),
  leaderLease: false,
  dropHistoryOnLowDisk: true,
  sliceMs: sliceMsSetting.default,
};

/** Throws `CONFIG` naming the first field out of its bounds. */
export function validateNodeConfig(config: NodeConfig): void {
  for (const [group, settings] of Object.entries(nodeSettings)) {
    checkSettings(`${group}.`, config[group as SettingGroup] as SettingValues<Settings>, settings);
  }
  checkSettings('', { sliceMs: config.sliceMs }, { sliceMs: sliceMsSetting });
  validateRaftConfig(config.raft);
  if (config.wal.quotaBytes < 4 * config.wal.segmentBytes) {
    const { quotaBytes } = config.wal;
    throw new KvorumError('CONFIG', `wal.quotaBytes must be at least four segments, not ${quotaBytes}`);
  }
}

/** The settings that differ between two configurations, by their names in the cluster file. */
export function changedSettings(before: NodeConfig, after: NodeConfig): string[] {
  const ofGroups = (Object.keys(nodeSettings) as SettingGroup[]).flatMap((group) => {
    const [old, now]: SettingValues<Settings>[] = [before[group], after[group]];
    const names = Object.keys(nodeSettings[group]).filter((name) => old?.[name] !== now?.[name]);
    return names.map((name) => `${group}.${name}`);
  });
  const switches = (['leaderLease', 'dropHistoryOnLowDisk'] as const).filter((name) => before[name] !== after[name]);
  return [...ofGroups, ...switches];
}

/** The maximum number of voting members in a cluster. */
export const membersMax = 7;

/** @internal The value of `limits.connectionStreamsMax` unless it is set. A task worker needs up to five streams. */
export function defaultConnectionStreamsMax(nodeStreamsMax: number = defaultNodeConfig.limits.streamsMax): number {
  return Math.max(defaultNodeConfig.limits.connectionStreamsMax, Math.floor(nodeStreamsMax / 25));
}
