// The types of a plan: a complete description of a simulated run's environment, workload and faults. A plan
// stays valid when parts of it are removed, by a person or by the shrinker, which minimizes a failing plan.
// Times are virtual milliseconds since the start of the run. generate.ts generates plans.

import type { HealedQuorumPlan, Fault } from './faults.js';
import type { Consistency } from '../../wire/clients/consistency.js';
import type { StepKind } from '../history/steps.js';
import type { NetworkConditions, LinkMode } from '../world/network/connection.js';
import type { DiskTimes } from '../world/disk/disk.js';
import type { StoreTimes } from '../world/disk/store.js';

/** Production settings that plans vary to make rare situations common. */
export interface Knobs {
  readonly segmentBytes: number;
  readonly quotaBytes: number;
  readonly appendEntriesMax: number;
  readonly appendBytesMax: number;
  readonly inFlightMessagesMax: number;
  readonly inFlightBytesMax: number;
  readonly applyBytesMax: number;
  readonly entryCacheBytesMax: number;
  readonly groupBytesMax: number;
  readonly groupIntervalMs: number;
  /** Default: `groupBytesMax`, so that runs with small flushes also miss, split and evict in the caches. */
  readonly cacheBytesMax?: number;
  readonly sliceMs: number;
  /** Each timing setting has its production default when absent. */
  readonly heartbeatIntervalMs?: number;
  readonly electionTimeoutMsMin?: number;
  readonly electionTimeoutMsMax?: number;
  readonly diskHungMs?: number;
  /** When absent, a process's first election timeout is the same as later ones. */
  readonly startElectionMsMin?: number;
  /** Each snapshot setting has its production default when absent. */
  readonly snapshotLogEntriesMax?: number;
  readonly snapshotLogBytesMax?: number;
  readonly snapshotChunkBytes?: number;
  /** Scale the garbage collector down, so that a few thousand writes outrun it. Production sizes when absent. */
  readonly gcSliceRecords?: number;
  readonly gcAllowanceBytes?: number;
  /** Enables leader lease reads. Default false. */
  readonly leaderLease?: boolean;
  /** Until this time, every node considers its CPU saturated, so a leader spreads its reads. Default 0. */
  readonly saturatedUntilMs?: number;
  /** Retains as much history as a real node does by default, instead of the minimum. Default false. */
  readonly productionHistory?: boolean;
  /** Members authenticate with certificates. Default false. */
  readonly certificates?: boolean;
}

/** The settings of one machine. */
export interface MachinePlan {
  readonly name: string;
  /** The speed of its monotonic clock: 1 is exact, and drift is at most 1%. */
  readonly clockRate: number;
  readonly clockStartMs: number;
  readonly wallOffsetMs: number;
  /** CPU time per event and per clock read, in microseconds. */
  readonly eventCostUs: number;
  readonly clockReadCostUs: number;
  readonly startAtMs: number;
  /** Overrides the value in `knobs`, because members may have different limits. */
  readonly snapshotLogEntriesMax?: number;
  /**
   * In a mixed-version run, the highest format level of its initial software. Set on all machines or on none.
   */
  readonly formatLevelMax?: number;
  /** Its priority for leadership. Default 0. */
  readonly priority?: number;
}

/** A transaction step. The client generates a unique element for each append or add. */
export interface PlannedStep {
  readonly op: StepKind;
  readonly key: string;
}

export interface PlannedOperation {
  /** The earliest start. It is delayed while the client is at its concurrency limit. */
  readonly atMs: number;
  /** An index into `clients`. */
  readonly client: number;
  readonly kind: 'put' | 'delete' | 'get' | 'range' | 'transaction';
  /** For a transaction, one of its keys. */
  readonly key: string;
  /**
   * `absent`: the key must not exist; `known`: it must be as this client last saw it; `any`: no condition.
   */
  readonly condition: 'any' | 'absent' | 'known';
  /** The size of a put's value, extended if needed to make it unique. */
  readonly valueBytes: number;
  /** Makes a put a transaction that also writes the same value to a second key, called the key's twin. */
  readonly withTwin?: boolean;
  /** Only for transactions: one or more steps, each on a different key. */
  readonly steps?: readonly PlannedStep[];
  /** Only for transactions without sets: read all keys first, then write if none has changed. */
  readonly readsFirst?: boolean;
}

export interface ClientPlan {
  readonly name: string;
  /** The maximum number of operations in flight. */
  readonly concurrency: number;
  readonly timeoutMs: number;
  /** Which node serves its reads; the client's default if absent. */
  readonly readFrom?: 'leader' | 'nearest';
  /** The consistency of gets and ranges; linearizable if absent. Transactions are always linearizable. */
  readonly consistency?: Consistency;
  /** The authenticated user name; anonymous if absent. */
  readonly user?: string;
  /**
   * The interval at which it compacts history to just below the latest revision it has seen; never if absent.
   */
  readonly compactsEveryMs?: number;
  /** It writes and compacts with the options of the etcd API wherever they do not change the result. */
  readonly usesEtcdOptions?: boolean;
  /** It follows each range read with counts, which must agree with it. */
  readonly checksCounts?: boolean;
}

/** A watch that a client's machine opens at `atMs`. */
export interface WatcherPlan {
  /** An index into `clients`. */
  readonly client: number;
  readonly atMs: number;
  /** The watched key prefix; empty for all keys. */
  readonly prefix: string;
  /**
   * `now` starts after the current revision, `place` after `afterRevision`, and `current` with the current
   * entries.
   */
  readonly from: 'now' | 'place' | 'current';
  /** May be a future revision. */
  readonly afterRevision: number;
  readonly previous: boolean;
  /** The flow-control window: how many unread bytes may be sent to it. */
  readonly windowBytes: number;
  /** The interval at which it reads pending events; 0 reads immediately. */
  readonly readsEveryMs: number;
  /** The interval at which the watch resumes in a new process; 0 for never. */
  readonly restartsEveryMs: number;
}

/** A task in a client's process that repeatedly acquires one lock, each time with a new lease. */
export interface LeaseholderPlan {
  /** An index into `clients`. */
  readonly client: number;
  readonly atMs: number;
  readonly ttlMs: number;
  /** How long it holds the lock, unless it loses it first. */
  readonly holdsMs: number;
  /**
   * `forgetting` lets the lease expire. `stalling` also pauses for three TTLs between checking the lease and
   * writing.
   */
  readonly endsBy: 'revoking' | 'forgetting' | 'stalling';
  /** While it holds the lock, it also deletes an empty range with each write. */
  readonly deletesRanges?: boolean;
}

/**
 * The complete input of a simulation: machines, clients, operations and faults. The same plan gives the same
 * run.
 *
 * @experimental
 */
export interface Plan {
  readonly formatVersion: 1;
  readonly seed: number;
  /** The length of the safety phase, during which faults are injected. */
  readonly safetyMs: number;
  /** The maximum length of the healed phase that follows, in which a majority must converge. */
  readonly healMs: number;
  readonly peerMode: LinkMode;
  readonly conditions: Readonly<NetworkConditions>;
  readonly disk: DiskTimes;
  readonly store: StoreTimes;
  readonly knobs: Knobs;
  readonly machines: readonly MachinePlan[];
  /** Idle machines from which nodes can join. Their indexes follow those of `machines`. None if absent. */
  readonly spares?: readonly MachinePlan[];
  readonly clients: readonly ClientPlan[];
  /** None when absent. */
  readonly watchers?: readonly WatcherPlan[];
  /** None when absent. */
  readonly leaseholders?: readonly LeaseholderPlan[];
  /** Sorted by time. */
  readonly operations: readonly PlannedOperation[];
  readonly families: readonly string[];
  /** Sorted by time. */
  readonly faults: readonly Fault[];
  /** The nodes that must converge, and the permanent faults of the others. If absent, every node heals. */
  readonly core?: HealedQuorumPlan;
  /** Availability requirements for the safety phase; none if absent. */
  readonly steady?: AvailabilityGoal;
  /** Makes the run check the nodes' verdicts during the safety phase. It needs a steady load of writes. */
  readonly verdicts?: VerdictGoal;
}

/** The time limits of the checker of verdicts. */
export interface VerdictGoal {
  /** The time that the nodes get to notice a fault. */
  readonly noticeMs: number;
  /** The time in which writes must resume after a failure that the leader claimed to tolerate. */
  readonly resumeMs: number;
}

/** Availability requirements from `fromMs` to the end of the safety phase. */
export interface AvailabilityGoal {
  readonly fromMs: number;
  /** The number of elections that the plan's faults justify. */
  readonly electionsMax: number;
  /** The longest allowed time without an acknowledged write. */
  readonly silenceMsMax: number;
  /** If set, each request of the first client must succeed within this time, and no leaseholder may lose a lease. */
  readonly quietWaitMsMax?: number;
  /** If true, every put of a key under `bulk/` must succeed within the safety phase. */
  readonly completesBurst?: boolean;
  /** If set, at least this many writes of keys under `bulk/` must succeed within the safety phase. */
  readonly bulkWritesMin?: number;
  /** If set, no node's store may hold more history than this. */
  readonly historyBytesMax?: number;
  /** If set, no node's log may exceed this size. */
  readonly logBytesMax?: number;
}
