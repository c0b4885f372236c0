// Deletes the old events of an event log that has `keepMs`. Any client that publishes or consumes events may
// do this. Each deletion compares the log's settings key, so only one concurrent attempt succeeds. An event
// is deleted only after every consumer has handled it. Ages are measured by the leader's clock.

import { KvorumError } from '../../base/errors.js';
import type { Entry, Kvorum } from '../../client/index.js';
import { sleepUnlessAborted } from '../common/backoff.js';
import { ClusterClock } from '../common/cluster-clock.js';
import { readPages } from '../common/pages.js';
import { stampAfterRevision, extractStamp } from '../common/stamps.js';
import { listCursors } from './cursors.js';
import { parseLogSettings, parseEvent, type LogSettings, type LogKeys } from './layout.js';
import type { LogStore } from './store.js';

const trimIntervalMsMax = 60_000;
/** The most events that one transaction deletes. */
const trimEventsMax = 5_000;
/** An event that is further in the future than this was written with a wrong clock. */
const clockSkewMsMax = 60_000;

/** For each client, the prefixes that it is trimming, and whether each was used since its last round began. */
const trimmingPrefixesByClient = new WeakMap<Kvorum['clock'], Map<string, boolean>>();

/** Trims the log in the background, until it is empty and unused or the client is closed. */
export function startTrimming(store: LogStore): void {
  const { kv, keys, keepMs } = store;
  if (keepMs === undefined) return;
  const logs = trimmingPrefixesByClient.get(kv.clock) ?? new Map<string, boolean>();
  trimmingPrefixesByClient.set(kv.clock, logs);
  const isRunning = logs.has(keys.prefix);
  logs.set(keys.prefix, true);
  if (!isRunning) void runTrimLoop(store, logs);
}

async function runTrimLoop(store: LogStore, logs: Map<string, boolean>): Promise<void> {
  const { kv, keys, keepMs = Infinity } = store;
  while (await sleepUnlessAborted(kv.clock, Math.min(keepMs, trimIntervalMsMax) * (0.5 + kv.clock.random() / 2))) {
    logs.set(keys.prefix, false);
    try {
      let outcome = await trim(kv, keys);
      while (outcome === 'trimmed') outcome = await trim(kv, keys);
      // A restore can remove the settings key (`about`). Running publishers check that key only once and
      // would not notice, so it is created again here.
      if (outcome === 'unconfigured') await store.createSettingsIfMissing();
      if (outcome === 'empty' && logs.get(keys.prefix) === false) break;
    } catch (error) {
      // A consumer may lack write permission on the log. It then stops, and leaves trimming to the
      // publishers.
      if (KvorumError.is(error, 'DENIED')) break;
    }
  }
  logs.delete(keys.prefix);
}

/** `unconfigured`: the log has events but no `about` key. */
type TrimOutcome = 'trimmed' | 'waiting' | 'empty' | 'unconfigured';

/** Deletes one batch of the events that are old enough and that every follower has passed. */
export async function trim(kv: Kvorum, keys: LogKeys): Promise<TrimOutcome> {
  const { entry, revision } = await kv.getWithRevision(keys.settingsKey);
  const about = entry && parseLogSettings(entry);
  const range = keys.eventRangeAfter(about?.floor ?? '');
  const [oldest] = await kv.range({ ...range, limit: 1 }).all();
  if (oldest === undefined) return 'empty';
  if (entry === undefined) return 'unconfigured';
  if (about?.keepMs === undefined) return 'empty';
  const clock = ClusterClock.forClient(kv);
  await clock.sync();
  const nowMs = clock.wallMs();
  const oldMs = nowMs - about.keepMs;
  const oldestMs = readEventTime(oldest, about) ?? -Infinity;
  if (oldestMs > nowMs + clockSkewMsMax) {
    const seen = { position: stampAfterRevision(revision), timeMs: nowMs };
    const value = JSON.stringify({ ...about, seen } satisfies LogSettings);
    await kv.txn({
      compare: [{ key: entry.key, modRevision: entry.modRevision }],
      success: [{ put: entry.key, value }],
    });
  }
  if (oldestMs > oldMs) return 'waiting';
  let bound = stampAfterRevision(revision);
  for (const { kind, position } of (await listCursors(kv, keys)).values()) {
    if (kind !== 'forgotten' && position < bound) bound = position;
  }
  if (bound <= about.floor) return 'waiting';
  const floor = await findLastOlderThan(
    kv,
    { start: range.start, end: keys.eventRangeAfter(bound).start },
    about,
    oldMs,
  );
  if (floor === undefined) return 'waiting';
  const { succeeded } = await kv.txn({
    compare: [{ key: keys.settingsKey, modRevision: entry.modRevision }],
    success: [
      { delete: { start: range.start, end: keys.eventRangeAfter(floor).start } },
      { put: keys.settingsKey, value: JSON.stringify({ ...about, floor } satisfies LogSettings) },
    ],
  });
  return succeeded ? 'trimmed' : 'waiting';
}

async function findLastOlderThan(
  kv: Kvorum,
  range: { readonly start: string; readonly end: string },
  about: LogSettings,
  oldMs: number,
): Promise<string | undefined> {
  let last: string | undefined;
  let count = 0;
  for await (const page of readPages(kv, range)) {
    for (const entry of page) {
      const timeMs = readEventTime(entry, about);
      if ((timeMs ?? -Infinity) > oldMs || count++ === trimEventsMax) return last;
      if (timeMs !== undefined) last = extractStamp(entry.keyText);
    }
  }
  return last;
}

/** A corrupt record has no time. It must not stop retention, so it is deleted with the next event. */
function readEventTime(entry: Entry, { seen }: LogSettings): number | undefined {
  const latestMs = seen !== undefined && extractStamp(entry.keyText) <= seen.position ? seen.timeMs : Infinity;
  try {
    return Math.min(parseEvent(entry).header.timeMs, latestMs);
  } catch {
    return undefined;
  }
}

/**
 * Called for a new consumer (follower). Rewrites the settings key, which every trim compares, so that a trim
 * fails if it listed the cursors before the new one was created. A follower without write permission on that
 * key is not protected, and may later fail with COMPACTED.
 */
export async function invalidatePendingTrims(kv: Kvorum, keys: LogKeys, signal: AbortSignal): Promise<void> {
  try {
    await kv.txn(
      { compare: [{ key: keys.settingsKey, exists: true }], success: [{ append: keys.settingsKey, value: '' }] },
      { signal },
    );
  } catch (error) {
    if (!KvorumError.is(error, 'DENIED')) throw error;
  }
}
