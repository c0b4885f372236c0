// Validates the options of a task, and bundles what all parts of one queue share.

import type { Kvorum } from '../../client/index.js';
import { checkInteger, checkKeepMs } from '../common/arguments.js';
import { kitLimits } from '../common/limits.js';
import type { Format } from '../common/values.js';
import type { Layout } from './layout.js';
import type { RetryOptions, WorkOptions } from './types.js';

export type RetrySettings = Readonly<Record<keyof RetryOptions, number>>;
export type WorkSettings = Readonly<Record<keyof WorkOptions, number>>;

export interface Formats {
  readonly input: Format;
  readonly output: Format;
}

export interface Queue extends Formats, RetrySettings {
  readonly kv: Kvorum;
  readonly layout: Layout;
}

export const retryOptionNames = ['attempts', 'timeoutMs', 'backoffMs', 'keepMs'] as const;
export const workOptionNames = ['parallel', 'ttlMs'] as const;

export function retrySettingsOf(options: RetryOptions): RetrySettings {
  const { attempts = 5, timeoutMs = 60_000, backoffMs = 1_000, keepMs = kitLimits.keepMsDefault } = options;
  return {
    attempts: checkInteger(attempts, 'attempts', 1, 1_000_000),
    timeoutMs: checkInteger(timeoutMs, 'timeoutMs', 1, kitLimits.delayMsMax),
    backoffMs: checkInteger(backoffMs, 'backoffMs', 0, kitLimits.delayMsMax),
    keepMs: checkKeepMs(keepMs),
  };
}

export function workSettingsOf({ parallel = 1, ttlMs = 10_000 }: WorkOptions): WorkSettings {
  return {
    parallel: checkInteger(parallel, 'parallel', 1, 10_000),
    ttlMs: checkInteger(ttlMs, 'ttlMs', 1_000, 86_400_000),
  };
}
