// Decides how much of the reserve above the store quota a follower's batch may use. Retention waits for the followers,
// so they must advance on a full store, but their handlers' writes must leave space for locks and for slower followers.

import type { Transaction } from '../../client/index.js';
import { isRefusedForSpace, withReserveAccess } from '../common/reserve.js';
import { extractStamp } from '../common/stamps.js';
import { parseLogSettings, trimmedPosition } from './layout.js';
import type { LogStore } from './store.js';

export interface BatchDescription {
  readonly store: LogStore;
  readonly cursorKey: string;
  /** The position of its first event. */
  readonly position: string;
  readonly hasHandlerWrites: boolean;
}

/** Sends the cursor update `move` with the batch's writes, and retries with more of the reserve while it is refused. */
export async function commitBatch<Response>(
  { store, cursorKey, position, hasHandlerWrites }: BatchDescription,
  move: Transaction,
  commit: (move: Transaction) => Promise<Response>,
): Promise<Response> {
  try {
    return await commit(move);
  } catch (error) {
    if (!isRefusedForSpace(error)) throw error;
    if (!hasHandlerWrites || (await isRetentionWaitingAt(store, position)))
      return commit(withReserveAccess(move, cursorKey));
    const event = store.needsTrimming ? await store.kv.get(store.keys.eventsPrefix + position) : undefined;
    if (event === undefined) throw error;
    // The compare of a key that it does not write gives the batch the same share as the step of a saga.
    return commit({ ...move, compare: [...(move.compare ?? []), { key: event.key, modRevision: event.modRevision }] });
  }
}

/** Whether retention has passed all events before `position`. That holds for one batch of a follower after each trim. */
export async function isRetentionWaitingAt({ kv, keys, needsTrimming }: LogStore, position: string): Promise<boolean> {
  const settings = needsTrimming ? await kv.get(keys.settingsKey) : undefined;
  if (settings === undefined) return false;
  const range = keys.eventRangeAfter(trimmedPosition(parseLogSettings(settings)));
  const [oldest] = await kv.range({ ...range, limit: 1, keysOnly: true }).all();
  return oldest !== undefined && extractStamp(oldest.keyText) === position;
}
