// What both kinds of deletion in an event log share: how far the followers have come, and a commit that fails if the
// log's settings or its set of followers have changed since they were read.

import type { CompareOptions, Entry, Kvorum, Transaction } from '../../client/index.js';
import { sendUsingReserve } from '../common/reserve.js';
import { extractStamp, stampAfterRevision } from '../common/stamps.js';
import { listFollowerDirectories } from './cursors.js';
import type { LogKeys, LogSettings } from './layout.js';

/** A time that is further in the future than this was written with a wrong clock. */
export const clockSkewMsMax = 60_000;
/** Each follower takes one of a transaction's ranges. Beyond these, only `invalidatePendingTrims` protects a new one. */
const comparedFollowersMax = 100;
/** The most compares and steps of a batch. A transaction may touch 10,000 keys. */
export const batchKeysMax = 9_000;
/** The most bytes of keys in a batch. A transaction may have 2 MiB, and also names the followers. */
export const batchKeyBytesMax = 1_200_000;

/**
 * For its response, a node reads what a transaction has deleted, unless it deleted only single keys that all existed.
 * A node reads single keys with small values at once, but takes several event-loop ticks
 * for each larger value and for each range.
 */
export function isCheapToDeleteByKey({ value }: Pick<Entry, 'value'>): boolean {
  return value.length <= 16_000;
}

/** `unconfigured`: the log has events but no `about` key. `empty`: nothing can expire until the log is used again. */
export type TrimOutcome = 'trimmed' | 'waiting' | 'empty' | 'unconfigured';

export interface TrimRound {
  readonly kv: Kvorum;
  readonly keys: LogKeys;
  readonly about: LogSettings;
  /** The `modRevision` of `about`. */
  readonly aboutRevision: number;
  /** The revision at which `about` was read. */
  readonly revision: number;
  /** The later of the leader's time and the process's own. Only what is dated after it is redated. */
  readonly nowMs: number;
  /** Whatever is dated at or before this time has expired. */
  readonly oldMs: number;
  readonly chain?: TrimChain | undefined;
}

/**
 * Consecutive rounds between which no other writer has changed `about`. They list the followers only once, because cursors
 * only advance and each commit still fails if a follower has registered since.
 */
export interface TrimChain {
  /** The `modRevision` of `about` after the last round. */
  aboutRevision?: number | undefined;
  followerProgress?: FollowerProgress | undefined;
  /** The size of all their successful commits, in the unit of `batchKeysMax`. */
  stepCount?: number;
}

export interface FollowerProgress {
  /** Every follower has handled the events before this position. */
  readonly firstUnhandled: string;
  /** These compares fail once another follower has registered. */
  readonly compare: readonly CompareOptions[];
}

export async function readFollowerProgress(round: TrimRound): Promise<FollowerProgress> {
  const { chain = {} } = round;
  return (chain.followerProgress ??= await listFollowerProgress(round));
}

async function listFollowerProgress({ kv, keys, about, revision }: TrimRound): Promise<FollowerProgress> {
  const newest = stampAfterRevision(revision);
  const createRevision = { '<': revision + 1 };
  const compare: CompareOptions[] = [];
  let [bound, start] = [newest, keys.followersPrefix];
  // Only the ranges between the known followers are compared, because the tasks of `on` change all the time.
  for await (const { name, cursor } of listFollowerDirectories(kv, keys)) {
    compare.push({ start, end: keys.followerPrefix(name), createRevision });
    start = `${keys.followersPrefix}${name}0`;
    if (cursor === undefined) compare.push({ key: keys.cursorKey(name), exists: false });
    else if (cursor.kind !== 'forgotten' && cursor.position < bound) bound = cursor.position;
  }
  compare.push({ start, end: keys.followersEnd, createRevision });
  const unhandled = keys.eventRangeAfter(bound > about.floor ? bound : about.floor);
  const [first] = await kv.range({ ...unhandled, limit: 1, keysOnly: true }).all();
  return {
    firstUnhandled: first === undefined ? newest : extractStamp(first.keyText),
    compare: compare.slice(0, comparedFollowersMax + 1),
  };
}

/** Commits a deletion together with the changes to the log's settings that record it. */
export async function commitTrim(
  { kv, keys, about, aboutRevision, chain = {} }: TrimRound,
  changes: Partial<LogSettings>,
  { compare = [], success = [] }: Transaction = {},
  stepCount = success.length,
): Promise<TrimOutcome> {
  const transaction = {
    compare: [{ key: keys.settingsKey, modRevision: aboutRevision }, ...compare],
    success: [...success, { put: keys.settingsKey, value: JSON.stringify({ ...about, ...changes }) }],
  };
  const { succeeded, revision } = await sendUsingReserve(transaction, keys.settingsKey, (sent) => kv.txn(sent));
  if (!succeeded) return 'waiting';
  chain.aboutRevision = revision;
  chain.stepCount = (chain.stepCount ?? 0) + stepCount + 1;
  return 'trimmed';
}
