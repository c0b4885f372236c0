// The types of all faults that a simulation plan (plan.ts) can contain. The fault driver injects them,
// fault-rules.ts holds their metadata, and corruption-limits.ts limits corruption. Times are virtual
// milliseconds since the start of the run.

import type { ResumeOrder } from '../world/machine/process.js';
import type { SurvivingWrites } from '../world/disk/file.js';
import type { SurvivingDirEntries } from '../world/disk/directories.js';
import type { Forgery } from '../world/attacker/forgeries.js';

/**
 * A placeholder for a node's index or name: the leader when the fault starts, or the first node if there is
 * none.
 */
export const leaderPlaceholder = { position: -1, name: 'leader' } as const;

/** A placeholder for the names of all nodes except the leader. */
export const followersPlaceholder = 'followers';

/** A directed route between two hosts, by name. */
export type Route = readonly [from: string, to: string];

/** A fault that affects routes for a period. */
interface RouteFault {
  readonly atMs: number;
  readonly untilMs: number;
  readonly ways: readonly Route[];
}

/** A fault on one machine, identified by its index. */
interface NodeFault {
  readonly atMs: number;
  readonly node: number;
}

/** A fault on the routes between hosts. */
export type NetworkFault =
  | (RouteFault & {
      readonly kind: 'cut';
      /** If true, connections break immediately; otherwise they break after a timeout. */
      readonly refuses?: boolean;
    })
  /** The routes are cut for the first `shutMs` of every `periodMs`. */
  | (RouteFault & { readonly kind: 'flap'; readonly periodMs: number; readonly shutMs: number })
  /** Messages are held and then delivered in one burst, without breaking connections. */
  | (RouteFault & { readonly kind: 'clog' })
  /** Existing connections silently drop everything sent on the routes, and break when the fault ends. */
  | (RouteFault & { readonly kind: 'halfOpen' })
  /** Connections on the routes break immediately and lose some messages in flight. */
  | { readonly kind: 'reset'; readonly atMs: number; readonly ways: readonly Route[] }
  /** Limits the routes' bandwidth, and the bytes buffered before `send` fails. */
  | (RouteFault & {
      readonly kind: 'throttle';
      readonly bytesPerSecond: number;
      readonly bufferBytesMax: number;
    })
  /**
   * Flips this bit in the term of the next Raft message on each route, undetected by checksums. Only high
   * bits are used, because a smaller error could produce a real term.
   */
  | {
      readonly kind: 'wrongTerm';
      readonly atMs: number;
      readonly ways: readonly Route[];
      readonly bit: number;
    }
  | {
      readonly kind: 'conditions';
      readonly atMs: number;
      readonly untilMs: number;
      /** The affected routes; all if absent. */
      readonly ways?: readonly Route[];
      readonly loss: number;
      readonly duplication: number;
      readonly reordering: number;
      /** Multiplies message latency. */
      readonly latencyFactor: number;
    };

/** A process kill or power loss, followed by a restart. */
export type CrashFault = NodeFault & {
  readonly kind: 'crash';
  readonly downMs: number;
  readonly machine: 'kill' | 'power';
  readonly unsynced: SurvivingWrites;
  readonly entries: SurvivingDirEntries;
  /**
   * 0 crashes between two events. Otherwise the crash comes mid-event, after this many more effects (writes,
   * syncs, directory changes, store batches or messages).
   */
  readonly afterEffects: number;
  /** Starts counting effects when the node enters this phase. If it never does, there is no crash. */
  readonly during?: CrashPhase;
  /**
   * A crash loop: each of the next starts crashes in the same way after the given number of effects. A start
   * with fewer effects completes.
   */
  readonly nextStarts?: readonly number[];
  /** The crashes in `nextStarts` are power losses that drop all unsynced data, even if this one is a kill. */
  readonly thenPower?: boolean;
};

/** An activity that a crash can be timed to interrupt. */
export type CrashPhase = 'install' | 'recovery' | 'delivery';

/** The crash to use for `nextStarts`. */
export function crashLoopFault(fault: CrashFault): CrashFault {
  if (fault.thenPower !== true) return fault;
  return { ...fault, machine: 'power', unsynced: 'none', entries: 'none', downMs: 500 };
}

/**
 * Disk corruption, within the limits of corruption-limits.ts. The machine goes down and restarts on the corrupt
 * disk.
 */
export type CorruptionFault = NodeFault & {
  readonly kind: 'damage';
  readonly downMs: number;
  /**
   * The kind of corruption:
   * - `bitFlip`: a bit flips in data that was synced long ago.
   * - `misdirected`: one sector's content overwrites another, and is missing from its own location.
   * - `storeOpen`: the store reports corruption when opened.
   * - `storeValue`: a bit flips in a store record.
   * - `otherState`: the store is well-formed but has a different state hash.
   * - `wipe`: the whole disk is erased.
   */
  readonly damage: CorruptionKind;
  /** Selects the location, from 0 (the oldest byte) to 1, and the bit. */
  readonly position: number;
};

export type CorruptionKind = 'bitFlip' | 'misdirected' | 'storeOpen' | 'storeValue' | 'otherState' | 'wipe';

export type DiskOperation = 'write' | 'shortWrite' | 'sync' | 'read' | 'batch';

/** A fault on one machine. */
export type MachineFault =
  | CrashFault
  | CorruptionFault
  /** A graceful shutdown with leadership transfer, followed by a restart. */
  | (NodeFault & { readonly kind: 'restart'; readonly downMs: number })
  | (NodeFault & { readonly kind: 'pause'; readonly forMs: number; readonly resume: ResumeOrder })
  /** Adds `eventCostUs` of CPU time to each event. */
  | (NodeFault & { readonly kind: 'slowProcessor'; readonly untilMs: number; readonly eventCostUs: number })
  /** `factor` multiplies disk latency. */
  | (NodeFault & { readonly kind: 'slowDisk'; readonly untilMs: number; readonly factor: number })
  /** A batch of the store takes this much longer for each KiB of history that it writes or deletes. */
  | (NodeFault & {
      readonly kind: 'slowStore';
      readonly untilMs: number;
      readonly writeMsPerKiB: number;
      readonly deleteMsPerKiB: number;
    })
  /** Each read of a range takes this much longer, so a command with a range holds back the entries after it. */
  | (NodeFault & { readonly kind: 'slowApply'; readonly untilMs: number; readonly rangeReadMs: number })
  /** With probability `chance`, an operation takes `spikeMs` longer. */
  | (NodeFault & {
      readonly kind: 'diskSpikes';
      readonly untilMs: number;
      readonly chance: number;
      readonly spikeMs: number;
    })
  /** No operation of the log or the store completes. */
  | (NodeFault & { readonly kind: 'stuckDisk'; readonly forMs: number })
  /** No operation on the log or another file of the data directory completes, but the store works. */
  | (NodeFault & { readonly kind: 'hungLog'; readonly forMs: number })
  /** No operation of the store completes, but the log works. */
  | (NodeFault & { readonly kind: 'hungStore'; readonly forMs: number })
  /** The next such operation fails with EIO. A `shortWrite` writes the first part of its data. */
  | (NodeFault & {
      readonly kind: 'failDisk';
      readonly operation: DiskOperation;
    })
  | (NodeFault & { readonly kind: 'fullDisk'; readonly untilMs: number; readonly freeBytes: number })
  | (NodeFault & { readonly kind: 'wallJump'; readonly byMs: number })
  /** The monotonic clock freezes, and then continues from the same value. */
  | (NodeFault & { readonly kind: 'freezeClock'; readonly forMs: number })
  /** A graceful restart with software, possibly older, that supports levels up to `formatLevelMax`. */
  | (NodeFault & {
      readonly kind: 'replaceSoftware';
      readonly formatLevelMax: number;
      readonly downMs: number;
    });

/** Pauses a client process. `client` is an index into `clients`. */
export interface ClientPause {
  readonly kind: 'pauseClient';
  readonly atMs: number;
  readonly client: number;
  readonly forMs: number;
}

/**
 * Rolls a machine's disk back to its contents at `atMs`, at the first safe moment after `backAtMs`.
 * ../README.md defines a safe moment and the guarantees that apply.
 */
export interface DiskRollbackFault extends NodeFault {
  readonly kind: 'rollback';
  readonly backAtMs: number;
  readonly downMs: number;
  /**
   * Rolls back without waiting for a safe moment, provided that the node's term and vote are unchanged.
   * Committed entries may be lost, so fewer invariants are checked.
   */
  readonly atOnce?: boolean;
}

/** Asks the leader to upgrade the cluster to this format level. */
export interface UpgradeRequest {
  readonly kind: 'raiseFormat';
  readonly atMs: number;
  readonly level: number;
}

/**
 * An attacker connects to a node and impersonates another node. It can reach every address, but cannot
 * eavesdrop and lacks the cluster secret.
 */
export interface AttackerDial extends NodeFault {
  readonly kind: 'visit';
  readonly name: string;
  readonly says: Forgery;
}

/** The attacker accepts connections at a node's address whenever that node is unreachable. */
export interface AttackerListen extends NodeFault {
  readonly kind: 'impostor';
  readonly untilMs: number;
  readonly says: Forgery;
}

/** Another user intercepts the next write of the client at this index, and tries to use its session. */
export interface SessionHijack {
  readonly kind: 'theft';
  readonly atMs: number;
  readonly client: number;
}

/**
 * A node joins the cluster with an empty disk, from a spare machine or one whose member was removed or lost.
 */
export interface MemberJoin extends NodeFault {
  readonly kind: 'join';
  /** The node's name, which may duplicate another node's. */
  readonly name: string;
  /** The index of the machine that it replaces, if any. */
  readonly replaces?: number;
  /** The node stays a learner. */
  readonly isLearner?: boolean;
  /** Reuses the token of the previous join. */
  readonly sharesToken?: boolean;
}

/** An operator requests a membership change for the node on this machine. */
export interface MemberRequest extends NodeFault {
  readonly kind: 'changeMember';
  readonly change: 'promote' | 'remove' | 'replace' | 'transfer' | 'move';
  /** The index of the replacement machine; only for `replace`. */
  readonly by?: number;
}

/** Permanently destroys a machine and its disk, provided that the cluster can continue without it. */
export interface MachineLoss extends NodeFault {
  readonly kind: 'loss';
}

/** A fault that changes the membership. */
export type MemberFault = MemberJoin | MemberRequest | MachineLoss;

export type Fault =
  | NetworkFault
  | MachineFault
  | ClientPause
  | DiskRollbackFault
  | UpgradeRequest
  | AttackerDial
  | AttackerListen
  | SessionHijack
  | MemberFault;

/** The fault of one kind. */
export type FaultByKind<K extends Fault['kind']> = Extract<Fault, { readonly kind: K }>;

/** The permanent fault of a node outside the healed majority during the healed phase. */
export type PermanentFault =
  /** Never starts again. */
  | 'dead'
  /** No message reaches it or leaves it. */
  | 'cut'
  /** It can send to the healed majority but receives nothing. */
  | 'deaf'
  /** It receives from the healed majority but cannot send. */
  | 'mute'
  /** Its routes are cut and restored repeatedly. */
  | 'flapping'
  /** Its network works, but its machine faults persist. */
  | 'sick'
  /** Its network works, but its disk operations never complete. */
  | 'stuck';

/** The nodes that must converge in the healed phase, and the permanent faults of the others. */
export interface HealedQuorumPlan {
  /** The indexes of a majority of the machines. */
  readonly nodes: readonly number[];
  /** One entry for each other machine, ascending. */
  readonly others: readonly { readonly node: number; readonly state: PermanentFault }[];
}
