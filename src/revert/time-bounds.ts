// Finds the revision at which a period begins, so that it includes every change that may follow a given time. The cluster stamps one write per second, and `revisionAt`
// counts the writes that follow a stamp as made at that instant (`kv/tables/revision-times.ts`).

import type { ByteString } from '../base/bytes.js';
import { inspectionMethod } from '../client/usage/inspection.js';
import type { KeySpan, Revision } from '../kv/commands.js';
import { downsamplingResolution, revisionTimeIntervalMs, revisionTimesMax } from '../kv/tables/revision-times.js';
import { ignoreCompacted, type RevertStore } from './store.js';

export interface PeriodStart {
  readonly timeMs: number;
  /** The result of `revisionAt(timeMs)`. */
  readonly revision: Revision;
  /** Whether puts are of no interest. */
  readonly deletesOnly?: boolean;
}

/** Returns the revision before the first change to the spans that may have been made after the time. */
export async function findStartRevision(
  store: RevertStore,
  spans: readonly KeySpan[],
  { timeMs, revision, deletesOnly = false }: PeriodStart,
  nowMs: number,
): Promise<Revision> {
  const certain =
    (await findCertainRevision(store, timeMs, revision, nowMs)) ??
    (await findOldestRevision(store, spans[0]?.start ?? '', revision));
  if (certain >= revision) return revision;
  let first = revision + 1;
  for (const span of spans) {
    for await (const { modRevision, deleted } of store.listChanges(span, { from: certain, to: revision })) {
      if (deletesOnly && !deleted) continue;
      first = Math.min(first, modRevision);
      break;
    }
  }
  return first - 1;
}

/** Returns a revision that was certainly written before `timeMs`, or `undefined` if that is compacted. */
async function findCertainRevision(
  { client, signal }: RevertStore,
  timeMs: number,
  revision: Revision,
  nowMs: number,
): Promise<Revision | undefined> {
  const revisionAt = (atMs: number): Promise<Revision | undefined> =>
    client.revisionAt(Math.max(0, Math.floor(atMs)), { signal }).catch(ignoreCompacted);
  // Only a table that has been full is thinned, and only where its stamps are closer than 1/500 of their age.
  const mayBeThinned =
    revision > 0 &&
    nowMs - timeMs > downsamplingResolution * revisionTimeIntervalMs &&
    ((await revisionAt(nowMs - revisionTimesMax * revisionTimeIntervalMs)) ?? 0) > 0 &&
    ((await revisionAt(nowMs)) ?? 0) > revisionTimesMax;
  const stampMs = mayBeThinned
    ? (await client[inspectionMethod]({ signal }).readRevisionTimes([revision])).get(revision)
    : undefined;
  const beforeStamp = await revisionAt(stampMs === undefined ? timeMs - revisionTimeIntervalMs : stampMs - 1);
  if (beforeStamp === undefined) return undefined;
  // The stamped write has an exact time, but within one millisecond the order is unknown.
  return (await revisionAt(timeMs - 1)) === revision ? beforeStamp + 1 : beforeStamp;
}

/** Bisects, because only the message of an error names the revision at which the history starts. */
async function findOldestRevision(store: RevertStore, key: ByteString, readable: Revision): Promise<Revision> {
  let [low, high] = [1, readable];
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2);
    if ((await store.calls.keyHistory(key, middle, 1).catch(ignoreCompacted)) === undefined) low = middle + 1;
    else high = middle;
  }
  return high;
}
