// Chooses and claims as many ready tasks as a worker has free slots. The ready queue is split into partitions,
// which the workers divide among themselves to avoid races. That is only a preference: the claim's
// transaction decides which worker gets a task.

import { KvorumError } from '../../base/errors.js';
import type { Step, StepResult, TransactionOutcome } from '../../client/index.js';
import type { ClaimedTask } from './claim.js';
import { DeferredTasks } from './deferred.js';
import { leaseLostError } from './errors.js';
import { hasNeverRun, isUnclaimed } from './first-run.js';
import type { ClaimLimiter, ClaimPermit } from './claim-limiter.js';
import { allPartitionIndexes, ReadyQueuePartitions, needsOrderingKey, type ClaimableTask } from './ready-partitions.js';
import type { QueueWorkers } from './queue-workers.js';
import { tasksPerTransactionMax } from './moves.js';
import { encodeQueueEntry, noPayload, parseTaskRecord, type TaskQueueEntry } from './records.js';
import type { QueueContext } from './settings.js';
import type { ExecutionSlots } from './slots.js';

/**
 * How long a worker's own partitions must be empty before it takes tasks from the others. The owners of those
 * partitions usually claim the tasks sooner.
 */
const workStealingDelayMs = 50;
/** How often a busy worker considers all partitions, so that those of a stalled worker do not starve. */
const allPartitionsScanIntervalMs = 1_000;
/** The most claim transactions that a worker sends at once. */
const concurrentClaimsMax = 8;

export interface ClaimerHost {
  readonly queue: QueueContext;
  readonly limiter: ClaimLimiter;
  readonly workers: QueueWorkers;
  readonly slots: ExecutionSlots;
  readonly reportError: (error: unknown) => void;
  readonly onClaimed: (claimed: ClaimedTask, isAlone: boolean) => void;
  /** Ends the worker's session (its lease). */
  readonly fail: (error: unknown) => void;
}

export class Claimer {
  readonly readyPartitions: ReadyQueuePartitions;
  readonly deferredTasks: DeferredTasks;
  /** The ids of claims with an unknown outcome. The session ends, and gives back those that were applied. */
  readonly uncertainTaskIds = new Set<string>();
  /** Resolves once the claims that have been sent have their responses. */
  claimsInFlight: Promise<unknown> = Promise.resolve();
  readonly #host: ClaimerHost;
  #ownPartitionIndexes = allPartitionIndexes;
  /** The most tasks in one transaction. It is lowered while their inputs are large. */
  #tasksPerClaimMax = tasksPerTransactionMax;
  #idleSinceMs: number | undefined;
  #nextScanAtMs = 0;
  #haveWorkersChanged = false;
  /** The cancellation requests that arrive during a claim, which the claim itself may not have seen. */
  #cancelRevisionsById: Map<string, number> | undefined;

  constructor(host: ClaimerHost) {
    this.#host = host;
    this.readyPartitions = new ReadyQueuePartitions(host.queue, host.reportError, (queueEntry) =>
      host.workers.acceptsQueueEntry(queueEntry),
    );
    this.deferredTasks = new DeferredTasks(host.queue, host.workers);
  }

  onWorkersChanged(): void {
    const [rank, workers] = this.#host.workers.rank;
    this.#haveWorkersChanged = true;
    const workerCount = Math.min(workers, allPartitionIndexes.length);
    this.#ownPartitionIndexes = allPartitionIndexes.filter((index) => index % workerCount === rank % workerCount);
  }

  recordCancellation(id: string, revision: number): void {
    this.#cancelRevisionsById?.set(id, revision);
  }

  /** Claims one batch. Returns how long to wait before the next call, or `undefined` to wait for an event. */
  async claimNext(): Promise<number | undefined> {
    const { slots, queue, limiter } = this.#host;
    if (slots.freeSlotCount <= 0) return undefined;
    if (limiter.areLimitsStale) await limiter.refreshLimits();
    if (this.#haveWorkersChanged) this.readyPartitions.rewindToSkippedTasks();
    this.#haveWorkersChanged = false;
    if (limiter.isLimited) return this.#claimWithinLimits();
    if (!this.deferredTasks.isEmpty) await this.#claimDeferred();
    const waitMs = slots.freeSlotCount > 0 ? await this.#claimReady(queue.kv.clock.nowMs()) : undefined;
    return this.deferredTasks.isEmpty ? waitMs : 0;
  }

  async #claimWithinLimits(): Promise<number | undefined> {
    const { queue, limiter } = this.#host;
    if (this.deferredTasks.isEmpty && !this.readyPartitions.mayHaveWork(allPartitionIndexes))
      return (this.#idleSinceMs = undefined);
    const permit = await limiter.requestPermit();
    if (typeof permit !== 'object') return permit;
    if (this.deferredTasks.isEmpty) return this.#claimReady(queue.kv.clock.nowMs(), permit);
    await this.#claimDeferred(permit);
    return 0;
  }

  async #claimDeferred(permit?: ClaimPermit): Promise<void> {
    const deferred = await this.deferredTasks.take(
      Math.min(this.#host.slots.freeSlotCount, permit?.taskCount ?? Infinity),
    );
    await this.#claimAll(
      deferred.filter(({ queueEntry }) => !this.#mustRunAlone(queueEntry)),
      false,
      permit,
    );
  }

  async #claimReady(nowMs: number, permit?: ClaimPermit): Promise<number | undefined> {
    const { slots } = this.#host;
    let partitionIndexes = this.#ownPartitionIndexes;
    if (this.readyPartitions.mayHaveWork(partitionIndexes)) {
      this.#idleSinceMs = undefined;
      if (nowMs >= this.#nextScanAtMs)
        [partitionIndexes, this.#nextScanAtMs] = [allPartitionIndexes, nowMs + allPartitionsScanIntervalMs];
    } else if (this.readyPartitions.mayHaveWork(allPartitionIndexes)) {
      const waitMs = (this.#idleSinceMs ??= nowMs) + workStealingDelayMs - nowMs;
      if (waitMs > 0) return waitMs;
      partitionIndexes = allPartitionIndexes;
    } else {
      this.#idleSinceMs = undefined;
      return undefined;
    }
    await this.readyPartitions.refill(partitionIndexes);
    const countMax = Math.min(
      slots.freeSlotCount,
      concurrentClaimsMax * this.#tasksPerClaimMax,
      permit?.taskCount ?? Infinity,
    );
    const batch = this.readyPartitions.peek(partitionIndexes, countMax);
    const [first] = batch;
    if (first === undefined) return 0;
    // The owners of other partitions may be unable to run these tasks, so keep serving those partitions too.
    const isSelective = ({ queueEntry }: ClaimableTask): boolean =>
      queueEntry.declinedBy !== undefined || (queueEntry.code ?? 1) > this.#host.workers.lowestCodeVersion;
    if (partitionIndexes === allPartitionIndexes && batch.some(isSelective)) this.#nextScanAtMs = 0;
    const suspectAt = batch.findIndex(({ queueEntry }) => this.#mustRunAlone(queueEntry));
    if (suspectAt === 0 && slots.activeExecutions.size > 0) {
      this.readyPartitions.rereadPartition(first);
      return allPartitionsScanIntervalMs;
    }
    await this.#claimAll(suspectAt < 0 ? batch : batch.slice(0, Math.max(1, suspectAt)), suspectAt === 0, permit);
    return 0;
  }

  /**
   * A task that may have crashed earlier workers runs alone, so that it does not use up the attempts of other
   * tasks.
   */
  #mustRunAlone({ deaths = 0 }: TaskQueueEntry): boolean {
    return deaths >= (this.#host.queue.attempts > 2 ? 2 : 1);
  }

  async #claimAll(entries: readonly ClaimableTask[], isAlone: boolean, permit: ClaimPermit | undefined): Promise<void> {
    const batches = splitClaims(entries, this.#tasksPerClaimMax).slice(0, permit === undefined ? undefined : 1);
    this.#cancelRevisionsById = new Map();
    const sent = Promise.allSettled(batches.map((batch) => this.#claim(batch, isAlone, permit)));
    this.claimsInFlight = sent;
    const claims = await sent;
    this.#cancelRevisionsById = undefined;
    const lost = claims.flatMap((claim) => (claim.status === 'fulfilled' ? claim.value : []));
    for (const entry of lost) this.readyPartitions.rereadPartition(entry);
    if (lost.length > 0) this.#idleSinceMs = undefined;
    for (const claim of claims) if (claim.status === 'rejected') throw claim.reason;
  }

  /** Returns the entries that another worker has taken. */
  async #claim(
    batch: readonly ClaimableTask[],
    isAlone: boolean,
    permit: ClaimPermit | undefined,
  ): Promise<ClaimableTask[]> {
    const { queue, limiter, workers, fail } = this.#host;
    const registration = queue.layout.workers + workers.ownId;
    const limits = limiter.buildClaimTransition(permit, batch.length);
    const queuedBehind = batch.map((entry) => this.readyPartitions.tasksQueuedBehind(entry));
    try {
      const { succeeded, results, revision } = await queue.kv.txn({
        compare: [{ key: registration, exists: true }, ...limits.compare],
        success: [...batch.map((entry, at) => this.#buildClaimStep(entry, queuedBehind[at] ?? [])), ...limits.success],
        failure: [{ get: registration }],
      });
      if (!succeeded) {
        if (results[0]?.entry === undefined) fail(leaseLostError());
        limiter.areLimitsStale = true;
        return [];
      }
      this.#tasksPerClaimMax = Math.min(tasksPerTransactionMax, this.#tasksPerClaimMax + 1);
      const lost = batch.filter((entry, at) => {
        const [outcome, behind = []] = [results[at]?.transaction, queuedBehind[at]];
        const hasMoved = outcome?.succeeded === true || wasQueuedBehindOrderingKey(outcome);
        // If one of the tasks behind it had left, the entry itself may still be in its partition.
        if (hasMoved || behind.length === 0) for (const gone of [entry, ...behind]) this.readyPartitions.remove(gone);
        if (outcome?.succeeded !== true) return !hasMoved;
        const claimed = this.#toClaimedTask(entry.queueEntry, outcome.results, revision);
        const isCancelled =
          claimed.isCancelled || (this.#cancelRevisionsById?.get(entry.queueEntry.id) ?? 0) > revision;
        const { countedAtMs } = limits;
        this.#host.onClaimed(
          { ...claimed, isCancelled, countedAtMs, isRunningLimited: limiter.isRunningLimited },
          isAlone,
        );
        return false;
      });
      const claimedCount = results.filter(({ transaction }) => transaction?.succeeded === true).length;
      if (permit !== undefined && claimedCount < batch.length)
        await limiter.refundUnusedStarts(permit, claimedCount, revision);
      return lost;
    } catch (error) {
      if (!KvorumError.is(error) || error.outcome !== 'none') {
        for (const { queueEntry } of batch) this.uncertainTaskIds.add(queueEntry.id);
        fail(error);
        return [];
      }
      // The inputs of the batch exceed what one transaction may read.
      if (error.code !== 'TOO_LARGE' || batch.length === 1) throw error;
      this.#tasksPerClaimMax = Math.min(this.#tasksPerClaimMax, batch.length >> 1);
      return [];
    }
  }

  /**
   * Builds the step that claims a task if it is still in its partition. If another task holds its ordering key,
   * the step parks the task instead: it moves it to the wait queue of that key. Either way it parks the
   * tasks in `queuedBehind`, so that a long run of one key leaves its partition in a few round trips.
   */
  #buildClaimStep({ key, queueEntry }: ClaimableTask, queuedBehind: readonly ClaimableTask[]): Step {
    const { queue, workers } = this.#host;
    const { layout } = queue;
    const isQueued = { key, exists: true };
    const claim = [
      { get: layout.recordPrefix + queueEntry.id },
      // Cancelling a ready task normally ends it at once. A cancellation request can be pending only if the
      // task has run before or holds its ordering key, so only then is it read.
      ...(queueEntry.isResumed === true || queueEntry.holdsKey === true
        ? [{ get: layout.cancelPrefix + queueEntry.id }]
        : []),
      { delete: key },
      {
        put: layout.running + queueEntry.id,
        value: encodeQueueEntry({ ...toClaimedQueueEntry(queueEntry, queue.codeVersion), worker: workers.ownId }),
      },
    ];
    if (!needsOrderingKey(queueEntry)) return { transaction: { compare: [isQueued], success: claim } };
    const counter = layout.orderingKeyPrefix + queueEntry.key;
    const waiters = layout.orderingKeyWaitersPrefix(queueEntry.key);
    const toWaiters = (entries: readonly ClaimableTask[]): Step[] =>
      entries.flatMap((entry) => [
        { delete: entry.key },
        { putStamped: waiters, value: encodeQueueEntry(entry.queueEntry) },
      ]);
    const count = queuedBehind.length + 1;
    const areQueued = [isQueued, ...queuedBehind.map((entry) => ({ key: entry.key, exists: true }))];
    const park = [...toWaiters([{ key, queueEntry }, ...queuedBehind]), { increment: counter, by: count }];
    return {
      transaction: {
        compare: [...areQueued, { key: counter, exists: false }],
        success: [...claim, ...toWaiters(queuedBehind), { put: counter, value: `${count}` }],
        failure: [{ transaction: { compare: areQueued, success: park } }],
      },
    };
  }

  #toClaimedTask(
    queueEntry: TaskQueueEntry,
    [stored, cancel]: readonly StepResult[],
    revision: number,
  ): Omit<ClaimedTask, 'countedAtMs' | 'isRunningLimited'> {
    const { codeVersion, layout } = this.#host.queue;
    const claimed = {
      queueEntry: toClaimedQueueEntry(queueEntry, codeVersion),
      revision,
      isCancelled: cancel?.entry !== undefined,
    };
    try {
      const record = parseTaskRecord(
        stored?.entry ?? { keyText: layout.recordPrefix + queueEntry.id, value: noPayload },
      );
      return { ...claimed, record, isFirstRun: hasNeverRun(queueEntry, record.header) };
    } catch (corruptionError) {
      const header = { hash: '', key: queueEntry.key, createdMs: 0 };
      return { ...claimed, record: { header, payload: noPayload }, isFirstRun: false, corruptionError };
    }
  }
}

/** Splits entries into batches that fit the limit of nested transactions. */
function splitClaims(entries: readonly ClaimableTask[], countMax: number): ClaimableTask[][] {
  const batches: ClaimableTask[][] = [];
  let nested = 0;
  for (const entry of entries) {
    // An entry that needs its key uses a second nested transaction.
    const needed = needsOrderingKey(entry.queueEntry) ? 2 : 1;
    const last = batches.at(-1);
    const fits = last !== undefined && last.length < countMax && nested + needed <= tasksPerTransactionMax;
    if (fits) last.push(entry);
    else batches.push([entry]);
    nested = fits ? nested + needed : needed;
  }
  return batches;
}

/** The attempt is counted at the claim, so that a task that kills its process runs out of attempts too. */
function toClaimedQueueEntry(queueEntry: TaskQueueEntry, ownCodeVersion: number): ClaimedTask['queueEntry'] {
  return {
    ...queueEntry,
    attempt: (queueEntry.attempt ?? 0) + 1,
    holdsKey: queueEntry.key === undefined ? undefined : true,
    code: isUnclaimed(queueEntry) ? ownCodeVersion : queueEntry.code,
  };
}

function wasQueuedBehindOrderingKey(outcome: TransactionOutcome | undefined): boolean {
  return outcome?.results[0]?.transaction?.succeeded === true;
}
