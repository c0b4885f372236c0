// The fault catalog, and the plan of a chaos run: the start and duration of each fault, derived only from a
// seed. The plan names targets by role, because the leader is not known in advance. The actual nodes are
// picked with the fault's own PRNG when it starts.

import { Prng } from '../base/prng.js';

/** At about 400 operations per second, a longer run would exceed `historyOperationsMax`. */
export const runMinutesMax = 180;

/** The target of a fault: one node, chosen by role, or several nodes. */
export type FaultScope = 'leader' | 'follower' | 'any' | 'majority' | 'all';

interface FaultSpec {
  /** A short description for users. */
  readonly description: string;
  readonly group: 'process' | 'network' | 'clients' | 'disk';
  /** The relative frequency. 0 means once per run, or in turn for the faults on services. */
  readonly weight: number;
  /** Shortest and longest duration. */
  readonly durationRangeMs: readonly [number, number];
  readonly scopes: readonly FaultScope[];
  /** `all`: the fault targets every node, regardless of its scope. */
  readonly targetSelection: 'scope' | 'all';
  /** `process`: while it is active, no other fault may stop, pause or start its nodes. */
  readonly exclusiveResource: 'process' | 'nothing';
  /** True if it destroys durable data, and so may affect at most a minority. */
  readonly destroysData: boolean;
  /** True if the fault affects nodes or peer links, and so cannot be used on an external cluster. */
  readonly needsManagedCluster: boolean;
}

/** The defaults of a fault that stops or pauses its nodes, and of one that leaves them running. */
const processFaultDefaults = {
  targetSelection: 'scope',
  exclusiveResource: 'process',
  destroysData: false,
  needsManagedCluster: true,
} as const;
const runningNodeFaultDefaults = { ...processFaultDefaults, exclusiveResource: 'nothing' } as const;

const storageFaultDefaults = {
  ...runningNodeFaultDefaults,
  group: 'disk',
  weight: 2,
  scopes: ['leader', 'follower'],
} as const;
/** Longer than the default of `raft.diskHungMs`, so that the node has to act. */
const hangRangeMs = [6_500, 8_000] as const;

const appFaultDefaults = { ...runningNodeFaultDefaults, group: 'process', weight: 0, scopes: ['any'] } as const;

/**
 * Every fault, by the name that `--faults` takes. A new entry does not compile until the injector handles it.
 */
export const faultSpecByName = {
  kill: {
    description: 'SIGKILL, then a restart',
    group: 'process',
    weight: 5,
    durationRangeMs: [200, 4_000],
    scopes: ['leader', 'leader', 'follower', 'any', 'majority', 'all'],
    ...processFaultDefaults,
  },
  restart: {
    description: 'SIGTERM, then a restart',
    group: 'process',
    weight: 3,
    durationRangeMs: [100, 2_000],
    scopes: ['leader', 'leader', 'follower', 'any'],
    ...processFaultDefaults,
  },
  pause: {
    description: 'SIGSTOP, then SIGCONT',
    group: 'process',
    weight: 4,
    durationRangeMs: [200, 6_000],
    scopes: ['leader', 'leader', 'follower', 'any', 'majority', 'all'],
    ...processFaultDefaults,
  },
  members: {
    description: 'a node is lost with its data and replaced, or removed and a new member added',
    group: 'process',
    weight: 3,
    durationRangeMs: [200, 3_000],
    scopes: ['leader', 'follower', 'any'],
    ...processFaultDefaults,
    destroysData: true,
  },
  'one-way': {
    description: 'one node can send but not receive, or the reverse',
    group: 'network',
    weight: 3,
    durationRangeMs: [1_000, 6_000],
    scopes: ['leader', 'leader', 'any'],
    ...runningNodeFaultDefaults,
  },
  isolate: {
    description: 'one node is partitioned from the other nodes, while clients can still reach it',
    group: 'network',
    weight: 3,
    durationRangeMs: [1_000, 8_000],
    scopes: ['leader', 'leader', 'leader', 'any'],
    ...runningNodeFaultDefaults,
  },
  split: {
    description: 'a partition into two groups, with clients on both sides',
    group: 'network',
    weight: 3,
    durationRangeMs: [1_000, 8_000],
    scopes: ['any'],
    ...runningNodeFaultDefaults,
    targetSelection: 'all',
  },
  ring: {
    description: 'each node reaches only its two neighbors (with three nodes, in one direction only)',
    group: 'network',
    weight: 2,
    durationRangeMs: [1_000, 6_000],
    scopes: ['any'],
    ...runningNodeFaultDefaults,
    targetSelection: 'all',
  },
  flapping: {
    description: 'one node is repeatedly cut off and reconnected, at about the election timeout',
    group: 'network',
    weight: 2,
    durationRangeMs: [2_000, 6_000],
    scopes: ['leader', 'any'],
    ...runningNodeFaultDefaults,
  },
  slow: {
    description: 'links with added latency or limited bandwidth',
    group: 'network',
    weight: 2,
    durationRangeMs: [2_000, 6_000],
    scopes: ['any', 'all'],
    ...runningNodeFaultDefaults,
    needsManagedCluster: false,
  },
  lossy: {
    description: 'packet loss, so that traffic waits for retransmissions',
    group: 'network',
    weight: 2,
    durationRangeMs: [2_000, 6_000],
    scopes: ['any', 'all'],
    ...runningNodeFaultDefaults,
    needsManagedCluster: false,
  },
  drop: {
    description: 'traffic from one node is dropped, and its connections break',
    group: 'network',
    weight: 2,
    durationRangeMs: [500, 4_000],
    scopes: ['leader', 'any'],
    ...runningNodeFaultDefaults,
    needsManagedCluster: false,
  },
  reset: {
    description: 'all connections of one node are reset',
    group: 'network',
    weight: 2,
    durationRangeMs: [100, 100],
    scopes: ['leader', 'any', 'all'],
    ...runningNodeFaultDefaults,
    needsManagedCluster: false,
  },
  clients: {
    description: 'clients cannot reach one node, get no responses from it, or are refused by it',
    group: 'clients',
    weight: 3,
    durationRangeMs: [1_000, 6_000],
    scopes: ['leader', 'leader', 'any', 'all'],
    ...runningNodeFaultDefaults,
    needsManagedCluster: false,
  },
  certificates: {
    description: 'all certificates are reissued, or the CA is rotated; this must not fail any request',
    group: 'clients',
    weight: 2,
    durationRangeMs: [500, 3_000],
    scopes: ['all'],
    ...runningNodeFaultDefaults,
    targetSelection: 'all',
  },
  'torn-tail': {
    description: 'SIGKILL, then some or all of the unsynced tail of the log is lost or corrupted',
    group: 'disk',
    weight: 4,
    durationRangeMs: [200, 3_000],
    scopes: ['leader', 'leader', 'follower', 'any', 'majority', 'all'],
    ...processFaultDefaults,
  },
  damage: {
    description: 'SIGKILL, then the synced log gets a bit flip or is truncated (on a minority of nodes at most)',
    group: 'disk',
    weight: 2,
    durationRangeMs: [200, 2_000],
    scopes: ['leader', 'follower', 'any'],
    ...processFaultDefaults,
    destroysData: true,
  },
  rot: {
    description: 'SIGKILL, then a bit is flipped in a LevelDB table (on a minority of nodes at most)',
    group: 'disk',
    weight: 1,
    durationRangeMs: [200, 2_000],
    scopes: ['leader', 'follower', 'any'],
    ...processFaultDefaults,
    destroysData: true,
  },
  'disk-full': {
    description: 'a node has no disk space for its log or for new files',
    group: 'disk',
    weight: 1,
    durationRangeMs: [2_000, 6_000],
    scopes: ['leader', 'any', 'all'],
    ...runningNodeFaultDefaults,
  },
  'hung-log': {
    description: "no sync of one node's log completes, while its process keeps running",
    durationRangeMs: hangRangeMs,
    ...storageFaultDefaults,
  },
  'hung-store': {
    description: "no write or scan of one node's store completes, while its log keeps working",
    durationRangeMs: hangRangeMs,
    ...storageFaultDefaults,
  },
  'slow-disk': {
    description: "every sync of one node's log, and every write or scan of its store, takes 20 ms to 1 s longer",
    durationRangeMs: [3_000, 8_000],
    ...storageFaultDefaults,
  },
  loss: {
    description: 'once: every node is lost with its data, and the cluster is restored from a backup',
    group: 'process',
    weight: 0,
    durationRangeMs: [1_000, 4_000],
    scopes: ['all'],
    ...processFaultDefaults,
    targetSelection: 'all',
  },
  rescue: {
    description: 'once: a majority is lost permanently, and the cluster is restored from a surviving node',
    group: 'process',
    weight: 0,
    durationRangeMs: [1_000, 3_000],
    scopes: ['all'],
    ...processFaultDefaults,
    targetSelection: 'all',
  },
  'app-kill': {
    description: 'SIGKILL to a service of --app, then a restart',
    durationRangeMs: [200, 2_000],
    ...appFaultDefaults,
  },
  'app-restart': {
    description: 'SIGTERM to a service of --app, then a restart',
    durationRangeMs: [100, 1_000],
    ...appFaultDefaults,
  },
  'app-pause': {
    description: 'SIGSTOP to a service of --app, then SIGCONT; if it holds a lease, also until that has expired',
    durationRangeMs: [500, 6_000],
    ...appFaultDefaults,
  },
} as const satisfies Record<string, FaultSpec>;

export type FaultName = keyof typeof faultSpecByName;

export const faultNames = Object.keys(faultSpecByName) as FaultName[];

/** Faults that destroy the cluster, which is then restored. A run has at most one. */
export const clusterLossFaults: readonly FaultName[] = ['loss', 'rescue'];

/** Faults on the user's services. */
export const appFaults: readonly FaultName[] = ['app-kill', 'app-restart', 'app-pause'];

/** Faults that hang or slow down the storage of a running node. */
export const storageFaults: readonly FaultName[] = ['hung-log', 'hung-store', 'slow-disk'];

/** Faults that need a cluster with TLS. */
export const tlsFaults: readonly FaultName[] = ['certificates'];

/**
 * The faults that every run uses by default. The fatal faults are omitted because they lose acknowledged writes
 * by design. `rot` is omitted because an inconsistent table can make LevelDB abort the process, and do so
 * again at every start until the store is deleted. The node then gives no wrong responses, but it never
 * recovers.
 */
export const defaultFaults: readonly FaultName[] = faultNames.filter(
  (name) => name !== 'rot' && ![...clusterLossFaults, ...storageFaults, ...tlsFaults, ...appFaults].includes(name),
);

/** The faults that affect only client links, and so work on an external cluster. */
export const clientSideFaults: readonly FaultName[] = faultNames.filter(
  (name) => !faultSpecByName[name].needsManagedCluster,
);

/** The names that `--faults` takes for several faults. None includes `rot` or a fault that destroys the cluster. */
export const faultsByGroupName: ReadonlyMap<string, readonly FaultName[]> = new Map<string, readonly FaultName[]>([
  ['partition', ['one-way', 'isolate', 'split', 'ring', 'flapping']],
  ['network', faultNames.filter((name) => faultSpecByName[name].group === 'network' || name === 'clients')],
  ['process', ['kill', 'restart', 'pause']],
  ['disk', faultNames.filter((name) => faultSpecByName[name].group === 'disk' && name !== 'rot')],
  ['app', appFaults],
]);

export interface PlannedFault {
  /** Faults are numbered from 1, in the order of `atMs`. */
  readonly id: number;
  readonly kind: FaultName;
  /** The start time, in milliseconds after the load begins. */
  readonly atMs: number;
  readonly durationMs: number;
  readonly scope: FaultScope;
  /** The target, if a scenario has chosen it. It overrides `scope`. */
  readonly nodeId?: string | undefined;
  /** For `clients`: requests arrive and responses are blocked. By default, `dice` chooses the effect. */
  readonly blocksResponses?: true;
  /** The service that a fault on services must hit. By default the services take turns. */
  readonly appId?: string | undefined;
  /** For `app-kill` in a paced plan: the kill comes just before a write, instead of just after one. */
  readonly precedesWrite?: true;
  /** For `app-kill` in a paced plan: the history is compacted while the service is down. */
  readonly compacts?: true;
  /** In a paced plan: the fault comes at the start of the run, whether or not the programs make progress. */
  readonly isOpening?: true;
  /** The seed for choices that are made when the fault starts. */
  readonly dice: number;
}

/** A fault that outlasts a service's lease. It happens only if a program has a lease, which also sets its length. */
export interface PlannedLeaseFault {
  /** No other fault begins from this time on. */
  readonly quietFromMs: number;
  /** The start time: when the faults that began before `quietFromMs` have ended. */
  readonly atMs: number;
  readonly dice: number;
}

export interface ChaosPlan {
  readonly version: 1;
  readonly seed: number;
  readonly nodes: number;
  readonly durationMs: number;
  /** Set if each fault waits for the programs to recover from the one before, so that `atMs` is only nominal. */
  readonly isPaced?: true;
  /** Set for the paced plan of `--thorough`. */
  readonly isThorough?: true;
  readonly faults: readonly PlannedFault[];
  /** Set if the faults include `app-pause`. */
  readonly leaseFaults?: readonly PlannedLeaseFault[];
}

export interface PlanOptions {
  /** 0 .. 2^32-1. */
  readonly seed: number;
  readonly nodes: number;
  /** The duration of the load, excluding startup and healing. */
  readonly durationMs: number;
  /** The fault kinds to choose from. */
  readonly faults: readonly FaultName[];
}

/** The fault-free time at the start and at the end of the load. */
const faultFreeMarginMs = 1_500;
const faultGapRangeMs = [500, 4_000] as const;
/** The fraction of the load time after which the fatal fault starts. */
const clusterLossStartFraction = 0.4;
/** The time reserved for the fatal fault and the recovery from it. */
const clusterLossBudgetMs = 12_000;
/** After this many faults the plan pauses, so that all nodes can catch up. */
const faultsPerBurst = 8;
const burstPauseMs = 5_000;
/** Storage faults are long. If they overlapped, they would soon stall a majority, and the run would test little. */
const storageFaultGapMs = 2_000;

/** The time between the end of one fault on a service and the start of the next. */
const appFaultGapRangeMs = [2_000, 5_000] as const;

export const leaseFaultIntervalMs = 30_000;
/** When the other faults stop for a lease fault, within each interval. It is early, to leave time for a long TTL. */
const leaseFaultQuietRangeMs = [2_000, 6_000] as const;
/** The latest planned start of the first lease fault, with any seed. */
export const leaseFaultStartMsMax =
  leaseFaultQuietRangeMs[1] + Math.max(...faultNames.map((name) => faultSpecByName[name].durationRangeMs[1]));

export function makePlan(options: PlanOptions): ChaosPlan {
  const { seed, nodes, durationMs } = options;
  const planned = [...planClusterFaults(options), ...planAppFaults(options)].sort((a, b) => a.atMs - b.atMs);
  const faults = planned.map((fault, index) => ({ id: index + 1, ...fault }));
  const plan = { version: 1, seed, nodes, durationMs, faults } as const;
  return options.faults.includes('app-pause') ? { ...plan, leaseFaults: planLeaseFaults(plan) } : plan;
}

export function planLeaseFaults({ seed, durationMs, faults }: ChaosPlan): PlannedLeaseFault[] {
  const prng = new Prng(seed ^ 0x1ea5e);
  return Array.from({ length: Math.ceil(durationMs / leaseFaultIntervalMs) }, (_, index) => {
    const quietFromMs =
      index * leaseFaultIntervalMs + prng.integer(leaseFaultQuietRangeMs[0], leaseFaultQuietRangeMs[1]);
    const earlier = faults.filter(({ atMs }) => atMs < quietFromMs);
    const atMs = earlier.reduce((latest, fault) => Math.max(latest, fault.atMs + fault.durationMs), quietFromMs);
    return { quietFromMs, atMs, dice: prng.uint32() };
  });
}

export type UnnumberedFault = Omit<PlannedFault, 'id'>;

/**
 * The faults on services have a schedule of their own and take turns, so that a short run has each kind, and
 * adding a service does not change the other faults of a seed.
 */
function planAppFaults({ seed, durationMs, faults: names }: PlanOptions): UnnumberedFault[] {
  const prng = new Prng(seed ^ 0xa995);
  const kinds = names.filter((name) => appFaults.includes(name));
  const endMs = durationMs - faultFreeMarginMs;
  const faults: UnnumberedFault[] = [];
  let atMs = 0;
  while (kinds.length > 0) {
    for (const kind of prng.shuffle(kinds)) {
      atMs += prng.integer(appFaultGapRangeMs[0], appFaultGapRangeMs[1]);
      if (atMs >= endMs) return faults;
      const [minMs, maxMs] = faultSpecByName[kind].durationRangeMs;
      const lengthMs = Math.min(prng.integer(minMs, maxMs), endMs - atMs);
      faults.push({ kind, atMs, durationMs: lengthMs, scope: 'any', dice: prng.uint32() });
      atMs += lengthMs;
    }
  }
  return faults;
}

function planClusterFaults({ seed, durationMs, faults: names }: PlanOptions): UnnumberedFault[] {
  const prng = new Prng(seed);
  const faults: UnnumberedFault[] = [];
  const deck = names.flatMap((name) => Array.from({ length: faultSpecByName[name].weight }, () => name));
  const endMs = durationMs - faultFreeMarginMs;
  const fatalAtMs = Math.max(faultFreeMarginMs, Math.round(clusterLossStartFraction * durationMs));
  let atMs: number = deck.length === 0 ? fatalAtMs : faultFreeMarginMs;
  const chosen = names.filter((name) => clusterLossFaults.includes(name));
  let fatal = chosen.length > 1 ? prng.pick(chosen) : chosen[0];
  let nextStorageFaultAtMs = 0;
  while (deck.length > 0 || fatal !== undefined) {
    const due = atMs >= fatalAtMs ? fatal : undefined;
    const kind = due ?? prng.pick(deck);
    const isOnStorage = storageFaults.includes(kind);
    if (isOnStorage) atMs = Math.max(atMs, nextStorageFaultAtMs);
    const { durationRangeMs, scopes } = faultSpecByName[kind];
    const fault = {
      kind,
      atMs,
      durationMs: prng.integer(durationRangeMs[0], durationRangeMs[1]),
      scope: prng.pick<FaultScope>(scopes),
      dice: prng.uint32(),
    };
    if (atMs >= endMs) break;
    faults.push({ ...fault, durationMs: Math.min(fault.durationMs, endMs - atMs) });
    if (isOnStorage) nextStorageFaultAtMs = atMs + fault.durationMs + storageFaultGapMs;
    atMs += prng.integer(faultGapRangeMs[0], faultGapRangeMs[1]);
    if (due !== undefined) {
      fatal = undefined;
      atMs += clusterLossBudgetMs;
    }
    if (faults.length % faultsPerBurst === 0) atMs += burstPauseMs;
  }
  return faults;
}
