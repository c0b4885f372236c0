// Reads and changes the stored retention of an event log.

import type { Kvorum } from '../../client/index.js';
import { invalidArgumentError } from '../../client/internal.js';
import { checkKeepMs } from '../common/arguments.js';
import { retryUntilResponse } from '../common/commit.js';
import { sendUsingReserve } from '../common/reserve.js';
import { parseLogSettings, retentionMsOf, type LogKeys, type LogSettings } from './layout.js';

/** Returns `undefined` if the log does not exist. */
export async function readRetention(kv: Kvorum, keys: LogKeys): Promise<number | undefined> {
  const entry = await kv.get(keys.settingsKey);
  return entry && retentionMsOf(parseLogSettings(entry));
}

export function checkRetentionMs(value: unknown): number {
  return value === Infinity ? Infinity : checkKeepMs(value, 'the retention in milliseconds');
}

export function checkWithinKeepMs(keys: LogKeys, { keepMs = Infinity }: LogSettings, retentionMs: number): void {
  if (retentionMs <= keepMs) return;
  throw invalidArgumentError(
    `the retention of the log ${keys.prefix} cannot exceed the keepMs ${keepMs} that it was created with, which is its upper limit; use a new prefix for a longer retention`,
  );
}

/** Returns the new settings, or `undefined` if the log does not exist. */
export async function writeRetention(kv: Kvorum, keys: LogKeys, retentionMs: number): Promise<LogSettings | undefined> {
  const key = keys.settingsKey;
  for (;;) {
    const entry = await kv.get(key);
    if (entry === undefined) return undefined;
    const about = parseLogSettings(entry);
    checkWithinKeepMs(keys, about, retentionMs);
    if (retentionMsOf(about) === retentionMs) return about;
    const changed = { ...about, retentionMs: retentionMs === Infinity ? undefined : retentionMs };
    const update = {
      compare: [{ key, modRevision: entry.modRevision }],
      success: [{ put: key, value: JSON.stringify(changed) }],
    };
    const { response } = await retryUntilResponse(kv, () => sendUsingReserve(update, key, (sent) => kv.txn(sent)));
    if (response.succeeded) return changed;
  }
}
