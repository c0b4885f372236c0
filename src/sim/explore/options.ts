// Validates the arguments of `explore` and of a scenario's services.

import {
  checkSignal,
  checkTimeout,
  copyOptions,
  describeArgument,
  invalidArgumentError,
} from '../../client/arguments.js';
import { defaultCallTimeoutMs } from '../../client/engine/limits.js';
import { checkInteger, seedMax } from '../testing/arguments.js';
import { faultKinds, faultsPerRunMax, needsFollowers, outageMsMax, variantsByKind, type RunPlan } from './plan.js';
import type { ExploreFault, ExploreOptions, FaultKind, ServiceOptions } from './types.js';

export interface ExploreSettings {
  readonly runsMax: number | undefined;
  readonly seed: number;
  readonly excludedKinds: readonly FaultKind[];
  readonly replay: RunPlan | undefined;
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
  const given = copyOptions(options, 'explore', ['runs', 'seed', 'exclude', 'replay', 'signal', 'log']);
  const { exclude = [], log = writeToStderr } = given;
  requireFunction(log, 'log');
  if (!Array.isArray(exclude)) {
    throw invalidArgumentError(`exclude must be an array of kinds of fault, not ${describeArgument(exclude)}`);
  }
  const excludedKinds = exclude.map(checkKind);
  if (faultKinds.every((kind) => excludedKinds.includes(kind))) {
    throw invalidArgumentError('exclude names every kind of fault, which leaves nothing to try');
  }
  return {
    runsMax: given.runs === undefined ? undefined : checkInteger(given.runs, 'runs', 1, runsMax, 1),
    seed: checkInteger(given.seed, 'seed', 0, seedMax, 1),
    excludedKinds,
    replay: given.replay === undefined ? undefined : checkReplay(given.replay),
    signal: checkSignal(given.signal),
    log,
  };
}

export function checkService(name: unknown, start: unknown, options: ServiceOptions): ServiceSettings {
  if (typeof name !== 'string' || !/^[\w.-]{1,40}$/.test(name)) {
    throw invalidArgumentError(
      `the name of a service must have 1 to 40 letters, digits, ".", "_" or "-", not ${describeArgument(name)}`,
    );
  }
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

function checkKind(given: unknown): FaultKind {
  const kind = faultKinds.find((known) => known === given);
  if (kind !== undefined) return kind;
  throw invalidArgumentError(
    `${describeArgument(given)} is not a kind of fault; the kinds are ${faultKinds.join(', ')}`,
  );
}

function checkReplay(replay: RunPlan): RunPlan {
  const { seed, nodes, outageMs, faults } = copyOptions(replay, 'replay', ['seed', 'nodes', 'outageMs', 'faults']);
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
    nodes,
    outageMs: checkInteger(outageMs ?? null, 'replay.outageMs', 1_000, outageMsMax, 1),
    faults: checkedFaults,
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
