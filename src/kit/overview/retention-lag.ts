// Measures how far the retention of an event log is behind, and why. It reads a bounded number of records.

import { keyArgument, shellCommand } from '../../base/printed-command.js';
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
/** A log with fewer expired records is not growing in earnest. An occasional `kvorum log trim` may be all that it needs. */
const backlogRecordsMin = 1_000;
/** How many records are examined for one that is not corrupt. */
const examinedMax = 8;

interface DatedRecord {
  readonly position: string;
  readonly timeMs: number;
}

type TimeReader = (entry: Entry) => number | undefined;

export interface LogState {
  readonly keys: LogKeys;
  readonly about: LogSettings;
  /** The follower with the earliest position, among those that have events to handle, and the time of its next event. */
  readonly slowestFollower:
    { readonly name: string; readonly position: string; readonly nextEventTimeMs: number | undefined } | undefined;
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

/** Says why the expired records of a log are still stored, and what to do. `connection` has the options of the command. */
export function explainRetentionBehind(
  prefix: string,
  { cause, follower }: RetentionBehind,
  connection: readonly string[] = [],
): { readonly reason: string; readonly advice: string } {
  const command = (name: string): string => shellCommand`kvorum log ${name} ${connection} ${keyArgument(prefix)}`;
  switch (cause) {
    case 'follower':
      return {
        reason: `the follower ${follower} has not handled them, so the log keeps growing`,
        advice: `start, unblock or speed up that follower, or remove it with kvorum log forget; to see its state, run ${command('followers')}`,
      };
    case 'slow':
      return {
        reason: 'the log is written but not trimmed as fast, so it keeps growing',
        advice: `check that a process that uses the log runs for minutes, may delete its keys and has the right time, and run ${command('trim')}`,
      };
    case 'unused':
      return { reason: 'no process trims the log, but it is hardly written', advice: `run ${command('trim')}` };
  }
}

/** The older of the event and the finished stream at which the next trim begins, after `skippedCount` of each. */
async function readOldestRecord(
  kv: Kvorum,
  { keys, about }: LogState,
  skippedCount = 0,
): Promise<DatedRecord | undefined> {
  const read = async (range: RangeOptions, timeMsOf: TimeReader): Promise<DatedRecord | undefined> => {
    if (skippedCount === 0) return readFirstDated(kv, range, timeMsOf);
    const skipped = await kv.range({ ...range, keysOnly: true, limit: skippedCount }).all();
    const after = skipped[skippedCount - 1]?.key;
    return after && readFirstDated(kv, { ...range, after }, timeMsOf);
  };
  const records = await Promise.all([
    read(keys.eventRangeAfter(trimmedPosition(about)), (entry) => dateEvent(entry, about).timeMs),
    about.keepMs === undefined ? read(finishedRange(keys, about), finishTimeMs) : undefined,
  ]);
  return records.filter((record) => record !== undefined).sort((a, b) => a.timeMs - b.timeMs)[0];
}

async function findCause(kv: Kvorum, log: LogState, oldest: DatedRecord, nowMs: number): Promise<RetentionBehind> {
  const { keys, about, slowestFollower: follower } = log;
  const hasExpired = (timeMs = Infinity): boolean => timeMs < nowMs - retentionMsOf(about);
  // Between two trims, a slow follower gets past the oldest record, but is still what holds the next trim back.
  if (follower !== undefined && (follower.position < oldest.position || hasExpired(follower.nextEventTimeMs)))
    return { cause: 'follower', follower: follower.name };
  const events = { ...keys.eventRangeAfter(trimmedPosition(about)), reverse: true };
  const newest = await readFirstDated(kv, events, (entry) => tryParseHeader(entry)?.timeMs);
  if (newest === undefined || nowMs - newest.timeMs > behindAfterMs) return { cause: 'unused' };
  const lastOfBacklog = await readOldestRecord(kv, log, backlogRecordsMin - 1);
  return { cause: hasExpired(lastOfBacklog?.timeMs) ? 'slow' : 'unused' };
}

function finishedRange({ finishedPrefix: prefix }: LogKeys, { finishedFloor = '' }: LogSettings): RangeOptions {
  return { prefix, after: prefix + finishedFloor };
}

function finishTimeMs(entry: Entry): number | undefined {
  return tryParseFinishRecord(entry)?.timeMs;
}

async function readFirstDated(kv: Kvorum, range: RangeOptions, timeMsOf: TimeReader): Promise<DatedRecord | undefined> {
  for (let [{ after }, count] = [range, 0]; count < examinedMax; count++) {
    const [entry] = await kv.range({ ...range, after, limit: 1 }).all();
    if (entry === undefined) break;
    const timeMs = timeMsOf(entry);
    if (timeMs !== undefined) return { position: extractStamp(entry.keyText), timeMs };
    after = entry.key;
  }
  return undefined;
}
