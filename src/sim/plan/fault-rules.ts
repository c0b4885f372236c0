// One table of metadata for every fault kind of the simulator: its description, its fields in a plan file,
// how it ends, how it can be shrunk and how it harms a disk. A new kind does not compile until it is listed
// here and in the fault driver, and a test fails if no generator produces it. This file holds data only.

import {
  boolean,
  fraction,
  integer,
  integerFrom,
  list,
  number,
  oneOf,
  optional,
  positive,
  text,
  type FieldChecks,
  time,
  ways,
} from './file-validators.js';
import { formatLevels } from '../../kv/format-level.js';
import { newerLevel } from '../world/machine/versions.js';
import type { ResumeOrder } from '../world/machine/process.js';
import type { UnsyncedFate } from '../world/disk/file.js';
import type { EntryFate } from '../world/disk/directories.js';
import type { Forgery } from '../world/attacker/forgeries.js';
import type {
  CrashFault,
  CrashPhase,
  CorruptionKind,
  DiskOperation,
  Fault,
  FaultOf,
  MemberRequest,
} from './faults.js';

/** The expected behaviour of a machine after corruption. */
export type CorruptionOutcome =
  /** It detects the corruption, repairs itself from its peers and is fully functional in the healed phase. */
  | 'recovers'
  /** It must stop with IDENTITY and never vote again. The others continue without it. */
  | 'stops';

export const corruptionOutcomes: Readonly<Record<CorruptionKind, CorruptionOutcome>> = {
  bitFlip: 'recovers',
  misdirected: 'recovers',
  storeOpen: 'recovers',
  storeValue: 'recovers',
  otherState: 'recovers',
  wipe: 'stops',
};

/** What a fault does to a disk beyond what crashes do. */
export type Harm =
  | 'none'
  | CorruptionOutcome
  /** More than the cluster tolerates: acknowledged writes may be lost, and fewer invariants are checked. */
  | 'loses';

interface FaultRule<F extends Fault> {
  /** A description for the coverage report. */
  readonly words: string;
  /** Its fields in a plan file, besides `kind`. */
  readonly fields: Omit<FieldChecks<F>, 'kind'>;
  /** The field that holds its end time; `none` if it has a duration or no end. */
  readonly end: Extract<keyof F, 'untilMs' | 'backAtMs'> | 'none';
  /** Whether the end may be moved earlier. If not, the fault is dropped when the run is cut short. */
  readonly mayEndEarly: boolean;
  /** The duration fields, which the shrinker may reduce. */
  readonly lengths: readonly Extract<keyof F, 'forMs' | 'downMs'>[];
  harm(fault: F): Harm;
}

/** From `atMs` to `untilMs`. */
const lasting = { atMs: time, untilMs: time };
const onRoutes = { ...lasting, ways };
const onNode = { atMs: time, node: integer };
const onNodeLasting = { ...lasting, node: integer };

const levels = integerFrom(formatLevels.min, newerLevel);
const unsyncedFates = oneOf<UnsyncedFate>({ none: 1, prefix: 1, subset: 1, all: 1 });
const entryFates = oneOf<EntryFate>({ none: 1, prefix: 1, subset: 1, all: 1 });
const corruptionKinds = oneOf<CorruptionKind>({
  bitFlip: 1,
  misdirected: 1,
  storeOpen: 1,
  storeValue: 1,
  otherState: 1,
  wipe: 1,
});
const resumeOrders = oneOf<ResumeOrder>({ timersFirst: 1, messagesFirst: 1 });
const operations = oneOf<DiskOperation>({ write: 1, shortWrite: 1, sync: 1, read: 1, batch: 1 });
const forgeries = oneOf<Forgery>({
  noGreeting: 1,
  framesWithHello: 1,
  framesAfterHello: 1,
  forgedProof: 1,
  reflectedProof: 1,
  emptyNode: 1,
  otherVersions: 1,
  refusal: 1,
});
const storms = { loss: fraction, duplication: fraction, reordering: fraction, latencyFactor: positive };
const crashes = {
  machine: oneOf<CrashFault['machine']>({ kill: 1, power: 1 }),
  unsynced: unsyncedFates,
  entries: entryFates,
  afterEffects: time,
  during: optional(oneOf<CrashPhase>({ install: 1, recovery: 1, delivery: 1 })),
  nextStarts: optional(list(time)),
  thenPower: optional(boolean),
};

const none = (): Harm => 'none';
/** A fault that is instantaneous or has a duration. */
const short = { end: 'none', mayEndEarly: false, harm: none } as const;
/** A fault that lasts until `untilMs` or the end of the run. */
const until = { end: 'untilMs', mayEndEarly: true, lengths: [], harm: none } as const;

export const faultRules = {
  cut: { words: 'network routes are cut', fields: { ...onRoutes, refuses: optional(boolean) }, ...until },
  flap: {
    words: 'routes are repeatedly cut and restored',
    fields: { ...onRoutes, periodMs: positive, shutMs: time },
    ...until,
  },
  clog: { words: 'messages are held, then delivered in one burst', fields: onRoutes, ...until },
  halfOpen: { words: 'connections silently drop messages, then break', fields: onRoutes, ...until },
  reset: { words: 'connections are reset', fields: { atMs: time, ways }, ...short, lengths: [] },
  wrongTerm: {
    words: 'a bit flips in the term of a message',
    // Flipping one of these bits changes the term by at least `termJumpMax`, and the result is still a safe
    // integer.
    fields: { atMs: time, ways, bit: integerFrom(20, 52) },
    ...short,
    lengths: [],
  },
  throttle: {
    words: 'bandwidth is limited',
    fields: { ...onRoutes, bytesPerSecond: positive, bufferBytesMax: positive },
    ...until,
  },
  conditions: {
    words: 'messages are lost, duplicated, reordered or delayed',
    fields: { ...lasting, ways: optional(ways), ...storms },
    ...until,
  },
  crash: {
    words: 'a process is killed, or the machine loses power',
    fields: { ...onNode, downMs: time, ...crashes },
    ...short,
    lengths: ['downMs'],
  },
  damage: {
    words: 'data on a disk is corrupted',
    fields: { ...onNode, downMs: time, damage: corruptionKinds, position: fraction },
    ...short,
    lengths: ['downMs'],
    harm: ({ damage }) => corruptionOutcomes[damage],
  },
  restart: {
    words: 'a node restarts gracefully',
    fields: { ...onNode, downMs: time },
    ...short,
    lengths: ['downMs'],
  },
  pause: {
    words: 'a process is paused',
    fields: { ...onNode, forMs: time, resume: resumeOrders },
    ...short,
    lengths: ['forMs'],
  },
  slowProcessor: {
    words: 'a CPU is slow',
    fields: { ...onNodeLasting, eventCostUs: time },
    ...until,
  },
  slowDisk: { words: 'a disk is slow', fields: { ...onNodeLasting, factor: positive }, ...until },
  diskSpikes: {
    words: 'a disk has latency spikes',
    fields: { ...onNodeLasting, chance: fraction, spikeMs: time },
    ...until,
  },
  stuckDisk: {
    words: 'a disk hangs',
    fields: { ...onNode, forMs: time },
    ...short,
    lengths: ['forMs'],
  },
  failDisk: {
    words: 'a disk operation fails',
    fields: { ...onNode, operation: operations },
    ...short,
    lengths: [],
  },
  fullDisk: { words: 'a disk is full', fields: { ...onNodeLasting, freeBytes: time }, ...until },
  wallJump: { words: 'the wall clock jumps', fields: { ...onNode, byMs: number }, ...short, lengths: [] },
  freezeClock: {
    words: 'the monotonic clock freezes',
    fields: { ...onNode, forMs: time },
    ...short,
    lengths: ['forMs'],
  },
  replaceSoftware: {
    words: 'a node restarts with another version',
    fields: { ...onNode, formatLevelMax: levels, downMs: time },
    ...short,
    lengths: ['downMs'],
  },
  raiseFormat: {
    words: 'a format upgrade is requested',
    fields: { atMs: time, level: levels },
    ...short,
    lengths: [],
  },
  pauseClient: {
    words: 'a client is paused',
    fields: { atMs: time, client: integer, forMs: time },
    ...short,
    lengths: ['forMs'],
  },
  rollback: {
    words: 'a disk is rolled back to an earlier state',
    fields: { ...onNode, backAtMs: time, downMs: time, atOnce: optional(boolean) },
    end: 'backAtMs',
    mayEndEarly: false,
    lengths: ['downMs'],
    harm: ({ atOnce }) => (atOnce === true ? 'loses' : 'recovers'),
  },
  visit: {
    words: 'an attacker connects to a node, posing as a peer',
    fields: { ...onNode, name: text, says: forgeries },
    ...short,
    lengths: [],
  },
  impostor: {
    words: 'an attacker takes over the address of an unreachable node',
    fields: { ...onNodeLasting, says: forgeries },
    ...until,
  },
  theft: {
    words: "another user tries to use a client's session",
    fields: { atMs: time, client: integer },
    ...short,
    lengths: [],
  },
  join: {
    words: 'a node joins the cluster',
    fields: {
      ...onNode,
      name: text,
      replaces: optional(integer),
      isLearner: optional(boolean),
      sharesToken: optional(boolean),
    },
    ...short,
    lengths: [],
  },
  changeMember: {
    words: 'a membership change is requested',
    fields: {
      ...onNode,
      change: oneOf<MemberRequest['change']>({ promote: 1, remove: 1, replace: 1, transfer: 1, move: 1 }),
      by: optional(integer),
    },
    ...short,
    lengths: [],
  },
  loss: {
    words: 'a machine and its disk are lost permanently',
    fields: onNode,
    ...short,
    lengths: [],
  },
} as const satisfies { readonly [K in Fault['kind']]: FaultRule<FaultOf<K>> };

/** The name of every fault. */
export const faultKinds = Object.keys(faultRules) as readonly Fault['kind'][];

const ruleOfKind: { readonly [K in Fault['kind']]: FaultRule<FaultOf<K>> } = faultRules;

/** A `FaultRule` that accepts a fault of any kind. */
interface AnyRule {
  readonly end: 'untilMs' | 'backAtMs' | 'none';
  readonly mayEndEarly: boolean;
  readonly lengths: readonly ('forMs' | 'downMs')[];
  harm(fault: Fault): Harm;
}

export function ruleOf(fault: Fault): AnyRule {
  return ruleOfKind[fault.kind] as AnyRule;
}

/** The fault's end time, if it has one. */
export function endOf(fault: Fault): number | undefined {
  const { end } = ruleOf(fault);
  return end === 'none' ? undefined : (fault as Fault & Readonly<Record<typeof end, number>>)[end];
}
