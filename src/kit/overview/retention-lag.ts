// Measures how far the retention of an event log is behind, and why. It reads only the first and last records.

import type { Entry, Kvorum, RangeOptions } from '../../client/index.js';
import { hasReadRights } from '../../client/internal.js';
import { extractStamp } from '../common/stamps.js';
import {
  retentionMsOf,
  trimmedPosition,
  tryParseFinishRecord,
  tryParseHeader,
  tryParseLogSettings,
  type LogKeys,
  type LogSettings,
} from '../log/layout.js';
import { dateEvent } from '../log/trim-events.js';
import type { KitSummary, RetentionBehind } from './types.js';

/** Trims run once a minute, so a log that is this late is not merely waiting for the next. */
const behindAfterMs = 300_000;
/** How many records are examined for one that is not corrupt. */
const examinedMax = 8;

interface DatedRecord {
  readonly position: string;
  readonly timeMs: number;
}

export interface LogState {
  readonly keys: LogKeys;
  readonly about: LogSettings;
  /** The follower with the earliest position, among those that have events to handle. */
  readonly slowestFollower: { readonly name: string; readonly position: string } | undefined;
}

type RetentionLag = Pick<KitSummary, 'retentionOverdueMs' | 'retentionBehind'>;

/**
 * Returns the settings if the log has a retention that the caller can measure. The other figures need neither valid settings
 * nor the right to read events, and a refused read would leave a record in the audit log at each scrape.
 */
export async function findMeasurableSettings(
  kv: Kvorum,
  keys: LogKeys,
  entry: Entry,
): Promise<LogSettings | undefined> {
  const about = tryParseLogSettings(entry);
  if (about === undefined || retentionMsOf(about) === Infinity) return undefined;
  const prefixes = about.keepMs === undefined ? [keys.eventsPrefix, keys.finishedPrefix] : [keys.eventsPrefix];
  const needs = prefixes.map((prefix) => ({ prefix }));
  return (await hasReadRights(kv.access, needs)) ? about : undefined;
}

/** The log must have a retention. */
export async function measureRetentionLag(kv: Kvorum, log: LogState, nowMs: number): Promise<RetentionLag> {
  const oldest = await readOldestRecord(kv, log);
  const retentionOverdueMs = Math.max(0, Math.floor(nowMs - retentionMsOf(log.about) - (oldest?.timeMs ?? Infinity)));
  if (oldest === undefined || retentionOverdueMs <= behindAfterMs) return { retentionOverdueMs };
  return { retentionOverdueMs, retentionBehind: await findCause(kv, log, oldest, nowMs) };
}

/** Says why the expired records of a log are still stored, and what to do about it. */
export function explainRetentionBehind(
  prefix: string,
  { cause, follower }: RetentionBehind,
): { readonly reason: string; readonly advice: string } {
  switch (cause) {
    case 'follower':
      return {
        reason: `the follower ${follower} has not handled them, so the log keeps growing`,
        advice: `start or unblock that follower, or remove it with kvorum log forget; kvorum log followers ${prefix} shows its state`,
      };
    case 'slow':
      return {
        reason: 'the log is written but not trimmed as fast, so it keeps growing',
        advice: `run kvorum log trim ${prefix}, and check that a process that uses the log runs for minutes, may delete its keys and has the right time`,
      };
    case 'unused':
      return {
        reason: 'no process has written the log recently, and none trims it',
        advice: `run kvorum log trim ${prefix}`,
      };
  }
}

/** The older of the event and the finished stream at which the next trim begins. */
async function readOldestRecord(kv: Kvorum, { keys, about }: LogState): Promise<DatedRecord | undefined> {
  const records = await Promise.all([
    readFirstDated(kv, keys.eventRangeAfter(trimmedPosition(about)), (entry) => dateEvent(entry, about).timeMs),
    about.keepMs === undefined ? readFirstDated(kv, finishedRange(keys, about), finishTimeMs) : undefined,
  ]);
  return records.filter((record) => record !== undefined).sort((a, b) => a.timeMs - b.timeMs)[0];
}

async function findCause(kv: Kvorum, log: LogState, oldest: DatedRecord, nowMs: number): Promise<RetentionBehind> {
  const { keys, about, slowestFollower } = log;
  if (slowestFollower !== undefined && slowestFollower.position < oldest.position)
    return { cause: 'follower', follower: slowestFollower.name };
  const events = { ...keys.eventRangeAfter(trimmedPosition(about)), reverse: true };
  const newest = await readFirstDated(kv, events, (entry) => tryParseHeader(entry)?.timeMs);
  return { cause: newest !== undefined && nowMs - newest.timeMs <= behindAfterMs ? 'slow' : 'unused' };
}

function finishedRange({ finishedPrefix: prefix }: LogKeys, { finishedFloor = '' }: LogSettings): RangeOptions {
  return { prefix, after: prefix + finishedFloor };
}

function finishTimeMs(entry: Entry): number | undefined {
  return tryParseFinishRecord(entry)?.timeMs;
}

async function readFirstDated(
  kv: Kvorum,
  range: RangeOptions,
  timeMsOf: (entry: Entry) => number | undefined,
): Promise<DatedRecord | undefined> {
  for (let [{ after }, count] = [range, 0]; count < examinedMax; count++) {
    const [entry] = await kv.range({ ...range, after, limit: 1 }).all();
    if (entry === undefined) break;
    const timeMs = timeMsOf(entry);
    if (timeMs !== undefined) return { position: extractStamp(entry.keyText), timeMs };
    after = entry.key;
  }
  return undefined;
}
