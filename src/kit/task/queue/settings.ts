// Validates the options of a task, and bundles what all parts of one queue share.

import type { Kvorum } from '../../../client/index.js';
import { checkInteger, checkKeepMs } from '../../common/arguments.js';
import type { ClusterClock } from '../../common/cluster-clock.js';
import { kitLimits } from '../../common/limits.js';
import type { ValueSerializer } from '../../common/values.js';
import type { TaskKeys } from '../stored/layout.js';
import type { RetryOptions, WorkOptions } from '../types.js';

export type RetrySettings = Readonly<Record<keyof RetryOptions, number>>;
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

export function parseRetryOptions(options: RetryOptions): RetrySettings {
  const { attempts = 5, timeoutMs = 60_000, backoffMs = 1_000, keepMs = kitLimits.keepMsDefault } = options;
  return {
    attempts: checkInteger(attempts, 'attempts', 1, 1_000_000),
    timeoutMs: checkInteger(timeoutMs, 'timeoutMs', 1, kitLimits.delayMsMax),
    backoffMs: checkInteger(backoffMs, 'backoffMs', 0, kitLimits.delayMsMax),
    keepMs: checkKeepMs(keepMs),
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
