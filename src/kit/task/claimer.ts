// Chooses and claims as many ready tasks as a worker has capacity (free slots) to run. The queue of ready
// tasks is split into partitions (lanes), which the workers divide among themselves to avoid races. That is
// only a preference: the claim's transaction decides which worker gets a task.

import { KvorumError } from '../../base/errors.js';
import type { Step, StepResult, TransactionOutcome } from '../../client/index.js';
import type { Claimed } from './claim.js';
import { leaseLostError } from './errors.js';
import { allLanes, Lanes, needsKey, type Queued } from './lanes.js';
import { batchMax } from './moves.js';
import { encodeTicket, noPayload, parseRecord, type Ticket } from './records.js';
import type { Queue } from './settings.js';
import type { Slots } from './slots.js';

/**
 * How long a worker's own lanes must be empty before it takes tasks from other lanes. The owners of those
 * lanes usually claim the tasks sooner.
 */
const stealDelayMs = 50;
/** How often a busy worker considers all lanes, so that those of a stalled worker do not starve. */
const surveyIntervalMs = 1_000;
/** The most claim transactions that a worker sends at once. */
const transactionsMax = 8;

export interface ClaimerHost {
  readonly queue: Queue;
  readonly workerId: string;
  readonly slots: Slots;
  readonly report: (error: unknown) => void;
  readonly onClaimed: (claimed: Claimed, isAlone: boolean) => void;
  /**
   * Ends the worker's session (its lease). That requeues any task that the worker has claimed without knowing
   * it.
   */
  readonly fail: (error: unknown) => void;
}

export class Claimer {
  readonly lanes: Lanes;
  readonly #host: ClaimerHost;
  #ownLanes = allLanes;
  /** The most tasks in one transaction. It is lowered while their inputs are large. */
  #countMax = batchMax;
  #idleSinceMs: number | undefined;
  #surveyAtMs = 0;
  /** The cancellation requests that arrive during a claim, which the claim itself may not have seen. */
  #cancelled: Map<string, number> | undefined;

  constructor(host: ClaimerHost) {
    this.#host = host;
    this.lanes = new Lanes(host.queue, host.report);
  }

  /** Sets this worker's position among the live workers. */
  setRank(rank: number, workers: number): void {
    const sharers = Math.min(workers, allLanes.length);
    this.#ownLanes = allLanes.filter((lane) => lane % sharers === rank % sharers);
  }

  noteCancel(id: string, revision: number): void {
    this.#cancelled?.set(id, revision);
  }

  /** Claims one batch. Returns how long to wait before the next call, or `undefined` to wait for an event. */
  async claimNext(): Promise<number | undefined> {
    const { slots, queue } = this.#host;
    if (slots.free <= 0) return undefined;
    const nowMs = queue.kv.clock.nowMs();
    let lanes = this.#ownLanes;
    if (this.lanes.mayHaveWork(lanes)) {
      this.#idleSinceMs = undefined;
      if (nowMs >= this.#surveyAtMs) [lanes, this.#surveyAtMs] = [allLanes, nowMs + surveyIntervalMs];
    } else if (this.lanes.mayHaveWork(allLanes)) {
      const waitMs = (this.#idleSinceMs ??= nowMs) + stealDelayMs - nowMs;
      if (waitMs > 0) return waitMs;
      lanes = allLanes;
    } else {
      this.#idleSinceMs = undefined;
      return undefined;
    }
    await this.lanes.refill(lanes);
    const batch = this.lanes.peek(lanes, Math.min(slots.free, transactionsMax * this.#countMax));
    const [first] = batch;
    if (first === undefined) return 0;
    const suspectAt = batch.findIndex(({ ticket }) => this.#mustRunAlone(ticket));
    if (suspectAt === 0 && slots.active.size > 0) {
      this.lanes.reread(first);
      return surveyIntervalMs;
    }
    await this.#claimAll(suspectAt < 0 ? batch : batch.slice(0, Math.max(1, suspectAt)), suspectAt === 0);
    return 0;
  }

  /**
   * A task that may have crashed earlier workers runs alone, so that it does not use up the attempts of other
   * tasks.
   */
  #mustRunAlone({ deaths = 0 }: Ticket): boolean {
    return deaths >= (this.#host.queue.attempts > 2 ? 2 : 1);
  }

  async #claimAll(entries: readonly Queued[], isAlone: boolean): Promise<void> {
    const batches = splitClaims(entries, this.#countMax);
    this.#cancelled = new Map();
    const claims = await Promise.allSettled(batches.map((batch) => this.#claim(batch, isAlone)));
    this.#cancelled = undefined;
    const lost = claims.flatMap((claim) => (claim.status === 'fulfilled' ? claim.value : []));
    for (const entry of lost) this.lanes.reread(entry);
    if (lost.length > 0) this.#idleSinceMs = undefined;
    for (const claim of claims) if (claim.status === 'rejected') throw claim.reason;
  }

  /** Returns the entries that another worker has taken. */
  async #claim(batch: readonly Queued[], isAlone: boolean): Promise<Queued[]> {
    const { queue, workerId, fail } = this.#host;
    try {
      const { succeeded, results, revision } = await queue.kv.txn({
        compare: [{ key: queue.layout.workers + workerId, exists: true }],
        success: batch.map((entry) => this.#stepOf(entry)),
      });
      if (!succeeded) {
        fail(leaseLostError());
        return [];
      }
      this.#countMax = Math.min(batchMax, this.#countMax + 1);
      return batch.filter((entry, at) => {
        this.lanes.remove(entry);
        const outcome = results[at]?.transaction;
        if (outcome?.succeeded !== true) return !wasParked(outcome);
        const claimed = this.#claimedOf(entry.ticket, outcome.results, revision);
        const isCancelled = claimed.isCancelled || (this.#cancelled?.get(entry.ticket.id) ?? 0) > revision;
        this.#host.onClaimed({ ...claimed, isCancelled }, isAlone);
        return false;
      });
    } catch (error) {
      if (!KvorumError.is(error) || error.outcome !== 'none') {
        fail(error);
        return [];
      }
      // The inputs of the batch exceed what one transaction may read.
      if (error.code !== 'TOO_LARGE' || batch.length === 1) throw error;
      this.#countMax = Math.min(this.#countMax, batch.length >> 1);
      return [];
    }
  }

  /**
   * Builds the step that claims a task if it is still in its lane. If another task holds its ordering key,
   * the step parks the task instead: it moves it to the wait queue of that key.
   */
  #stepOf({ key, ticket }: Queued): Step {
    const { queue, workerId } = this.#host;
    const { layout } = queue;
    const isQueued = { key, exists: true };
    const claim = [
      { get: layout.records + ticket.id },
      // Cancelling a ready task normally ends it at once. A cancellation request can be pending only if the
      // task has run before or holds its ordering key, so only then is it read.
      ...(ticket.isResumed === true || ticket.holdsKey === true ? [{ get: layout.cancels + ticket.id }] : []),
      { delete: key },
      {
        put: layout.running + ticket.id,
        value: encodeTicket({ ...claimedTicket(ticket), worker: workerId }),
      },
    ];
    if (!needsKey(ticket)) return { transaction: { compare: [isQueued], success: claim } };
    const counter = layout.keys + ticket.key;
    const park = [
      { delete: key },
      { putStamped: layout.waitersOf(ticket.key), value: encodeTicket(ticket) },
      { increment: counter },
    ];
    return {
      transaction: {
        compare: [isQueued, { key: counter, exists: false }],
        success: [...claim, { put: counter, value: '1' }],
        failure: [{ transaction: { compare: [isQueued], success: park } }],
      },
    };
  }

  #claimedOf(ticket: Ticket, [record, cancel]: readonly StepResult[], revision: number): Claimed {
    const claimed = { ticket: claimedTicket(ticket), revision, isCancelled: cancel?.entry !== undefined };
    const keyText = this.#host.queue.layout.records + ticket.id;
    try {
      return { ...claimed, record: parseRecord(record?.entry ?? { keyText, value: noPayload }) };
    } catch (corruption) {
      const header = { hash: '', key: ticket.key, createdMs: 0 };
      return { ...claimed, record: { header, payload: noPayload }, corruption };
    }
  }
}

/** Splits entries into batches that fit the limit of nested transactions. */
function splitClaims(entries: readonly Queued[], countMax: number): Queued[][] {
  const batches: Queued[][] = [];
  let nested = 0;
  for (const entry of entries) {
    // An entry that needs its key uses a second nested transaction.
    const needed = needsKey(entry.ticket) ? 2 : 1;
    const last = batches.at(-1);
    const fits = last !== undefined && last.length < countMax && nested + needed <= batchMax;
    if (fits) last.push(entry);
    else batches.push([entry]);
    nested = fits ? nested + needed : needed;
  }
  return batches;
}

/** The attempt is counted at the claim, so that a task that kills its process runs out of attempts too. */
function claimedTicket(ticket: Ticket): Claimed['ticket'] {
  return {
    ...ticket,
    attempt: (ticket.attempt ?? 0) + 1,
    holdsKey: ticket.key === undefined ? undefined : true,
  };
}

function wasParked(outcome: TransactionOutcome | undefined): boolean {
  return outcome?.results[0]?.transaction?.succeeded === true;
}
