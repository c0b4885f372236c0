// A run as data: what the world is like, what clients do and what goes wrong, with every time in it. A
// failing plan can be thinned out by hand or by a shrinker and still means the same. Times are milliseconds
// of virtual time from the start of the world. Types only: a plan is drawn in draw.ts.

import type { CorePlan, Fault } from './faults.js';
import type { Consistency } from '../../wire/clients/consistency.js';
import type { StepKind } from '../history/steps.js';
import type { Conditions, LinkMode } from '../world/network/connection.js';
import type { DiskTimes } from '../world/disk/disk.js';
import type { StoreTimes } from '../world/disk/store.js';

/** Numbers of the production configuration that are turned to make rare situations common. */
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
  readonly sliceMs: number;
  /** The ordinary time when absent. */
  readonly heartbeatIntervalMs?: number;
  readonly electionTimeoutMsMin?: number;
  readonly electionTimeoutMsMax?: number;
  readonly diskHungMs?: number;
  /** When absent, the first election timeout of a process is like all others. */
  readonly startElectionMsMin?: number;
  /** The ordinary limits of the log and of a snapshot's chunks when absent. */
  readonly snapshotLogEntriesMax?: number;
  readonly snapshotLogBytesMax?: number;
  readonly snapshotChunkBytes?: number;
  /** Leaders may answer reads by a lease; not when absent. */
  readonly leaderLease?: boolean;
  /** Members show certificates; not when absent. */
  readonly certificates?: boolean;
}

/** What is peculiar to one machine. */
export interface MachinePlan {
  readonly name: string;
  /** Speed of its monotonic clock; 1 is exact, the drift stays within a hundredth. */
  readonly clockRate: number;
  readonly clockStartMs: number;
  readonly wallOffsetMs: number;
  /** Processor time of an event and of a look at the clock, microseconds. */
  readonly eventCostUs: number;
  readonly clockReadCostUs: number;
  readonly startAtMs: number;
  /** Instead of that of the knobs: members need not have the same limit. */
  readonly snapshotLogEntriesMax?: number;
  /**
   * In a run in which versions meet: the format level that the software knows which it starts with. All
   * machines have it, or none.
   */
  readonly formatLevelMax?: number;
}

/** A step of a transaction; what it adds to a list or a set is drawn by the client, and unique. */
export interface PlannedStep {
  readonly op: StepKind;
  readonly key: string;
}

export interface PlannedOperation {
  /** Not before this; later when the client still waits for earlier answers. */
  readonly atMs: number;
  /** Position in `clients`. */
  readonly client: number;
  readonly kind: 'put' | 'delete' | 'get' | 'range' | 'transaction';
  /** Of a transaction: one of its keys. */
  readonly key: string;
  /**
   * `absent`: the key must not exist; `known`: it must be as this client last saw it; `any`: no condition.
   */
  readonly condition: 'any' | 'absent' | 'known';
  /** Length of the value of a put, bytes; at least what makes it unique. */
  readonly valueBytes: number;
  /** Of a put: it is a transaction that writes the key's twin with it. */
  readonly withTwin?: boolean;
  /** Of a transaction, and only there: one or more, each on a key of its own. */
  readonly steps?: readonly PlannedStep[];
  /** Of a transaction without sets: it reads everything, and then writes unless something has changed. */
  readonly readsFirst?: boolean;
}

export interface ClientPlan {
  readonly name: string;
  /** Operations that may wait for an answer at once. */
  readonly concurrency: number;
  readonly timeoutMs: number;
  /** Whom it asks to read; as a call without `readFrom` when absent. */
  readonly readFrom?: 'leader' | 'nearest';
  /** Of its reads of keys; transactions are always linearizable, and so is all when absent. */
  readonly consistency?: Consistency;
  /** The name that it proves; none when absent. */
  readonly user?: string;
  /** It compacts history again and again, nearly up to what it has last heard of; never when absent. */
  readonly compactsEveryMs?: number;
}

/** A watch that is open from some moment on, on the machine of a client. */
export interface WatcherPlan {
  /** Position in `clients`. */
  readonly client: number;
  readonly atMs: number;
  /** Of the keys that are watched; empty: of all. */
  readonly prefix: string;
  /** Where it begins: behind what there is; behind `afterRevision`; with the entries that there are. */
  readonly from: 'now' | 'place' | 'current';
  /** It may not have come yet. */
  readonly afterRevision: number;
  readonly previous: boolean;
  /** What may be sent to it before it is read, bytes. */
  readonly windowBytes: number;
  /** So often it reads all that has come; 0: at once. */
  readonly readsEveryMs: number;
  /** So often its process ends, and another one goes on; 0: never. */
  readonly restartsEveryMs: number;
}

/** Somebody, in the process of a client, who takes one lock again and again, by a lease each time. */
export interface LeaseholderPlan {
  /** Position in `clients`. */
  readonly client: number;
  readonly atMs: number;
  readonly ttlMs: number;
  /** Then he lets go, if he still has it. */
  readonly holdsMs: number;
  /**
   * `forgetting`: his lease ends by itself. `stalling`: the same, since he stands still for three times its
   * time, between the look at his lease and a write.
   */
  readonly endsBy: 'revoking' | 'forgetting' | 'stalling';
}

export interface Plan {
  readonly formatVersion: 1;
  readonly seed: number;
  /** Faults may last until here … */
  readonly safetyMs: number;
  /** … and from then on everything that the core needs works, and it must come to rest within this time. */
  readonly healMs: number;
  readonly peerMode: LinkMode;
  readonly conditions: Readonly<Conditions>;
  readonly disk: DiskTimes;
  readonly store: StoreTimes;
  readonly knobs: Knobs;
  readonly machines: readonly MachinePlan[];
  /**
   * Machines on which nothing runs before a node joins from there; their positions follow those of
   * `machines`. None when absent.
   */
  readonly spares?: readonly MachinePlan[];
  readonly clients: readonly ClientPlan[];
  /** None when absent. */
  readonly watchers?: readonly WatcherPlan[];
  /** None when absent. */
  readonly leaseholders?: readonly LeaseholderPlan[];
  /** By ascending time. */
  readonly operations: readonly PlannedOperation[];
  readonly families: readonly string[];
  /** By ascending time. */
  readonly faults: readonly Fault[];
  /** Who must come to rest in the healed phase, and what stays wrong elsewhere; all and nothing if absent. */
  readonly core?: CorePlan;
  /** What is asked of the cluster before the healed phase; nothing if absent. */
  readonly steady?: Steadiness;
}

/** From `fromMs` to the end of the safety phase. */
export interface Steadiness {
  readonly fromMs: number;
  /** Terms that get a leader then: as many as faults of the plan explain. */
  readonly electionsMax: number;
  /** The longest time without an acknowledged write. */
  readonly silenceMsMax: number;
}
