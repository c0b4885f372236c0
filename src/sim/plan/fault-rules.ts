// One table of metadata for every fault kind of the simulator: its description, its fields in a plan file,
// how it ends, how it can be shrunk and how it harms a disk. A new kind does not compile until it is listed
// here and in the fault driver, and a test fails if no generator produces it. This file holds data only.

import {
  validateBoolean,
  validateFraction,
  validateInteger,
  integerRangeValidator,
  listValidator,
  validateNumber,
  oneOfValidator,
  optionalValidator,
  validatePositive,
  validateText,
  type FieldValidators,
  validateNonNegative,
  validateRouteList,
} from './file-validators.js';
import { formatLevels } from '../../kv/format-level.js';
import { futureFormatLevel } from '../world/machine/versions.js';
import type { ResumeOrder } from '../world/machine/process.js';
import type { SurvivingWrites } from '../world/disk/file.js';
import type { SurvivingDirEntries } from '../world/disk/directories.js';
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

export const outcomeByCorruptionKind: Readonly<Record<CorruptionKind, CorruptionOutcome>> = {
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
  readonly fields: Omit<FieldValidators<F>, 'kind'>;
  /** The field that holds its end time; `none` if it has a duration or no end. */
  readonly endField: Extract<keyof F, 'untilMs' | 'backAtMs'> | 'none';
  /** Whether the end may be moved earlier. If not, the fault is dropped when the run is cut short. */
  readonly mayEndEarly: boolean;
  /** The duration fields, which the shrinker may reduce. */
  readonly durationFields: readonly Extract<keyof F, 'forMs' | 'downMs'>[];
  diskDamage(fault: F): DiskDamage;
}

/** From `atMs` to `untilMs`. */
const intervalFields = { atMs: validateNonNegative, untilMs: validateNonNegative };
const routeFields = { ...intervalFields, ways: validateRouteList };
const nodeFields = { atMs: validateNonNegative, node: validateInteger };
const nodeIntervalFields = { ...intervalFields, node: validateInteger };

const validateFormatLevel = integerRangeValidator(formatLevels.min, futureFormatLevel);
const validateSurvivingWrites = oneOfValidator<SurvivingWrites>({ none: 1, prefix: 1, subset: 1, all: 1 });
const validateSurvivingEntries = oneOfValidator<SurvivingDirEntries>({ none: 1, prefix: 1, subset: 1, all: 1 });
const validateCorruptionKind = oneOfValidator<CorruptionKind>({
  bitFlip: 1,
  misdirected: 1,
  storeOpen: 1,
  storeValue: 1,
  otherState: 1,
  wipe: 1,
});
const validateResumeOrder = oneOfValidator<ResumeOrder>({ timersFirst: 1, messagesFirst: 1 });
const validateDiskOperation = oneOfValidator<DiskOperation>({ write: 1, shortWrite: 1, sync: 1, read: 1, batch: 1 });
const validateForgery = oneOfValidator<Forgery>({
  noGreeting: 1,
  framesWithHello: 1,
  framesAfterHello: 1,
  forgedProof: 1,
  reflectedProof: 1,
  emptyNode: 1,
  otherVersions: 1,
  refusal: 1,
});
const networkConditionFields = {
  loss: validateFraction,
  duplication: validateFraction,
  reordering: validateFraction,
  latencyFactor: validatePositive,
};
const crashFields = {
  machine: oneOfValidator<CrashFault['machine']>({ kill: 1, power: 1 }),
  unsynced: validateSurvivingWrites,
  entries: validateSurvivingEntries,
  afterEffects: validateNonNegative,
  during: optionalValidator(oneOfValidator<CrashPhase>({ install: 1, recovery: 1, delivery: 1 })),
  nextStarts: optionalValidator(listValidator(validateNonNegative)),
  thenPower: optionalValidator(validateBoolean),
};

const noDiskDamage = (): DiskDamage => 'none';
/** A fault that is instantaneous or has a duration. */
const instantRule = { endField: 'none', mayEndEarly: false, diskDamage: noDiskDamage } as const;
/** A fault that lasts until `untilMs` or the end of the run. */
const intervalRule = { endField: 'untilMs', mayEndEarly: true, durationFields: [], diskDamage: noDiskDamage } as const;

export const faultRules = {
  cut: {
    description: 'network routes are cut',
    fields: { ...routeFields, refuses: optionalValidator(validateBoolean) },
    ...intervalRule,
  },
  flap: {
    description: 'routes are repeatedly cut and restored',
    fields: { ...routeFields, periodMs: validatePositive, shutMs: validateNonNegative },
    ...intervalRule,
  },
  clog: { description: 'messages are held, then delivered in one burst', fields: routeFields, ...intervalRule },
  halfOpen: { description: 'connections silently drop messages, then break', fields: routeFields, ...intervalRule },
  reset: {
    description: 'connections are reset',
    fields: { atMs: validateNonNegative, ways: validateRouteList },
    ...instantRule,
    durationFields: [],
  },
  wrongTerm: {
    description: 'a bit flips in the term of a message',
    // Flipping one of these bits changes the term by at least `termJumpMax`, and the result is still a safe
    // integer.
    fields: { atMs: validateNonNegative, ways: validateRouteList, bit: integerRangeValidator(20, 52) },
    ...instantRule,
    durationFields: [],
  },
  throttle: {
    description: 'bandwidth is limited',
    fields: { ...routeFields, bytesPerSecond: validatePositive, bufferBytesMax: validatePositive },
    ...intervalRule,
  },
  conditions: {
    description: 'messages are lost, duplicated, reordered or delayed',
    fields: { ...intervalFields, ways: optionalValidator(validateRouteList), ...networkConditionFields },
    ...intervalRule,
  },
  crash: {
    description: 'a process is killed, or the machine loses power',
    fields: { ...nodeFields, downMs: validateNonNegative, ...crashFields },
    ...instantRule,
    durationFields: ['downMs'],
  },
  damage: {
    description: 'data on a disk is corrupted',
    fields: { ...nodeFields, downMs: validateNonNegative, damage: validateCorruptionKind, position: validateFraction },
    ...instantRule,
    durationFields: ['downMs'],
    diskDamage: ({ damage }) => outcomeByCorruptionKind[damage],
  },
  restart: {
    description: 'a node restarts gracefully',
    fields: { ...nodeFields, downMs: validateNonNegative },
    ...instantRule,
    durationFields: ['downMs'],
  },
  pause: {
    description: 'a process is paused',
    fields: { ...nodeFields, forMs: validateNonNegative, resume: validateResumeOrder },
    ...instantRule,
    durationFields: ['forMs'],
  },
  slowProcessor: {
    description: 'a CPU is slow',
    fields: { ...nodeIntervalFields, eventCostUs: validateNonNegative },
    ...intervalRule,
  },
  slowDisk: {
    description: 'a disk is slow',
    fields: { ...nodeIntervalFields, factor: validatePositive },
    ...intervalRule,
  },
  slowStore: {
    description: 'a store writes or deletes history slowly',
    fields: { ...nodeIntervalFields, writeMsPerKiB: validateNonNegative, deleteMsPerKiB: validateNonNegative },
    ...intervalRule,
  },
  slowApply: {
    description: 'a store reads ranges slowly, which delays the commands with ranges',
    fields: { ...nodeIntervalFields, rangeReadMs: validateNonNegative },
    ...intervalRule,
  },
  diskSpikes: {
    description: 'a disk has latency spikes',
    fields: { ...nodeIntervalFields, chance: validateFraction, spikeMs: validateNonNegative },
    ...intervalRule,
  },
  stuckDisk: {
    description: 'a disk hangs',
    fields: { ...nodeFields, forMs: validateNonNegative },
    ...instantRule,
    durationFields: ['forMs'],
  },
  hungLog: {
    description: 'a log hangs while its store works',
    fields: { ...nodeFields, forMs: validateNonNegative },
    ...instantRule,
    durationFields: ['forMs'],
  },
  hungStore: {
    description: 'a store hangs while its log works',
    fields: { ...nodeFields, forMs: validateNonNegative },
    ...instantRule,
    durationFields: ['forMs'],
  },
  failDisk: {
    description: 'a disk operation fails',
    fields: { ...nodeFields, operation: validateDiskOperation },
    ...instantRule,
    durationFields: [],
  },
  fullDisk: {
    description: 'a disk is full',
    fields: { ...nodeIntervalFields, freeBytes: validateNonNegative },
    ...intervalRule,
  },
  wallJump: {
    description: 'the wall clock jumps',
    fields: { ...nodeFields, byMs: validateNumber },
    ...instantRule,
    durationFields: [],
  },
  freezeClock: {
    description: 'the monotonic clock freezes',
    fields: { ...nodeFields, forMs: validateNonNegative },
    ...instantRule,
    durationFields: ['forMs'],
  },
  replaceSoftware: {
    description: 'a node restarts with another version',
    fields: { ...nodeFields, formatLevelMax: validateFormatLevel, downMs: validateNonNegative },
    ...instantRule,
    durationFields: ['downMs'],
  },
  raiseFormat: {
    description: 'a format upgrade is requested',
    fields: { atMs: validateNonNegative, level: validateFormatLevel },
    ...instantRule,
    durationFields: [],
  },
  pauseClient: {
    description: 'a client is paused',
    fields: { atMs: validateNonNegative, client: validateInteger, forMs: validateNonNegative },
    ...instantRule,
    durationFields: ['forMs'],
  },
  rollback: {
    description: 'a disk is rolled back to an earlier state',
    fields: {
      ...nodeFields,
      backAtMs: validateNonNegative,
      downMs: validateNonNegative,
      atOnce: optionalValidator(validateBoolean),
    },
    endField: 'backAtMs',
    mayEndEarly: false,
    durationFields: ['downMs'],
    diskDamage: ({ atOnce }) => (atOnce === true ? 'loses' : 'recovers'),
  },
  visit: {
    description: 'an attacker connects to a node, posing as a peer',
    fields: { ...nodeFields, name: validateText, says: validateForgery },
    ...instantRule,
    durationFields: [],
  },
  impostor: {
    description: 'an attacker takes over the address of an unreachable node',
    fields: { ...nodeIntervalFields, says: validateForgery },
    ...intervalRule,
  },
  theft: {
    description: "another user tries to use a client's session",
    fields: { atMs: validateNonNegative, client: validateInteger },
    ...instantRule,
    durationFields: [],
  },
  join: {
    description: 'a node joins the cluster',
    fields: {
      ...nodeFields,
      name: validateText,
      replaces: optionalValidator(validateInteger),
      isLearner: optionalValidator(validateBoolean),
      sharesToken: optionalValidator(validateBoolean),
    },
    ...instantRule,
    durationFields: [],
  },
  changeMember: {
    description: 'a membership change is requested',
    fields: {
      ...nodeFields,
      change: oneOfValidator<MemberRequest['change']>({ promote: 1, remove: 1, replace: 1, transfer: 1, move: 1 }),
      by: optionalValidator(validateInteger),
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
  readonly endField: 'untilMs' | 'backAtMs' | 'none';
  readonly mayEndEarly: boolean;
  readonly durationFields: readonly ('forMs' | 'downMs')[];
  diskDamage(fault: Fault): DiskDamage;
}

export function findFaultRule(fault: Fault): AnyFaultRule {
  return rulesByKind[fault.kind] as AnyFaultRule;
}

/** The fault's end time, if it has one. */
export function faultEndMs(fault: Fault): number | undefined {
  const { endField } = findFaultRule(fault);
  return endField === 'none' ? undefined : (fault as Fault & Readonly<Record<typeof endField, number>>)[endField];
}
