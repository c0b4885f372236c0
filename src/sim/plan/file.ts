// Reads and writes plans (the complete input of a simulated run) as JSON, so that a failing run can be saved,
// shared, edited and replayed. A plan survives the round trip exactly. Reading is strict: a missing, mistyped
// or inconsistent field is rejected with its path, because a misread plan would prove nothing.

import { KvorumError } from '../../base/errors.js';
import { kvLimits } from '../../kv/commands.js';
import { formatLevels } from '../../kv/format-level.js';
import { membersMax } from '../../server/config/node-config.js';
import { priorityMax } from '../../server/config/priority.js';
import { type StepKind, stepKindTable } from '../history/steps.js';
import type { Consistency } from '../../wire/clients/consistency.js';
import { wireLimits } from '../../wire/limits.js';
import type { PermanentFault, HealedQuorumPlan } from './faults.js';
import {
  validateBoolean,
  type Validator,
  validateFraction,
  validateInteger,
  integerRangeValidator,
  listValidator,
  validateNumber,
  numberRangeValidator,
  objectValidator,
  oneOfValidator,
  optionalValidator,
  fieldPath as at,
  validatePositive,
  reject,
  type FieldValidators,
  validateText,
  boundedTextValidator,
  prefixValidator,
  validateNonNegative,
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
  VerdictGoal,
  WatcherPlan,
} from './plan.js';
import { buildNodeConfig } from '../world/machine/config.js';
import { futureFormatLevel } from '../world/machine/versions.js';

/** The only supported version. */
const formatVersion: Plan['formatVersion'] = 1;

/** Size limits for plan files. Generated plans stay far below them. */
const planSizeLimits = {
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

const machineFields: FieldValidators<MachinePlan> = {
  name: boundedTextValidator(planSizeLimits.nameBytes),
  // Leases and timeouts assume at most this much clock drift.
  clockRate: numberRangeValidator(0.99, 1.01),
  clockStartMs: validateNumber,
  wallOffsetMs: validateNumber,
  eventCostUs: validateNonNegative,
  clockReadCostUs: validateNonNegative,
  startAtMs: validateNonNegative,
  snapshotLogEntriesMax: optionalValidator(integerRangeValidator(1, Number.MAX_SAFE_INTEGER)),
  formatLevelMax: optionalValidator(integerRangeValidator(formatLevels.min, futureFormatLevel)),
  priority: optionalValidator(integerRangeValidator(0, priorityMax)),
};

const clientFields: FieldValidators<ClientPlan> = {
  name: boundedTextValidator(planSizeLimits.nameBytes),
  concurrency: integerRangeValidator(1, planSizeLimits.concurrency),
  timeoutMs: numberRangeValidator(1, planSizeLimits.phaseMs),
  readFrom: optionalValidator(oneOfValidator<NonNullable<ClientPlan['readFrom']>>({ leader: 1, nearest: 1 })),
  consistency: optionalValidator(
    objectValidator({
      kind: oneOfValidator<Consistency['kind']>({ linearizable: 1, leaderLease: 1, bounded: 1, serializable: 1 }),
      maxStalenessMs: optionalValidator(validateNonNegative),
    }),
  ),
  user: optionalValidator(boundedTextValidator(planSizeLimits.nameBytes)),
  compactsEveryMs: optionalValidator(validatePositive),
  usesEtcdOptions: optionalValidator(validateBoolean),
  checksCounts: optionalValidator(validateBoolean),
};

const watcherFields: FieldValidators<WatcherPlan> = {
  client: validateInteger,
  atMs: validateNonNegative,
  prefix: prefixValidator(kvLimits.keyBytesMax),
  from: oneOfValidator<WatcherPlan['from']>({ now: 1, place: 1, current: 1 }),
  afterRevision: integerRangeValidator(0, Number.MAX_SAFE_INTEGER),
  previous: validateBoolean,
  windowBytes: integerRangeValidator(1, wireLimits.streamCreditBytesMax),
  readsEveryMs: validateNonNegative,
  restartsEveryMs: validateNonNegative,
};

const leaseholderFields: FieldValidators<LeaseholderPlan> = {
  client: validateInteger,
  atMs: validateNonNegative,
  ttlMs: numberRangeValidator(kvLimits.leaseTtlMsMin, kvLimits.leaseTtlMsMax),
  holdsMs: validateNonNegative,
  endsBy: oneOfValidator<LeaseholderPlan['endsBy']>({ revoking: 1, forgetting: 1, stalling: 1 }),
  deletesRanges: optionalValidator(validateBoolean),
};

const operationFields: FieldValidators<PlannedOperation> = {
  atMs: validateNonNegative,
  client: validateInteger,
  kind: oneOfValidator<PlannedOperation['kind']>({ put: 1, delete: 1, get: 1, range: 1, transaction: 1 }),
  key: boundedTextValidator(kvLimits.keyBytesMax),
  condition: oneOfValidator<PlannedOperation['condition']>({ any: 1, absent: 1, known: 1 }),
  valueBytes: integerRangeValidator(0, kvLimits.valueBytesMax),
  withTwin: optionalValidator(validateBoolean),
  steps: optionalValidator(
    listValidator(
      objectValidator<PlannedStep>({
        op: oneOfValidator<StepKind>(stepKindTable),
        key: boundedTextValidator(kvLimits.keyBytesMax),
      }),
      planSizeLimits.steps,
    ),
  ),
  readsFirst: optionalValidator(validateBoolean),
};

const knobsFields: FieldValidators<Knobs> = {
  segmentBytes: validatePositive,
  quotaBytes: validatePositive,
  appendEntriesMax: validatePositive,
  appendBytesMax: validatePositive,
  inFlightMessagesMax: validatePositive,
  inFlightBytesMax: validatePositive,
  applyBytesMax: validatePositive,
  entryCacheBytesMax: validatePositive,
  groupBytesMax: validatePositive,
  groupIntervalMs: validatePositive,
  cacheBytesMax: optionalValidator(validatePositive),
  sliceMs: validatePositive,
  heartbeatIntervalMs: optionalValidator(validatePositive),
  electionTimeoutMsMin: optionalValidator(validatePositive),
  electionTimeoutMsMax: optionalValidator(validatePositive),
  diskHungMs: optionalValidator(validatePositive),
  startElectionMsMin: optionalValidator(validatePositive),
  snapshotLogEntriesMax: optionalValidator(validatePositive),
  snapshotLogBytesMax: optionalValidator(validatePositive),
  snapshotChunkBytes: optionalValidator(validatePositive),
  gcSliceRecords: optionalValidator(validatePositive),
  gcAllowanceBytes: optionalValidator(validatePositive),
  leaderLease: optionalValidator(validateBoolean),
  saturatedUntilMs: optionalValidator(validatePositive),
  productionHistory: optionalValidator(validateBoolean),
  certificates: optionalValidator(validateBoolean),
};

const healedQuorumFields: FieldValidators<HealedQuorumPlan> = {
  nodes: listValidator(validateInteger),
  others: listValidator(
    objectValidator<HealedQuorumPlan['others'][number]>({
      node: validateInteger,
      state: oneOfValidator<PermanentFault>({ dead: 1, cut: 1, deaf: 1, mute: 1, flapping: 1, sick: 1, stuck: 1 }),
    }),
  ),
};

const planFields: FieldValidators<Plan> = {
  formatVersion: () => undefined,
  seed: validateInteger,
  safetyMs: numberRangeValidator(0, planSizeLimits.phaseMs),
  healMs: numberRangeValidator(0, planSizeLimits.phaseMs),
  peerMode: oneOfValidator<Plan['peerMode']>({ tcp: 1, datagram: 1 }),
  conditions: objectValidator<Plan['conditions']>({
    latencyUsMin: validateNonNegative,
    latencyUsMean: validateNonNegative,
    loss: validateFraction,
    duplication: validateFraction,
    reordering: validateFraction,
  }),
  disk: objectValidator<Plan['disk']>({
    writeUsMin: validateNonNegative,
    writeUsMean: validateNonNegative,
    syncUsMin: validateNonNegative,
    syncUsMean: validateNonNegative,
    unitBytes: optionalValidator(validatePositive),
    tearsUnits: optionalValidator(validateBoolean),
  }),
  store: objectValidator<Plan['store']>({
    readUsMean: validateNonNegative,
    hasSteadyReads: optionalValidator(validateBoolean),
    batchUsMin: validateNonNegative,
    batchUsMean: validateNonNegative,
  }),
  knobs: objectValidator(knobsFields),
  machines: listValidator(objectValidator(machineFields), membersMax),
  spares: optionalValidator(listValidator(objectValidator(machineFields), planSizeLimits.spares)),
  clients: listValidator(objectValidator(clientFields), planSizeLimits.clients),
  watchers: optionalValidator(listValidator(objectValidator(watcherFields), planSizeLimits.watchers)),
  leaseholders: optionalValidator(listValidator(objectValidator(leaseholderFields), planSizeLimits.leaseholders)),
  operations: listValidator(objectValidator(operationFields), planSizeLimits.operations),
  families: listValidator(validateText, planSizeLimits.families),
  faults: listValidator(checkFault, planSizeLimits.faults),
  core: optionalValidator(objectValidator(healedQuorumFields)),
  verdicts: optionalValidator(objectValidator<VerdictGoal>({ noticeMs: validatePositive, resumeMs: validatePositive })),
  steady: optionalValidator(
    objectValidator<AvailabilityGoal>({
      completesBurst: optionalValidator(validateBoolean),
      quietWaitMsMax: optionalValidator(validatePositive),
      bulkWritesMin: optionalValidator(validatePositive),
      historyBytesMax: optionalValidator(validatePositive),
      logBytesMax: optionalValidator(validatePositive),
      fromMs: validateNonNegative,
      electionsMax: integerRangeValidator(0, planSizeLimits.faults),
      silenceMsMax: validateNonNegative,
    }),
  ),
};

/**
 * Parses and validates a plan file. Throws INVALID_ARGUMENT with the path and the reason, for example
 * `faults[3].untilMs is missing`.
 *
 * @experimental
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
  objectValidator(planFields)(plan, '');
  const checked = plan as Plan;
  checkKnobs(checked.knobs);
  checkReferences(checked);
  return checked;
}

/**
 * Serializes a plan as JSON, with one machine, client, operation or fault per line for easy editing.
 *
 * @experimental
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
  const rules: Readonly<Record<string, { readonly fields: Readonly<Record<string, Validator>> }>> = faultRules;
  const shape = typeof kind === 'string' && Object.hasOwn(rules, kind) ? rules[kind]?.fields : undefined;
  if (shape === undefined) {
    const known = Object.keys(rules).join(', ');
    reject(at(where, 'kind'), `is ${JSON.stringify(kind)}; the known faults are ${known}`);
  }
  objectValidator({ kind: validateText, ...shape })(value, where);
}

function invalidPlanError(problem: string): KvorumError {
  return new KvorumError('INVALID_ARGUMENT', `invalid simulation plan: ${problem}`);
}
