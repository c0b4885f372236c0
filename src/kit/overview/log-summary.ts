// Computes the overview's statistics for one event log, from the reports of its followers and the state of its retention.

import type { Kvorum } from '../../client/index.js';
import { listCursors } from '../log/cursors.js';
import { readFollowerReport } from '../log/inspect.js';
import { LogKeys, parseEvent, parseLogSettings, type LogSettings } from '../log/layout.js';
import { measureRetentionLag } from './retention-lag.js';
import type { KitSummary } from './types.js';

const followersMax = 50;

export interface LogSummary {
  readonly summary: KitSummary;
  /** The task queues of the followers that `on` has registered. */
  readonly queuePrefixes: readonly string[];
}

/** If `about` is given, it must have a retention, and the summary says how far that retention is behind. */
export async function summarizeLog(
  kv: Kvorum,
  prefix: string,
  about: LogSettings | undefined,
  nowMs: number,
): Promise<LogSummary> {
  const keys = new LogKeys(prefix);
  const cursors = [...(await listCursors(kv, keys, { namesMax: followersMax + 1 }))];
  const reports = await Promise.all(
    cursors
      .slice(0, followersMax)
      .flatMap(([name, { kind, ...cursor }]) =>
        kind === 'forgotten' ? [] : [readFollowerReport(kv, keys, name, { kind, ...cursor })],
      ),
  );
  const [slowest] = reports
    .filter(({ lag }) => lag > 0)
    .sort((a, b) => Number(a.position > b.position) - Number(a.position < b.position));
  const oldestMs = slowest && (await readNextEventTimeMs(kv, keys, slowest.position));
  const slowestFollower = slowest && { ...slowest, nextEventTimeMs: oldestMs };
  const retentionLag = about && (await measureRetentionLag(kv, { keys, about, slowestFollower }, nowMs));
  const summary: KitSummary = {
    kind: 'log',
    prefix,
    ready: Math.max(0, ...reports.map(({ lag }) => lag)),
    blocked: reports.filter(({ blocked }) => blocked !== undefined).length,
    oldestReadyAgeMs: Math.max(0, Math.floor(nowMs - (oldestMs ?? nowMs))),
    workers: reports.filter(({ isActive }) => isActive).length,
    ...retentionLag,
    truncated: cursors.length > followersMax ? ['ready', 'blocked', 'oldestReadyAgeMs', 'workers'] : [],
  };
  const queuePrefixes = reports.flatMap(({ kind, name }) => (kind === 'on' ? [keys.followerPrefix(name)] : []));
  return { summary, queuePrefixes };
}

async function readNextEventTimeMs(kv: Kvorum, keys: LogKeys, position: string): Promise<number | undefined> {
  // A follower without a position starts at the floor. The keys before it are deleted, and would slow down the read.
  const settings = position === '' ? await kv.get(keys.settingsKey) : undefined;
  const after = settings === undefined ? position : parseLogSettings(settings).floor;
  const [entry] = await kv.range({ ...keys.eventRangeAfter(after), limit: 1 }).all();
  return entry && parseEvent(entry).header.timeMs;
}
