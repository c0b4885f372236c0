// Applies the plan of a revert in conditional transactions. A transaction succeeds only if none of its keys has changed
// since its state was read. Otherwise the states are read again, so a write of another client is never overwritten.

import { nextKey } from '../client/key-order.js';
import { KvorumError } from '../client/index.js';
import { kvLimits, type Compare, type Revision, type TransactionStep } from '../kv/commands.js';
import type { Decision, PlannedKey } from './decision.js';
import { concurrentKeysMax, type RevertStore } from './store.js';

/** A missing key takes one of a transaction's 256 ranges. */
const batchKeysMax = 250;
/** A larger value gets a batch of its own. */
const batchBytesMax = 500_000;
/** How often one batch may fail for a reason that can pass, such as an election. */
const failuresMax = 10;

export interface ApplyOptions {
  /** The last revision of the period. */
  readonly to: Revision;
  /** The revision at which the plan has read the keys' states. */
  readonly planRevision: Revision;
  /** Called once for each key. `mayHideDelete`: it was restored although a later delete would no longer be visible. */
  readonly onDecided: (decision: Decision, mayHideDelete: boolean) => Promise<void> | void;
}

interface Batch {
  readonly keys: readonly PlannedKey[];
  /** The revision at which the keys' states were read. */
  readonly revision: Revision;
  /** Whether some of the history after the plan's revision had been compacted by then. */
  readonly hasHistoryGap: boolean;
}

export async function applyPlan(
  store: RevertStore,
  plan: AsyncIterable<PlannedKey> | Iterable<PlannedKey>,
  options: ApplyOptions,
): Promise<void> {
  let [keys, bytes]: [PlannedKey[], number] = [[], 0];
  for await (const planned of plan) {
    // A key stands twice in its compare, and once in its step.
    const keyBytes = 3 * planned.key.length + (planned.old?.value.length ?? 0);
    if (keys.length === batchKeysMax || (keys.length > 0 && bytes + keyBytes > batchBytesMax)) {
      await applyBatch(store, keys, options);
      [keys, bytes] = [[], 0];
    }
    keys.push(planned);
    bytes += keyBytes;
  }
  if (keys.length > 0) await applyBatch(store, keys, options);
}

async function applyBatch(store: RevertStore, keys: readonly PlannedKey[], options: ApplyOptions): Promise<void> {
  let batch: Batch = { keys, revision: options.planRevision, hasHistoryGap: false };
  let decisions: Decision[] | undefined;
  for (let attempt = 0, failures = 0; decisions === undefined; attempt++) {
    try {
      if (attempt > 0) batch = await readAgain(store, batch.keys, options);
      const decided = await store.decideAll(batch.keys, options.to);
      // A lease that seems to be an ordinary one may be a TTL that has run out since the plan.
      if (attempt === 0 && decided.some(({ outcome }) => outcome === 'leased')) continue;
      if (await commit(store, decided, batch.revision)) decisions = decided;
    } catch (error) {
      failures++;
      if (!mayPass(error) || failures === failuresMax || store.signal?.aborted === true) throw error;
    }
  }
  for (const decision of decisions) {
    const isBlind = batch.hasHistoryGap && decision.planned.state.revision === 0;
    await options.onDecided(decision, isBlind && decision.outcome === 'restore');
  }
}

/** After an unknown outcome, the next read finds the keys in their target state or writes them again. */
function mayPass(error: unknown): boolean {
  return KvorumError.is(error) && (error.retryable || error.outcome === 'unknown' || error.code === 'COMPACTED');
}

async function readAgain(store: RevertStore, keys: readonly PlannedKey[], options: ApplyOptions): Promise<Batch> {
  const firstKey = keys[0]?.key ?? '';
  const revision = await store.currentRevision(firstKey);
  const readKey = async (planned: PlannedKey): Promise<PlannedKey> => {
    // The latest state is always readable. If it is newer than `revision`, the key is not written.
    const state = await store.readState(planned.key, planned.old, 0);
    // A compaction must not make the revert forget a later delete that it has already seen.
    const isForgotten = state.revision === 0 && planned.state.revision > options.to;
    return { ...planned, state: isForgotten ? { ...state, revision: planned.state.revision } : state };
  };
  const current: PlannedKey[] = [];
  for (let at = 0; at < keys.length; at += concurrentKeysMax)
    current.push(...(await Promise.all(keys.slice(at, at + concurrentKeysMax).map(readKey))));
  try {
    await store.checkNotCompacted(firstKey, options.planRevision);
    return { keys: current, revision, hasHistoryGap: false };
  } catch (error) {
    if (!KvorumError.is(error, 'COMPACTED')) throw error;
    return { keys: current, revision, hasHistoryGap: true };
  }
}

/** Returns false if one of the keys has changed after `since`. */
async function commit(store: RevertStore, decisions: readonly Decision[], since: Revision): Promise<boolean> {
  const compare: Compare[] = [];
  const success: TransactionStep[] = [];
  for (const { planned, write } of decisions) {
    if (write === undefined) continue;
    const { key, state } = planned;
    // A compare of the revision would not notice that a missing key was created and deleted again.
    if (state.exists) compare.push({ kind: 'modRevision', of: key, relation: '=', number: state.revision });
    else compare.push({ kind: 'unchanged', of: { start: key, end: nextKey(key) }, since });
    if (write === 'delete') success.push({ kind: 'delete', key });
    else success.push({ kind: 'put', key, value: write.value, ...expiryOf(write.ttlMs) });
  }
  if (success.length === 0) return true;
  const { path } = await store.calls.commit({ kind: 'transaction', compare, success, failure: [] });
  return path.charCodeAt(0) === 1;
}

/** The key gets a new lease, because the old one may belong to another user. */
function expiryOf(ttlMs: number | undefined): { readonly ttlMs?: number } {
  if (ttlMs === undefined) return {};
  return { ttlMs: Math.max(kvLimits.leaseTtlMsMin, Math.min(kvLimits.leaseTtlMsMax, ttlMs)) };
}
