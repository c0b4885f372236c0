// Runs the retention of an event log in the background. Any client that writes or consumes events does this. Each
// deletion compares the log's settings key, so only one concurrent attempt succeeds. Data expires only when both the
// leader's clock and the process's own say so.

import { KvorumError } from '../../base/errors.js';
import type { Kvorum } from '../../client/index.js';
import { withoutFences } from '../../client/internal.js';
import { sleepUnlessAborted } from '../common/backoff.js';
import { ClusterClock } from '../common/cluster-clock.js';
import { isTransient } from '../common/commit.js';
import { needsTrimming, parseLogSettings, retentionMsOf, type LogKeys } from './layout.js';
import type { LogStore } from './store.js';
import { trimPublishedEvents } from './trim-events.js';
import { batchKeysMax, type TrimChain, type TrimOutcome, type TrimRound } from './trim-round.js';
import { trimFinishedStreams } from './trim-streams.js';

const trimIntervalMsMin = 1_000;
const trimIntervalMsMax = 60_000;
const retryMsMax = 2_000;
/** How long the rounds of a `TrimChain` rely on one reading of the cursors. */
const chainMsMax = 5_000;

/** For each client, the prefixes that it is trimming, and whether each was used since its last round began. */
const trimmingPrefixesByClient = new WeakMap<Kvorum['clock'], Map<string, boolean>>();

/** Resolves once the log may be written. It starts trimming before the write, which a full store may refuse. */
export async function prepareToWrite(store: LogStore): Promise<void> {
  await store.ensureWritable();
  startTrimming(store);
  // Another process may have set a retention.
  if (!store.needsTrimming) void store.refreshSettings(trimIntervalMsMax)?.then(() => startTrimming(store));
}

/** Trims the log in the background, until it is empty and unused or the client is closed. */
export function startTrimming(store: LogStore): void {
  const { kv, keys } = store;
  if (!store.needsTrimming) return;
  const logs = trimmingPrefixesByClient.get(kv.clock) ?? new Map<string, boolean>();
  trimmingPrefixesByClient.set(kv.clock, logs);
  const isRunning = logs.has(keys.prefix);
  logs.set(keys.prefix, true);
  if (!isRunning) void withoutFences(() => runTrimLoop(store, logs));
}

async function runTrimLoop(store: LogStore, logs: Map<string, boolean>): Promise<void> {
  const { kv, keys, keepMs = Infinity } = store;
  const intervalMs = Math.min(keepMs, trimIntervalMsMax);
  let [pauseMs, lastPassEndMs] = [Infinity, kv.clock.nowMs()];
  while (await sleepUnlessAborted(kv.clock, Math.min(pauseMs, intervalMs) * (0.5 + kv.clock.random() / 2))) {
    logs.set(keys.prefix, false);
    try {
      const chain: TrimChain = {};
      const outcome = await trimAll(kv, keys, chain);
      pauseMs = timeToFillBatch(chain.stepCount, kv.clock.nowMs() - lastPassEndMs);
      lastPassEndMs = kv.clock.nowMs();
      // A restore can remove the settings key (`about`). Running publishers check that key only once and
      // would not notice, so it is created again here.
      if (outcome === 'unconfigured') await store.createSettingsIfMissing();
      if (outcome === 'empty' && logs.get(keys.prefix) === false) break;
    } catch (error) {
      // A follower may lack write permission on the log. It then stops, and leaves trimming to the
      // publishers.
      if (KvorumError.is(error, 'DENIED')) break;
      // Requests time out when the cluster is busy, which is also when the log grows fastest.
      pauseMs = isTransient(error) ? retryMsMax : Infinity;
    }
  }
  logs.delete(keys.prefix);
}

/** A busy log is trimmed whenever about one batch has expired. A whole minute's deletions would slow its writers for long. */
function timeToFillBatch(stepCount: number | undefined, elapsedMs: number): number {
  return stepCount === undefined ? Infinity : Math.max(trimIntervalMsMin, (elapsedMs * batchKeysMax) / stepCount);
}

/** Deletes one batch each of the finished streams and the published events that have expired. */
export async function trim(kv: Kvorum, keys: LogKeys, chain: TrimChain = {}): Promise<TrimOutcome> {
  const round = await beginRound(kv, keys, chain);
  if (typeof round === 'string') return round;
  const streams = round.about.keepMs === undefined ? await trimFinishedStreams(round) : 'empty';
  const next = streams === 'trimmed' ? await beginRound(kv, keys, chain) : round;
  const events = typeof next === 'string' ? next : await trimPublishedEvents(next);
  return streams === 'empty' || events === 'trimmed' ? events : streams;
}

/** Trims until nothing more has expired, or another process has trimmed first. */
export async function trimAll(kv: Kvorum, keys: LogKeys, chain: TrimChain = {}): Promise<TrimOutcome> {
  for (;;) {
    const untilMs = kv.clock.nowMs() + chainMsMax;
    chain.followerProgress = undefined;
    let outcome = await trim(kv, keys, chain);
    // A later round may wait only because it does not know that the followers have advanced.
    if (outcome !== 'trimmed') return outcome;
    while (outcome === 'trimmed' && kv.clock.nowMs() < untilMs) outcome = await trim(kv, keys, chain);
  }
}

async function beginRound(kv: Kvorum, keys: LogKeys, chain: TrimChain): Promise<TrimRound | TrimOutcome> {
  const { entry, revision } = await kv.getWithRevision(keys.settingsKey);
  if (entry === undefined) {
    const events = await kv.range({ prefix: keys.eventsPrefix, limit: 1, keysOnly: true }).all();
    return events.length === 0 ? 'empty' : 'unconfigured';
  }
  const about = parseLogSettings(entry);
  if (!needsTrimming(about)) return 'empty';
  const clock = ClusterClock.forClient(kv);
  await clock.sync();
  const { earlierMs, laterMs } = clock.bounds();
  const oldMs = earlierMs - retentionMsOf(about);
  if (chain.aboutRevision !== entry.modRevision) chain.followerProgress = undefined;
  chain.aboutRevision = entry.modRevision;
  return { kv, keys, about, aboutRevision: entry.modRevision, revision, nowMs: laterMs, oldMs, chain };
}

/**
 * Called for a new follower. Rewrites the settings key, which every trim compares, so that a trim
 * fails if it listed the cursors before the new one was created. This covers the trims that do not compare
 * the set of followers (`readFollowerProgress`), such as those of earlier releases.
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
