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
  routeList,
} from './file-validators.js';
import { formatLevels } from '../../kv/format-level.js';
import { newerLevel } from '../world/machine/versions.js';
import type { ResumeOrder } from '../world/machine/process.js';
import type { SurvivingWrites } from '../world/disk/file.js';
import type { SurvivingEntries } from '../world/disk/directories.js';
import type { Forgery } from '../world/attacker/forgeries.js';
import type { CrashFault, CrashPhase, CorruptionKind, DiskOperation, Fault, FaultOf, MemberRequest } from './faults.js';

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
export type DiskDamage =
  | 'none'
  | CorruptionOutcome
  /** More than the cluster tolerates: acknowledged writes may be lost, and fewer invariants are checked. */
  | 'loses';

interface FaultRule<F extends Fault> {
  /** A description for the coverage report. */
  readonly description: string;
  /** Its fields in a plan file, besides `kind`. */
  readonly fields: Omit<FieldChecks<F>, 'kind'>;
  /** The field that holds its end time; `none` if it has a duration or no end. */
  readonly end: Extract<keyof F, 'untilMs' | 'backAtMs'> | 'none';
  /** Whether the end may be moved earlier. If not, the fault is dropped when the run is cut short. */
  readonly mayEndEarly: boolean;
  /** The duration fields, which the shrinker may reduce. */
  readonly durationFields: readonly Extract<keyof F, 'forMs' | 'downMs'>[];
  diskDamage(fault: F): DiskDamage;
}

/** From `atMs` to `untilMs`. */
const lastingFields = { atMs: time, untilMs: time };
const routeFields = { ...lastingFields, ways: routeList };
const nodeFields = { atMs: time, node: integer };
const lastingNodeFields = { ...lastingFields, node: integer };

const formatLevelCheck = integerFrom(formatLevels.min, newerLevel);
const survivingWriteModes = oneOf<SurvivingWrites>({ none: 1, prefix: 1, subset: 1, all: 1 });
const survivingEntryModes = oneOf<SurvivingEntries>({ none: 1, prefix: 1, subset: 1, all: 1 });
const corruptionKinds = oneOf<CorruptionKind>({
  bitFlip: 1,
  misdirected: 1,
  storeOpen: 1,
  storeValue: 1,
  otherState: 1,
  wipe: 1,
});
const resumeOrders = oneOf<ResumeOrder>({ timersFirst: 1, messagesFirst: 1 });
const diskOperations = oneOf<DiskOperation>({ write: 1, shortWrite: 1, sync: 1, read: 1, batch: 1 });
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
const stormFields = { loss: fraction, duplication: fraction, reordering: fraction, latencyFactor: positive };
const crashFields = {
  machine: oneOf<CrashFault['machine']>({ kill: 1, power: 1 }),
  unsynced: survivingWriteModes,
  entries: survivingEntryModes,
  afterEffects: time,
  during: optional(oneOf<CrashPhase>({ install: 1, recovery: 1, delivery: 1 })),
  nextStarts: optional(list(time)),
  thenPower: optional(boolean),
};

const noDamage = (): DiskDamage => 'none';
/** A fault that is instantaneous or has a duration. */
const instantRule = { end: 'none', mayEndEarly: false, diskDamage: noDamage } as const;
/** A fault that lasts until `untilMs` or the end of the run. */
const lastingRule = { end: 'untilMs', mayEndEarly: true, durationFields: [], diskDamage: noDamage } as const;

export const faultRules = {
  cut: {
    description: 'network routes are cut',
    fields: { ...routeFields, refuses: optional(boolean) },
    ...lastingRule,
  },
  flap: {
    description: 'routes are repeatedly cut and restored',
    fields: { ...routeFields, periodMs: positive, shutMs: time },
    ...lastingRule,
  },
  clog: { description: 'messages are held, then delivered in one burst', fields: routeFields, ...lastingRule },
  halfOpen: { description: 'connections silently drop messages, then break', fields: routeFields, ...lastingRule },
  reset: {
    description: 'connections are reset',
    fields: { atMs: time, ways: routeList },
    ...instantRule,
    durationFields: [],
  },
  wrongTerm: {
    description: 'a bit flips in the term of a message',
    // Flipping one of these bits changes the term by at least `termJumpMax`, and the result is still a safe
    // integer.
    fields: { atMs: time, ways: routeList, bit: integerFrom(20, 52) },
    ...instantRule,
    durationFields: [],
  },
  throttle: {
    description: 'bandwidth is limited',
    fields: { ...routeFields, bytesPerSecond: positive, bufferBytesMax: positive },
    ...lastingRule,
  },
  conditions: {
    description: 'messages are lost, duplicated, reordered or delayed',
    fields: { ...lastingFields, ways: optional(routeList), ...stormFields },
    ...lastingRule,
  },
  crash: {
    description: 'a process is killed, or the machine loses power',
    fields: { ...nodeFields, downMs: time, ...crashFields },
    ...instantRule,
    durationFields: ['downMs'],
  },
  damage: {
    description: 'data on a disk is corrupted',
    fields: { ...nodeFields, downMs: time, damage: corruptionKinds, position: fraction },
    ...instantRule,
    durationFields: ['downMs'],
    diskDamage: ({ damage }) => corruptionOutcomes[damage],
  },
  restart: {
    description: 'a node restarts gracefully',
    fields: { ...nodeFields, downMs: time },
    ...instantRule,
    durationFields: ['downMs'],
  },
  pause: {
    description: 'a process is paused',
    fields: { ...nodeFields, forMs: time, resume: resumeOrders },
    ...instantRule,
    durationFields: ['forMs'],
  },
  slowProcessor: {
    description: 'a CPU is slow',
    fields: { ...lastingNodeFields, eventCostUs: time },
    ...lastingRule,
  },
  slowDisk: { description: 'a disk is slow', fields: { ...lastingNodeFields, factor: positive }, ...lastingRule },
  diskSpikes: {
    description: 'a disk has latency spikes',
    fields: { ...lastingNodeFields, chance: fraction, spikeMs: time },
    ...lastingRule,
  },
  stuckDisk: {
    description: 'a disk hangs',
    fields: { ...nodeFields, forMs: time },
    ...instantRule,
    durationFields: ['forMs'],
  },
  failDisk: {
    description: 'a disk operation fails',
    fields: { ...nodeFields, operation: diskOperations },
    ...instantRule,
    durationFields: [],
  },
  fullDisk: { description: 'a disk is full', fields: { ...lastingNodeFields, freeBytes: time }, ...lastingRule },
  wallJump: {
    description: 'the wall clock jumps',
    fields: { ...nodeFields, byMs: number },
    ...instantRule,
    durationFields: [],
  },
  freezeClock: {
    description: 'the monotonic clock freezes',
    fields: { ...nodeFields, forMs: time },
    ...instantRule,
    durationFields: ['forMs'],
  },
  replaceSoftware: {
    description: 'a node restarts with another version',
    fields: { ...nodeFields, formatLevelMax: formatLevelCheck, downMs: time },
    ...instantRule,
    durationFields: ['downMs'],
  },
  raiseFormat: {
    description: 'a format upgrade is requested',
    fields: { atMs: time, level: formatLevelCheck },
    ...instantRule,
    durationFields: [],
  },
  pauseClient: {
    description: 'a client is paused',
    fields: { atMs: time, client: integer, forMs: time },
    ...instantRule,
    durationFields: ['forMs'],
  },
  rollback: {
    description: 'a disk is rolled back to an earlier state',
    fields: { ...nodeFields, backAtMs: time, downMs: time, atOnce: optional(boolean) },
    end: 'backAtMs',
    mayEndEarly: false,
    durationFields: ['downMs'],
    diskDamage: ({ atOnce }) => (atOnce === true ? 'loses' : 'recovers'),
  },
  visit: {
    description: 'an attacker connects to a node, posing as a peer',
    fields: { ...nodeFields, name: text, says: forgeries },
    ...instantRule,
    durationFields: [],
  },
  impostor: {
    description: 'an attacker takes over the address of an unreachable node',
    fields: { ...lastingNodeFields, says: forgeries },
    ...lastingRule,
  },
  theft: {
    description: "another user tries to use a client's session",
    fields: { atMs: time, client: integer },
    ...instantRule,
    durationFields: [],
  },
  join: {
    description: 'a node joins the cluster',
    fields: {
      ...nodeFields,
      name: text,
      replaces: optional(integer),
      isLearner: optional(boolean),
      sharesToken: optional(boolean),
    },
    ...instantRule,
    durationFields: [],
  },
  changeMember: {
    description: 'a membership change is requested',
    fields: {
      ...nodeFields,
      change: oneOf<MemberRequest['change']>({ promote: 1, remove: 1, replace: 1, transfer: 1, move: 1 }),
      by: optional(integer),
    },
    ...instantRule,
    durationFields: [],
  },
  loss: {
    description: 'a machine and its disk are lost permanently',
    fields: nodeFields,
    ...instantRule,
    durationFields: [],
  },
} as const satisfies { readonly [K in Fault['kind']]: FaultRule<FaultOf<K>> };

/** The name of every fault. */
export const faultKinds = Object.keys(faultRules) as readonly Fault['kind'][];

const ruleOfKind: { readonly [K in Fault['kind']]: FaultRule<FaultOf<K>> } = faultRules;

/** A `FaultRule` that accepts a fault of any kind. */
interface AnyRule {
  readonly end: 'untilMs' | 'backAtMs' | 'none';
  readonly mayEndEarly: boolean;
  readonly durationFields: readonly ('forMs' | 'downMs')[];
  diskDamage(fault: Fault): DiskDamage;
}

export function ruleOf(fault: Fault): AnyRule {
  return ruleOfKind[fault.kind] as AnyRule;
}

/** The fault's end time, if it has one. */
export function faultEndMs(fault: Fault): number | undefined {
  const { end } = ruleOf(fault);
  return end === 'none' ? undefined : (fault as Fault & Readonly<Record<typeof end, number>>)[end];
}
