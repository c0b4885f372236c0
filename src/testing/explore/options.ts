// Validates the arguments of `explore` and of a scenario's services.

import {
  checkBooleanOption,
  checkSignal,
  checkTimeout,
  copyOptions,
  describeArgument,
  invalidArgumentError,
} from '../../client/arguments.js';
import { defaultCallTimeoutMs } from '../../client/engine/limits.js';
import { checkInteger, checkStartDate, seedMax } from '../cluster/arguments.js';
import { testDefaults } from '../cluster/defaults.js';
import {
  faultKinds,
  faultsPerRunMax,
  needsFollowers,
  optionalKinds,
  outageMsMax,
  variantsByKind,
  type RunPlan,
} from './plan.js';
import { isWrappable } from './run/partner-wrapper.js';
import type { ExploreFault, ExploreOptions, FaultKind, PartnerOptions, ServiceOptions } from './types.js';

export interface ExploreSettings {
  readonly runsMax: number | undefined;
  readonly isThorough: boolean;
  readonly seed: number;
  readonly startDate: string;
  /** The kinds that `exclude` names, and the optional ones that `include` does not. */
  readonly excludedKinds: readonly FaultKind[];
  readonly replay: RunPlan | undefined;
  readonly hasFullStory: boolean;
  readonly signal: AbortSignal | undefined;
  readonly log: (text: string) => void;
}

export interface ServiceSettings {
  readonly instanceCount: number;
  readonly timeoutMs: number;
  readonly retry: ServiceOptions['retry'];
}

const runsMax = 100_000;
const instancesMax = 10;

export function requireFunction(value: unknown, name: string): void {
  if (typeof value !== 'function')
    throw invalidArgumentError(`${name} must be a function, not ${describeArgument(value)}`);
}

export function checkExploreOptions(options: ExploreOptions): ExploreSettings {
  const given = copyOptions(options, 'explore', [
    'runs',
    'thorough',
    'seed',
    'startDate',
    'exclude',
    'include',
    'replay',
    'fullStory',
    'signal',
    'log',
  ]);
  const { exclude = [], include = [], log = writeToStderr } = given;
  requireFunction(log, 'log');
  const includedKinds = checkKinds(include, 'include');
  const excludedKinds = [
    ...new Set([...checkKinds(exclude, 'exclude'), ...optionalKinds.filter((kind) => !includedKinds.includes(kind))]),
  ];
  if (faultKinds.every((kind) => excludedKinds.includes(kind))) {
    throw invalidArgumentError('exclude names every kind of fault, which leaves nothing to try');
  }
  return {
    runsMax: given.runs === undefined ? undefined : checkInteger(given.runs, 'runs', 1, runsMax, 1),
    isThorough: checkBooleanOption(given.thorough, 'thorough'),
    seed: checkInteger(given.seed, 'seed', 0, seedMax, 1),
    startDate: new Date(checkStartDate(given.startDate ?? testDefaults.exploreStartMs ?? Date.now())).toISOString(),
    excludedKinds,
    replay: given.replay === undefined ? undefined : checkReplay(given.replay),
    hasFullStory: checkBooleanOption(given.fullStory, 'fullStory'),
    signal: checkSignal(given.signal),
    log,
  };
}

function checkName(name: unknown, what: string): void {
  if (typeof name === 'string' && /^[\w.-]{1,40}$/.test(name)) return;
  throw invalidArgumentError(
    `the name of a ${what} must have 1 to 40 letters, digits, ".", "_" or "-", not ${describeArgument(name)}`,
  );
}

export function checkPartner(name: unknown, fake: unknown, options: PartnerOptions): PartnerOptions {
  checkName(name, 'partner');
  if (!isWrappable(fake)) {
    throw invalidArgumentError(`a partner must be a function or an object with methods, not ${describeArgument(fake)}`);
  }
  const given = copyOptions(options, 'partner', ['failure']);
  if (given.failure !== undefined) requireFunction(given.failure, 'failure');
  return given;
}

export function checkService(name: unknown, start: unknown, options: ServiceOptions): ServiceSettings {
  checkName(name, 'service');
  requireFunction(start, 'the second argument of service');
  const { instances, timeoutMs, retry } = copyOptions(options, 'service', ['instances', 'timeoutMs', 'retry']);
  if (retry !== undefined) requireFunction(retry, 'retry');
  return {
    instanceCount: checkInteger(instances, 'instances', 1, instancesMax, 2),
    timeoutMs: checkTimeout(timeoutMs, defaultCallTimeoutMs),
    retry,
  };
}

function writeToStderr(text: string): void {
  process.stderr.write(`${text}\n`);
}

function checkKinds(given: unknown, option: string): FaultKind[] {
  if (Array.isArray(given)) return given.map(checkKind);
  throw invalidArgumentError(`${option} must be an array of kinds of fault, not ${describeArgument(given)}`);
}

function checkKind(given: unknown): FaultKind {
  const kind = faultKinds.find((known) => known === given);
  if (kind !== undefined) return kind;
  throw invalidArgumentError(
    `${describeArgument(given)} is not a kind of fault; the kinds are ${faultKinds.join(', ')}`,
  );
}

function checkReplay(replay: RunPlan): RunPlan {
  const fields = ['seed', 'startDate', 'nodes', 'outageMs', 'faults', 'stickyCaller'];
  const { seed, startDate, nodes, outageMs, faults, stickyCaller } = copyOptions(replay, 'replay', fields);
  if (!Array.isArray(faults) || faults.length > faultsPerRunMax) {
    throw invalidArgumentError(
      `replay.faults must be an array of at most ${faultsPerRunMax} faults; copy the whole line`,
    );
  }
  const checkedFaults = faults.map(checkFault);
  if (nodes !== 3 && (nodes !== 1 || checkedFaults.some(needsFollowers))) {
    throw invalidArgumentError(`replay.nodes must be 3, or 1 without lag and failover, not ${describeArgument(nodes)}`);
  }
  return {
    seed: checkInteger(seed ?? null, 'replay.seed', 0, seedMax, 1),
    ...(startDate !== undefined && { startDate: new Date(checkStartDate(new Date(startDate))).toISOString() }),
    nodes,
    outageMs: checkInteger(outageMs ?? null, 'replay.outageMs', 1_000, outageMsMax, 1),
    faults: checkedFaults,
    ...(checkBooleanOption(stickyCaller, 'replay.stickyCaller') && { stickyCaller: true }),
  };
}

function checkFault(fault: ExploreFault): ExploreFault {
  const given = copyOptions(fault, 'a fault of replay', ['kind', 'at', 'nth', 'variant']);
  const kind = checkKind(given.kind);
  if (typeof given.at !== 'string') {
    throw invalidArgumentError(`"at" of a fault must be a string, not ${describeArgument(given.at)}`);
  }
  if (given.variant !== undefined && !variantsByKind[kind].includes(given.variant)) {
    throw invalidArgumentError(
      `${describeArgument(given.variant)} is not a variant of ${kind}; copy the line unchanged`,
    );
  }
  checkInteger(given.nth ?? null, '"nth" of a fault', 1, Number.MAX_SAFE_INTEGER, 1);
  return given;
}
