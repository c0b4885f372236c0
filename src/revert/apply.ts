// Applies the plan of a revert in conditional transactions. A transaction succeeds only if none of its keys has changed
// since its state was read. Otherwise the states are read again, so a write of another client is never overwritten.

import type { ByteString } from '../base/bytes.js';
import { nextKey } from '../client/keys/key-order.js';
import { KvorumError } from '../client/index.js';
import type { Compare, Revision, TransactionStep } from '../kv/commands.js';
import { growthBytesOf, type Decision, type PlannedKey, type RevertRules } from './decision.js';
import type { PlanStorage } from './plan-file.js';
import { concurrentKeysMax, type RevertStore } from './store.js';

/** A missing key takes one of a transaction's 256 ranges. */
const batchKeysMax = 250;
/** A larger value gets a batch of its own. */
const batchBytesMax = 500_000;
/** How often one batch may fail for a reason that can pass, such as an election. */
const failuresMax = 10;

export interface ApplyOptions extends RevertRules {
  /** The revision at which the plan has read the keys' states. */
  readonly planRevision: Revision;
  /** Called once for each key. `mayHideDelete`: it was restored although a later delete would no longer be visible. */
  readonly onDecided: (decision: Decision, mayHideDelete: boolean) => Promise<void> | void;
}

export interface RevertWrites {
  /** The revisions that the revert has written, in ascending order. */
  readonly revisions: Revision[];
  /** A response was lost, so the revert may have written other revisions too. */
  hasUnknownOutcome: boolean;
}

type Plan = Pick<PlanStorage<PlannedKey>, 'read'>;

interface Run {
  readonly store: RevertStore;
  readonly plan: Plan;
  readonly options: ApplyOptions;
  readonly writes: RevertWrites;
  /** Whether a full store puts off restores, instead of ending the revert. It is undecided until the store is full. */
  mayDefer: boolean | undefined;
}

interface Batch {
  readonly keys: readonly PlannedKey[];
  /** The revision at which the keys' states were read. */
  readonly revision: Revision;
  /** Whether some of the history after the plan's revision had been compacted by then. */
  readonly hasHistoryGap: boolean;
}

/** Writes the keys in key order. On a full store, the restores that did not fit follow once the rest has made room. */
export async function applyPlan(store: RevertStore, plan: Plan, options: ApplyOptions): Promise<RevertWrites> {
  const writes = { revisions: [], hasUnknownOutcome: false };
  const run: Run = { store, plan, options, writes, mayDefer: undefined };
  /** For each batch, one bit for each of its keys that was put off. */
  const deferredMasks: bigint[] = [];
  for await (const keys of readBatches(plan)) {
    const deferred = await applyBatch(run, keys);
    deferredMasks.push(keys.reduce((mask, { key }, at) => (deferred.has(key) ? mask | (1n << BigInt(at)) : mask), 0n));
  }
  if (run.mayDefer !== true) return writes;
  run.mayDefer = false;
  let batchCount = 0;
  for await (const keys of readBatches(plan)) {
    const mask = deferredMasks[batchCount++] ?? 0n;
    const deferred = keys.filter((_, at) => ((mask >> BigInt(at)) & 1n) === 1n);
    if (deferred.length > 0) await applyBatch(run, deferred);
  }
  return writes;
}

async function* readBatches(plan: Plan): AsyncGenerator<PlannedKey[], void> {
  let [keys, bytes]: [PlannedKey[], number] = [[], 0];
  for await (const planned of plan.read()) {
    // A key stands twice in its compare, and once in its step.
    const keyBytes = 3 * planned.key.length + (planned.old?.value.length ?? 0);
    if (keys.length === batchKeysMax || (keys.length > 0 && bytes + keyBytes > batchBytesMax)) {
      yield keys;
      [keys, bytes] = [[], 0];
    }
    keys.push(planned);
    bytes += keyBytes;
  }
  if (keys.length > 0) yield keys;
}

/** Returns the keys whose restores were put off. */
async function applyBatch(run: Run, keys: readonly PlannedKey[]): Promise<Set<ByteString>> {
  const { store, options } = run;
  let batch: Batch = { keys, revision: options.planRevision, hasHistoryGap: false };
  let decisions: readonly Decision[] | undefined;
  for (let attempt = 0, failures = 0; decisions === undefined; attempt++) {
    try {
      if (attempt > 0) batch = await readAgain(store, batch.keys, options);
      const decided = await store.decideAll(batch.keys, options);
      // A lease that seems to be an ordinary one may be a TTL that has run out since the plan.
      if (attempt === 0 && decided.some(({ outcome }) => outcome === 'leased')) continue;
      decisions = await commitWhatFits(run, decided, batch.revision);
    } catch (error) {
      failures++;
      if (!mayPass(error) || failures === failuresMax || store.signal?.aborted === true) throw error;
    }
  }
  const deferred = new Set(keys.map(({ key }) => key));
  for (const decision of decisions) {
    const isBlind = batch.hasHistoryGap && decision.planned.state.revision === 0;
    deferred.delete(decision.planned.key);
    await options.onDecided(decision, isBlind && decision.outcome === 'restore');
  }
  return deferred;
}

/** Returns the decisions that were carried out, or `undefined` if one of the keys has changed after `since`. */
async function commitWhatFits(
  run: Run,
  decisions: readonly Decision[],
  since: Revision,
): Promise<readonly Decision[] | undefined> {
  try {
    return await commitAll(run, decisions, since);
  } catch (error) {
    if (!KvorumError.is(error, 'NO_SPACE')) throw error;
    // If the restores can never fit, the deletes must wait too, or a moved record would be missing from both places.
    run.mayDefer ??= await doesRestFit(run, decisions);
    if (!run.mayDefer) throw error;
    const shrinking = decisions.filter((decision) => growthBytesOf(decision) <= 0);
    return commitAll(run, shrinking, since);
  }
}

/** A key that returns to its lease is written alone, so that a refusal of that lease keeps only this key. */
async function commitAll(run: Run, decisions: readonly Decision[], since: Revision): Promise<Decision[] | undefined> {
  const attaches = ({ write }: Decision): boolean => typeof write === 'object' && write.leaseId !== undefined;
  const others = decisions.filter((decision) => !attaches(decision));
  const carriedOut: Decision[] = [];
  for (const decision of decisions) {
    try {
      if (attaches(decision) && !(await commit(run, [decision], since))) return undefined;
      carriedOut.push(decision);
    } catch (error) {
      const hasEnded = KvorumError.is(error, 'LEASE_NOT_FOUND');
      if (!hasEnded && !KvorumError.is(error, 'DENIED')) throw error;
      carriedOut.push({ planned: decision.planned, outcome: hasEnded ? 'ttlEnded' : 'leased' });
    }
  }
  return (await commit(run, others, since)) ? carriedOut : undefined;
}

/** Whether the data will be within the store quota once `current` and the batches after it have been written. */
async function doesRestFit({ store, plan, options }: Run, current: readonly Decision[]): Promise<boolean> {
  const sumGrowth = (decisions: readonly Decision[]): number =>
    decisions.reduce((sum, decision) => sum + growthBytesOf(decision), 0);
  const lastKey = current.at(-1)?.planned.key ?? '';
  let growthBytes = sumGrowth(current);
  for await (const keys of readBatches(plan))
    if ((keys[0]?.key ?? '') > lastKey) growthBytes += sumGrowth(await store.decideAll(keys, options));
  return growthBytes <= ((await store.readQuotaRoomBytes()) ?? -Infinity);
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
    const state = await store.readState(planned, 0);
    // A compaction must not make the revert forget a later write that it has already seen.
    const isForgotten = state.revision === 0 && planned.state.revision > options.to;
    const putRevision = Math.max(state.putRevision, planned.state.putRevision);
    return { ...planned, state: { ...state, putRevision, revision: (isForgotten ? planned.state : state).revision } };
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
async function commit({ store, writes }: Run, decisions: readonly Decision[], since: Revision): Promise<boolean> {
  const compare: Compare[] = [];
  const success: TransactionStep[] = [];
  for (const { planned, write } of decisions) {
    if (write === undefined) continue;
    const { key, state } = planned;
    // A compare of the revision would not notice that a missing key was created and deleted again.
    if (state.exists) compare.push({ kind: 'modRevision', of: key, relation: '=', number: state.revision });
    else compare.push({ kind: 'unchanged', of: { start: key, end: nextKey(key) }, since });
    if (write === 'delete') success.push({ kind: 'delete', key });
    else success.push({ kind: 'put', key, ...write });
  }
  if (success.length === 0) return true;
  try {
    const { path, revision } = await store.calls.commit({ kind: 'transaction', compare, success, failure: [] });
    const isCommitted = path.charCodeAt(0) === 1;
    if (isCommitted) writes.revisions.push(revision);
    return isCommitted;
  } catch (error) {
    if (KvorumError.is(error) && error.outcome === 'unknown') writes.hasUnknownOutcome = true;
    throw error;
  }
}
