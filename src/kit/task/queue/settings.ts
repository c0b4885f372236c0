// Validates the options of a task, and bundles what all parts of one queue share.

import type { Kvorum } from '../../../client/index.js';
import { invalidArgumentError } from '../../../client/internal.js';
import { checkInteger, checkKeepMs, checkName } from '../../common/arguments.js';
import type { ClusterClock } from '../../common/cluster-clock.js';
import { kitLimits } from '../../common/limits.js';
import type { ValueSerializer } from '../../common/values.js';
import { priorityMax, type TaskKeys, type TaskPlacement } from '../stored/layout.js';
import type { RetryOptions, WorkOptions } from '../types.js';

export type RetrySettings = { readonly [Name in keyof RetryOptions]-?: NonNullable<RetryOptions[Name]> };
export type WorkSettings = Readonly<Record<keyof WorkOptions, number>>;

export interface TaskFormats {
  readonly inputFormat: ValueSerializer;
  readonly outputFormat: ValueSerializer;
}

export interface QueueContext extends TaskFormats, RetrySettings {
  readonly kv: Kvorum;
  readonly layout: TaskKeys;
  readonly codeVersion: number;
  /** The clock of every time that is stored or compared with a stored one. */
  readonly clusterClock: ClusterClock;
}

export const retryOptionNames = ['attempts', 'timeoutMs', 'backoffMs', 'keepMs'] as const;
export const workOptionNames = ['parallel', 'ttlMs'] as const;

const backoffDelaysMax = 100;
const groupBytesMax = 256;

export function parseRetryOptions(options: RetryOptions): RetrySettings {
  const backoffMs = checkBackoff(options.backoffMs === undefined ? 1_000 : options.backoffMs);
  const attemptsDefault = typeof backoffMs === 'number' ? 5 : backoffMs.length + 1;
  const { attempts = attemptsDefault, timeoutMs = 60_000, keepMs = kitLimits.keepMsDefault } = options;
  return {
    attempts: checkInteger(attempts, 'attempts', 1, 1_000_000),
    timeoutMs: checkInteger(timeoutMs, 'timeoutMs', 1, kitLimits.delayMsMax),
    backoffMs,
    keepMs: checkKeepMs(keepMs),
  };
}

function checkBackoff(backoffMs: unknown): RetrySettings['backoffMs'] {
  if (!Array.isArray(backoffMs)) return checkInteger(backoffMs, 'backoffMs', 0, kitLimits.delayMsMax);
  if (backoffMs.length === 0 || backoffMs.length > backoffDelaysMax)
    throw invalidArgumentError(`backoffMs must list 1 .. ${backoffDelaysMax} delays, not ${backoffMs.length}`);
  return Array.from(backoffMs, (delayMs, at) => checkInteger(delayMs, `backoffMs[${at}]`, 0, kitLimits.delayMsMax));
}

export function checkGroup(group: unknown): string {
  return checkName(group, 'group', groupBytesMax);
}

export function parsePlacement({ group, priority = 0 }: TaskPlacement): TaskPlacement {
  return {
    group: group === undefined ? undefined : checkGroup(group),
    priority: checkInteger(priority, 'priority', 0, priorityMax) || undefined,
  };
}

export function parseWorkOptions({ parallel = 1, ttlMs = 10_000 }: WorkOptions): WorkSettings {
  return {
    parallel: checkInteger(parallel, 'parallel', 1, 10_000),
    ttlMs: checkInteger(ttlMs, 'ttlMs', 1_000, 86_400_000),
  };
}

export function checkCodeVersion(code: unknown = 1): number {
  return checkInteger(code, 'code', 1, 1_000_000_000);
}
