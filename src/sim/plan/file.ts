// Reads and writes plans (the complete input of a simulated run) as JSON, so that a failing run can be saved,
// shared, edited and replayed. A plan survives the round trip exactly. Reading is strict: a missing, mistyped
// or inconsistent field is rejected with its path, because a misread plan would prove nothing.

import { KvorumError } from '../../base/errors.js';
import { kvLimits } from '../../kv/commands.js';
import { formatLevels } from '../../kv/format-level.js';
import { membersMax } from '../../server/config/node-config.js';
import { type StepKind, stepKindTable } from '../history/steps.js';
import type { Consistency } from '../../wire/clients/consistency.js';
import { wireLimits } from '../../wire/limits.js';
import type { PermanentFault, HealedQuorumPlan } from './faults.js';
import {
  booleanCheck,
  type Check,
  fractionCheck,
  integerCheck,
  integerRangeCheck,
  listCheck,
  numberCheck,
  numberRangeCheck,
  objectCheck,
  oneOfCheck,
  optionalCheck,
  fieldPath as at,
  positiveCheck,
  reject,
  type FieldChecks,
  textCheck,
  boundedTextCheck,
  prefixCheck,
  timeCheck,
} from './file-validators.js';
import { faultRules } from './fault-rules.js';
import { checkReferences } from './file-references.js';
import type {
  ClientPlan,
  Knobs,
  MachinePlan,
  LeaseholderPlan,
  Plan,
  PlannedOperation,
  PlannedStep,
  AvailabilityGoal,
  WatcherPlan,
} from './plan.js';
import { buildNodeConfig } from '../world/machine/config.js';
import { futureFormatLevel } from '../world/machine/versions.js';

/** The only supported version. */
const formatVersion: Plan['formatVersion'] = 1;

/** Size limits for plan files. Generated plans stay far below them. */
const limits = {
  spares: 20,
  clients: 100,
  watchers: 50,
  leaseholders: 50,
  operations: 100_000,
  steps: 100,
  faults: 20_000,
  families: 1_000,
  nameBytes: 64,
  concurrency: 1_000,
  phaseMs: 86_400_000,
} as const;

/** The maximum length of a plan file, in characters. */
const planTextLengthMax = 64 * 1_048_576;

const machineFields: FieldChecks<MachinePlan> = {
  name: boundedTextCheck(limits.nameBytes),
  // Leases and timeouts assume at most this much clock drift.
  clockRate: numberRangeCheck(0.99, 1.01),
  clockStartMs: numberCheck,
  wallOffsetMs: numberCheck,
  eventCostUs: timeCheck,
  clockReadCostUs: timeCheck,
  startAtMs: timeCheck,
  snapshotLogEntriesMax: optionalCheck(integerRangeCheck(1, Number.MAX_SAFE_INTEGER)),
  formatLevelMax: optionalCheck(integerRangeCheck(formatLevels.min, futureFormatLevel)),
};

const clientFields: FieldChecks<ClientPlan> = {
  name: boundedTextCheck(limits.nameBytes),
  concurrency: integerRangeCheck(1, limits.concurrency),
  timeoutMs: numberRangeCheck(1, limits.phaseMs),
  readFrom: optionalCheck(oneOfCheck<NonNullable<ClientPlan['readFrom']>>({ leader: 1, nearest: 1 })),
  consistency: optionalCheck(
    objectCheck({
      kind: oneOfCheck<Consistency['kind']>({ linearizable: 1, leaderLease: 1, bounded: 1, serializable: 1 }),
      maxStalenessMs: optionalCheck(timeCheck),
    }),
  ),
  user: optionalCheck(boundedTextCheck(limits.nameBytes)),
  compactsEveryMs: optionalCheck(positiveCheck),
  usesEtcdOptions: optionalCheck(booleanCheck),
  checksCounts: optionalCheck(booleanCheck),
};

const watcherFields: FieldChecks<WatcherPlan> = {
  client: integerCheck,
  atMs: timeCheck,
  prefix: prefixCheck(kvLimits.keyBytesMax),
  from: oneOfCheck<WatcherPlan['from']>({ now: 1, place: 1, current: 1 }),
  afterRevision: integerRangeCheck(0, Number.MAX_SAFE_INTEGER),
  previous: booleanCheck,
  windowBytes: integerRangeCheck(1, wireLimits.streamCreditBytesMax),
  readsEveryMs: timeCheck,
  restartsEveryMs: timeCheck,
};

const leaseholderFields: FieldChecks<LeaseholderPlan> = {
  client: integerCheck,
  atMs: timeCheck,
  ttlMs: numberRangeCheck(kvLimits.leaseTtlMsMin, kvLimits.leaseTtlMsMax),
  holdsMs: timeCheck,
  endsBy: oneOfCheck<LeaseholderPlan['endsBy']>({ revoking: 1, forgetting: 1, stalling: 1 }),
};

const operationFields: FieldChecks<PlannedOperation> = {
  atMs: timeCheck,
  client: integerCheck,
  kind: oneOfCheck<PlannedOperation['kind']>({ put: 1, delete: 1, get: 1, range: 1, transaction: 1 }),
  key: boundedTextCheck(kvLimits.keyBytesMax),
  condition: oneOfCheck<PlannedOperation['condition']>({ any: 1, absent: 1, known: 1 }),
  valueBytes: integerRangeCheck(0, kvLimits.valueBytesMax),
  withTwin: optionalCheck(booleanCheck),
  steps: optionalCheck(
    listCheck(
      objectCheck<PlannedStep>({
        op: oneOfCheck<StepKind>(stepKindTable),
        key: boundedTextCheck(kvLimits.keyBytesMax),
      }),
      limits.steps,
    ),
  ),
  readsFirst: optionalCheck(booleanCheck),
};

const knobsFields: FieldChecks<Knobs> = {
  segmentBytes: positiveCheck,
  quotaBytes: positiveCheck,
  appendEntriesMax: positiveCheck,
  appendBytesMax: positiveCheck,
  inFlightMessagesMax: positiveCheck,
  inFlightBytesMax: positiveCheck,
  applyBytesMax: positiveCheck,
  entryCacheBytesMax: positiveCheck,
  groupBytesMax: positiveCheck,
  groupIntervalMs: positiveCheck,
  sliceMs: positiveCheck,
  heartbeatIntervalMs: optionalCheck(positiveCheck),
  electionTimeoutMsMin: optionalCheck(positiveCheck),
  electionTimeoutMsMax: optionalCheck(positiveCheck),
  diskHungMs: optionalCheck(positiveCheck),
  startElectionMsMin: optionalCheck(positiveCheck),
  snapshotLogEntriesMax: optionalCheck(positiveCheck),
  snapshotLogBytesMax: optionalCheck(positiveCheck),
  snapshotChunkBytes: optionalCheck(positiveCheck),
  leaderLease: optionalCheck(booleanCheck),
  certificates: optionalCheck(booleanCheck),
};

const healedQuorumFields: FieldChecks<HealedQuorumPlan> = {
  nodes: listCheck(integerCheck),
  others: listCheck(
    objectCheck<HealedQuorumPlan['others'][number]>({
      node: integerCheck,
      state: oneOfCheck<PermanentFault>({ dead: 1, cut: 1, deaf: 1, mute: 1, flapping: 1, sick: 1, stuck: 1 }),
    }),
  ),
};

const planFields: FieldChecks<Plan> = {
  formatVersion: () => undefined,
  seed: integerCheck,
  safetyMs: numberRangeCheck(0, limits.phaseMs),
  healMs: numberRangeCheck(0, limits.phaseMs),
  peerMode: oneOfCheck<Plan['peerMode']>({ tcp: 1, datagram: 1 }),
  conditions: objectCheck<Plan['conditions']>({
    latencyUsMin: timeCheck,
    latencyUsMean: timeCheck,
    loss: fractionCheck,
    duplication: fractionCheck,
    reordering: fractionCheck,
  }),
  disk: objectCheck<Plan['disk']>({
    writeUsMin: timeCheck,
    writeUsMean: timeCheck,
    syncUsMin: timeCheck,
    syncUsMean: timeCheck,
    unitBytes: optionalCheck(positiveCheck),
    tearsUnits: optionalCheck(booleanCheck),
  }),
  store: objectCheck<Plan['store']>({ readUsMean: timeCheck, batchUsMin: timeCheck, batchUsMean: timeCheck }),
  knobs: objectCheck(knobsFields),
  machines: listCheck(objectCheck(machineFields), membersMax),
  spares: optionalCheck(listCheck(objectCheck(machineFields), limits.spares)),
  clients: listCheck(objectCheck(clientFields), limits.clients),
  watchers: optionalCheck(listCheck(objectCheck(watcherFields), limits.watchers)),
  leaseholders: optionalCheck(listCheck(objectCheck(leaseholderFields), limits.leaseholders)),
  operations: listCheck(objectCheck(operationFields), limits.operations),
  families: listCheck(textCheck, limits.families),
  faults: listCheck(checkFault, limits.faults),
  core: optionalCheck(objectCheck(healedQuorumFields)),
  steady: optionalCheck(
    objectCheck<AvailabilityGoal>({
      fromMs: timeCheck,
      electionsMax: integerRangeCheck(0, limits.faults),
      silenceMsMax: timeCheck,
    }),
  ),
};

/**
 * Parses and validates a plan file. Throws INVALID_ARGUMENT with the path and the reason, for example
 * `faults[3].untilMs is missing`.
 *
 * @example
 * ```ts
 * import { readFileSync } from 'node:fs';
 * import { readPlan } from 'kvorum/testing';
 *
 * const plan = readPlan(readFileSync('plan.json', 'utf8'));
 * ```
 */
export function readPlan(planText: string): Plan {
  if (planText.length > planTextLengthMax) {
    throw invalidPlanError(`it has ${planText.length} characters, the limit is ${planTextLengthMax}`);
  }
  let plan: unknown;
  try {
    plan = JSON.parse(planText);
  } catch (error) {
    throw invalidPlanError(`it is not JSON: ${error instanceof Error ? error.message : String(error)}`);
  }
  if (typeof plan !== 'object' || plan === null || Array.isArray(plan)) throw invalidPlanError('it is not an object');
  const version = 'formatVersion' in plan ? plan.formatVersion : undefined;
  if (version === undefined) throw invalidPlanError('it has no formatVersion');
  if (version !== formatVersion) {
    throw invalidPlanError(
      `its formatVersion is ${JSON.stringify(version)}, but this kvorum supports only ${formatVersion}; run it with the version that wrote it`,
    );
  }
  objectCheck(planFields)(plan, '');
  const checked = plan as Plan;
  checkKnobs(checked.knobs);
  checkReferences(checked);
  return checked;
}

/**
 * Serializes a plan as JSON, with one machine, client, operation or fault per line for easy editing.
 *
 * @example
 * ```ts
 * import { planOf, writePlan } from 'kvorum/testing';
 *
 * console.log(writePlan(planOf(42)));
 * ```
 */
export function writePlan(plan: Plan): string {
  const fields = Object.entries(plan).map(
    ([name, value]) => `  ${JSON.stringify(name)}: ${formatOneRowPerLine(value)}`,
  );
  return `{\n${fields.join(',\n')}\n}\n`;
}

function formatOneRowPerLine(value: unknown): string {
  const isTable = Array.isArray(value) && typeof value[0] === 'object';
  if (!isTable) return JSON.stringify(value);
  return `[\n${value.map((row) => `    ${JSON.stringify(row)}`).join(',\n')}\n  ]`;
}

/** Rejects `knobs` that the node's configuration validation would reject. */
function checkKnobs(knobs: Knobs): void {
  try {
    buildNodeConfig(knobs);
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    const [where = '', ...rest] = error.message.replace(settingNamePattern, settingToPlanPath).split(' ');
    reject(where, rest.join(' '));
  }
}

/** Matches setting names such as `snapshot.chunkBytes` and `sliceMs`. */
const settingNamePattern = /\b(?:([a-z]+)\.)?(\w+)\b/g;

/** Translates a setting name to its path in the plan. Other text is returned unchanged. */
function settingToPlanPath(description: string, group: string | undefined, name: string): string {
  const knob = group === 'snapshot' ? `snapshot${name.slice(0, 1).toUpperCase()}${name.slice(1)}` : name;
  return Object.hasOwn(knobsFields, knob) ? `knobs.${knob}` : description;
}

function checkFault(value: unknown, where: string): void {
  const kind = typeof value === 'object' && value !== null && 'kind' in value ? value.kind : undefined;
  if (kind === undefined) reject(at(where, 'kind'), 'is missing');
  const rules: Readonly<Record<string, { readonly fields: Readonly<Record<string, Check>> }>> = faultRules;
  const shape = typeof kind === 'string' && Object.hasOwn(rules, kind) ? rules[kind]?.fields : undefined;
  if (shape === undefined) {
    const known = Object.keys(rules).join(', ');
    reject(at(where, 'kind'), `is ${JSON.stringify(kind)}; the known faults are ${known}`);
  }
  objectCheck({ kind: textCheck, ...shape })(value, where);
}

function invalidPlanError(problem: string): KvorumError {
  return new KvorumError('INVALID_ARGUMENT', `invalid simulation plan: ${problem}`);
}
