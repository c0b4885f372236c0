// One table of metadata for every fault kind of the simulator: its description, its fields in a plan file,
// how it ends, how it can be shrunk and how it harms a disk. A new kind does not compile until it is listed
// here and in the fault driver, and a test fails if no generator produces it. This file holds data only.

import {
  booleanCheck,
  fractionCheck,
  integerCheck,
  integerRangeCheck,
  listCheck,
  numberCheck,
  oneOfCheck,
  optionalCheck,
  positiveCheck,
  textCheck,
  type FieldChecks,
  timeCheck,
  routeListCheck,
} from './file-validators.js';
import { formatLevels } from '../../kv/format-level.js';
import { futureFormatLevel } from '../world/machine/versions.js';
import type { ResumeOrder } from '../world/machine/process.js';
import type { SurvivingWrites } from '../world/disk/file.js';
import type { SurvivingEntries } from '../world/disk/directories.js';
import type { Forgery } from '../world/attacker/forgeries.js';
import type {
  CrashFault,
  CrashPhase,
  CorruptionKind,
  DiskOperation,
  Fault,
  FaultByKind,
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
const intervalFields = { atMs: timeCheck, untilMs: timeCheck };
const routeFields = { ...intervalFields, ways: routeListCheck };
const nodeFields = { atMs: timeCheck, node: integerCheck };
const nodeIntervalFields = { ...intervalFields, node: integerCheck };

const formatLevelCheck = integerRangeCheck(formatLevels.min, futureFormatLevel);
const survivingWriteModes = oneOfCheck<SurvivingWrites>({ none: 1, prefix: 1, subset: 1, all: 1 });
const survivingEntryModes = oneOfCheck<SurvivingEntries>({ none: 1, prefix: 1, subset: 1, all: 1 });
const corruptionKinds = oneOfCheck<CorruptionKind>({
  bitFlip: 1,
  misdirected: 1,
  storeOpen: 1,
  storeValue: 1,
  otherState: 1,
  wipe: 1,
});
const resumeOrders = oneOfCheck<ResumeOrder>({ timersFirst: 1, messagesFirst: 1 });
const diskOperations = oneOfCheck<DiskOperation>({ write: 1, shortWrite: 1, sync: 1, read: 1, batch: 1 });
const forgeries = oneOfCheck<Forgery>({
  noGreeting: 1,
  framesWithHello: 1,
  framesAfterHello: 1,
  forgedProof: 1,
  reflectedProof: 1,
  emptyNode: 1,
  otherVersions: 1,
  refusal: 1,
});
const stormFields = {
  loss: fractionCheck,
  duplication: fractionCheck,
  reordering: fractionCheck,
  latencyFactor: positiveCheck,
};
const crashFields = {
  machine: oneOfCheck<CrashFault['machine']>({ kill: 1, power: 1 }),
  unsynced: survivingWriteModes,
  entries: survivingEntryModes,
  afterEffects: timeCheck,
  during: optionalCheck(oneOfCheck<CrashPhase>({ install: 1, recovery: 1, delivery: 1 })),
  nextStarts: optionalCheck(listCheck(timeCheck)),
  thenPower: optionalCheck(booleanCheck),
};

const noDiskDamage = (): DiskDamage => 'none';
/** A fault that is instantaneous or has a duration. */
const instantRule = { end: 'none', mayEndEarly: false, diskDamage: noDiskDamage } as const;
/** A fault that lasts until `untilMs` or the end of the run. */
const intervalRule = { end: 'untilMs', mayEndEarly: true, durationFields: [], diskDamage: noDiskDamage } as const;

export const faultRules = {
  cut: {
    description: 'network routes are cut',
    fields: { ...routeFields, refuses: optionalCheck(booleanCheck) },
    ...intervalRule,
  },
  flap: {
    description: 'routes are repeatedly cut and restored',
    fields: { ...routeFields, periodMs: positiveCheck, shutMs: timeCheck },
    ...intervalRule,
  },
  clog: { description: 'messages are held, then delivered in one burst', fields: routeFields, ...intervalRule },
  halfOpen: { description: 'connections silently drop messages, then break', fields: routeFields, ...intervalRule },
  reset: {
    description: 'connections are reset',
    fields: { atMs: timeCheck, ways: routeListCheck },
    ...instantRule,
    durationFields: [],
  },
  wrongTerm: {
    description: 'a bit flips in the term of a message',
    // Flipping one of these bits changes the term by at least `termJumpMax`, and the result is still a safe
    // integer.
    fields: { atMs: timeCheck, ways: routeListCheck, bit: integerRangeCheck(20, 52) },
    ...instantRule,
    durationFields: [],
  },
  throttle: {
    description: 'bandwidth is limited',
    fields: { ...routeFields, bytesPerSecond: positiveCheck, bufferBytesMax: positiveCheck },
    ...intervalRule,
  },
  conditions: {
    description: 'messages are lost, duplicated, reordered or delayed',
    fields: { ...intervalFields, ways: optionalCheck(routeListCheck), ...stormFields },
    ...intervalRule,
  },
  crash: {
    description: 'a process is killed, or the machine loses power',
    fields: { ...nodeFields, downMs: timeCheck, ...crashFields },
    ...instantRule,
    durationFields: ['downMs'],
  },
  damage: {
    description: 'data on a disk is corrupted',
    fields: { ...nodeFields, downMs: timeCheck, damage: corruptionKinds, position: fractionCheck },
    ...instantRule,
    durationFields: ['downMs'],
    diskDamage: ({ damage }) => corruptionOutcomes[damage],
  },
  restart: {
    description: 'a node restarts gracefully',
    fields: { ...nodeFields, downMs: timeCheck },
    ...instantRule,
    durationFields: ['downMs'],
  },
  pause: {
    description: 'a process is paused',
    fields: { ...nodeFields, forMs: timeCheck, resume: resumeOrders },
    ...instantRule,
    durationFields: ['forMs'],
  },
  slowProcessor: {
    description: 'a CPU is slow',
    fields: { ...nodeIntervalFields, eventCostUs: timeCheck },
    ...intervalRule,
  },
  slowDisk: {
    description: 'a disk is slow',
    fields: { ...nodeIntervalFields, factor: positiveCheck },
    ...intervalRule,
  },
  diskSpikes: {
    description: 'a disk has latency spikes',
    fields: { ...nodeIntervalFields, chance: fractionCheck, spikeMs: timeCheck },
    ...intervalRule,
  },
  stuckDisk: {
    description: 'a disk hangs',
    fields: { ...nodeFields, forMs: timeCheck },
    ...instantRule,
    durationFields: ['forMs'],
  },
  failDisk: {
    description: 'a disk operation fails',
    fields: { ...nodeFields, operation: diskOperations },
    ...instantRule,
    durationFields: [],
  },
  fullDisk: { description: 'a disk is full', fields: { ...nodeIntervalFields, freeBytes: timeCheck }, ...intervalRule },
  wallJump: {
    description: 'the wall clock jumps',
    fields: { ...nodeFields, byMs: numberCheck },
    ...instantRule,
    durationFields: [],
  },
  freezeClock: {
    description: 'the monotonic clock freezes',
    fields: { ...nodeFields, forMs: timeCheck },
    ...instantRule,
    durationFields: ['forMs'],
  },
  replaceSoftware: {
    description: 'a node restarts with another version',
    fields: { ...nodeFields, formatLevelMax: formatLevelCheck, downMs: timeCheck },
    ...instantRule,
    durationFields: ['downMs'],
  },
  raiseFormat: {
    description: 'a format upgrade is requested',
    fields: { atMs: timeCheck, level: formatLevelCheck },
    ...instantRule,
    durationFields: [],
  },
  pauseClient: {
    description: 'a client is paused',
    fields: { atMs: timeCheck, client: integerCheck, forMs: timeCheck },
    ...instantRule,
    durationFields: ['forMs'],
  },
  rollback: {
    description: 'a disk is rolled back to an earlier state',
    fields: { ...nodeFields, backAtMs: timeCheck, downMs: timeCheck, atOnce: optionalCheck(booleanCheck) },
    end: 'backAtMs',
    mayEndEarly: false,
    durationFields: ['downMs'],
    diskDamage: ({ atOnce }) => (atOnce === true ? 'loses' : 'recovers'),
  },
  visit: {
    description: 'an attacker connects to a node, posing as a peer',
    fields: { ...nodeFields, name: textCheck, says: forgeries },
    ...instantRule,
    durationFields: [],
  },
  impostor: {
    description: 'an attacker takes over the address of an unreachable node',
    fields: { ...nodeIntervalFields, says: forgeries },
    ...intervalRule,
  },
  theft: {
    description: "another user tries to use a client's session",
    fields: { atMs: timeCheck, client: integerCheck },
    ...instantRule,
    durationFields: [],
  },
  join: {
    description: 'a node joins the cluster',
    fields: {
      ...nodeFields,
      name: textCheck,
      replaces: optionalCheck(integerCheck),
      isLearner: optionalCheck(booleanCheck),
      sharesToken: optionalCheck(booleanCheck),
    },
    ...instantRule,
    durationFields: [],
  },
  changeMember: {
    description: 'a membership change is requested',
    fields: {
      ...nodeFields,
      change: oneOfCheck<MemberRequest['change']>({ promote: 1, remove: 1, replace: 1, transfer: 1, move: 1 }),
      by: optionalCheck(integerCheck),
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
} as const satisfies { readonly [K in Fault['kind']]: FaultRule<FaultByKind<K>> };

/** The name of every fault. */
export const faultKinds = Object.keys(faultRules) as readonly Fault['kind'][];

const rulesByKind: { readonly [K in Fault['kind']]: FaultRule<FaultByKind<K>> } = faultRules;

/** A `FaultRule` that accepts a fault of any kind. */
interface AnyFaultRule {
  readonly end: 'untilMs' | 'backAtMs' | 'none';
  readonly mayEndEarly: boolean;
  readonly durationFields: readonly ('forMs' | 'downMs')[];
  diskDamage(fault: Fault): DiskDamage;
}

export function findFaultRule(fault: Fault): AnyFaultRule {
  return rulesByKind[fault.kind] as AnyFaultRule;
}

/** The fault's end time, if it has one. */
export function faultEndMs(fault: Fault): number | undefined {
  const { end } = findFaultRule(fault);
  return end === 'none' ? undefined : (fault as Fault & Readonly<Record<typeof end, number>>)[end];
}
