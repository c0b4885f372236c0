// Implements `update` as a compare-and-swap loop. It must never repeat a write that may have taken effect,
// and never skip a write based on an entry that was read before the call.
//
// The hard case is one hot key updated by many clients. A write sent while another is being committed is
// certain to conflict, so uncoordinated clients would waste most writes. Each client therefore queues its
// updates per key, and clients alternate without communicating. The winner runs a burst of queued updates on
// its own last write, without reading, and then yields for longer than a write takes. A client that loses
// twice polls with reads, which need no disk, until the key has been stable for about the duration of a
// write.

import { copyBytes, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { KeyRecord, LeaseId, PutOperation } from '../../kv/commands.js';
import type { GetResponse, WriteResponse } from '../../wire/clients/responses.js';
import { sleepRandom } from '../runtime/clock.js';
import * as check from '../arguments.js';
import { withConflictCount, withUpdateContext } from '../calls/call-errors.js';
import type { ClientEngine } from '../engine/engine.js';
import { refusalError } from '../engine/failures.js';
import { idleUpdateQueuesMax, queuedUpdateCallsMax } from '../engine/limits.js';
import { Entry } from '../entry.js';
import { KeyWaiters, waitForTurn } from '../calls/key-waiters.js';
import type { UpdateFunction } from '../api.js';

export interface UpdateCall {
  readonly key: ByteString;
  readonly fn: UpdateFunction;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** Reads the latest entry. */
  get(timeoutMs: number): Promise<GetResponse | KvorumError>;
  /** Writes the key, which is on the lease `leaseId`, and keeps that lease or sets a new TTL. */
  put(operation: PutOperation, leaseId: LeaseId, timeoutMs: number): Promise<UpdateWrite>;
}

export interface UpdateWrite {
  readonly response: WriteResponse;
  /** The key's lease if the write has succeeded. */
  readonly leaseId: LeaseId;
}

/** This client's queue of updates for one key. */
interface UpdateQueue {
  readonly waiters: KeyWaiters;
  /** The number of writes in the current burst. */
  consecutiveWriteCount: number;
  /** The total duration of those writes. */
  consecutiveWritesMs: number;
  /** The preceding update's write, within a burst. */
  lastWrite: CompletedWrite | undefined;
}

interface CompletedWrite {
  readonly record: KeyRecord;
  /** When the write was sent. The record was current at some time after this. */
  readonly sentAtMs: number;
  /** The number of conflicts before the write succeeded. */
  readonly conflictCount: number;
}

interface CasResult {
  /** The key's state after the update. */
  readonly record: KeyRecord | undefined;
  /** `undefined` if the update wrote nothing. */
  readonly completedWrite: CompletedWrite | undefined;
}

const consecutiveWritesMax = 16;
/** After this many polls the update writes anyway: a key that changes constantly may never become stable. */
const stabilityPollsMax = 32;
/** The cap on the estimated duration of a write. */
const writeDurationEstimateMsMax = 1_000;

/** Runs the updates of one client. */
export class UpdateRunner {
  readonly #engine: ClientEngine;
  /** The queues of keys that have an update running, or that are yielding to other clients after a burst. */
  readonly #activeQueues = new Map<ByteString, UpdateQueue>();
  /** The other queues, least recently used first. At most `idleUpdateQueuesMax`. */
  readonly #idleQueues = new Map<ByteString, UpdateQueue>();
  #waiterCount = 0;

  constructor(engine: ClientEngine) {
    this.#engine = engine;
  }

  async run(update: UpdateCall): Promise<Entry | undefined> {
    const { key } = update;
    const calledMs = this.#engine.nowMs();
    const active = this.#activeQueues.get(key);
    const error = active === undefined ? undefined : await this.#wait(active, update);
    if (error !== undefined) throw withUpdateContext(error, key);
    const queue = active ?? this.#acquireQueue(key);
    const before = queue.lastWrite;
    queue.lastWrite = undefined;
    let yieldMs = 0;
    try {
      const { record, completedWrite } = await this.#casLoop(update, calledMs, before);
      if (completedWrite !== undefined) {
        // A win after a conflict means that another client's burst has ended and a new one starts here.
        if (completedWrite.conflictCount > 0) resetConsecutiveWrites(queue);
        queue.consecutiveWriteCount++;
        queue.consecutiveWritesMs += this.#cappedElapsedMs(completedWrite.sentAtMs);
        if (queue.consecutiveWriteCount < consecutiveWritesMax) {
          queue.lastWrite = completedWrite;
        } else {
          yieldMs = queue.consecutiveWritesMs / queue.consecutiveWriteCount;
          resetConsecutiveWrites(queue);
        }
      }
      return copyToEntry(record);
    } finally {
      if (yieldMs === 0) this.#releaseQueue(key, queue);
      else this.#engine.sleepRandom(4 * yieldMs, 6 * yieldMs, () => this.#releaseQueue(key, queue));
    }
  }

  /** Runs compare-and-swap attempts until one succeeds. `before` is the preceding update's write. */
  async #casLoop(update: UpdateCall, calledMs: number, before: CompletedWrite | undefined): Promise<CasResult> {
    const { key, fn, timeoutMs } = update;
    const deadlineMs = calledMs + timeoutMs;
    // A write that this client sent after the call started is as fresh as a read.
    const isNew = before !== undefined && before.sentAtMs >= calledMs;
    let record = isNew ? before.record : await this.#read(update, deadlineMs);
    for (let conflictCount = 0; ; conflictCount++) {
      const sentAtMs = this.#engine.nowMs();
      if (conflictCount > 0 && sentAtMs >= deadlineMs) {
        const message = `other clients changed the key ${conflictCount} times within ${timeoutMs} ms, so this update changed nothing; increase timeoutMs or spread the writes over several keys`;
        throw withUpdateContext(new KvorumError('TIMEOUT', message, { details: { conflicts: conflictCount } }), key);
      }
      const value = check.checkUpdateResult(fn(copyToEntry(record)));
      if (value === undefined) return { record, completedWrite: undefined };
      const condition = { kind: 'modRevision', revision: record?.modRevision ?? 0 } as const;
      const put = { kind: 'put', key, value, condition } as const;
      const { response, leaseId } = await update
        .put(put, record?.leaseId ?? 0, this.#remainingMs(deadlineMs))
        .catch((error: unknown) => {
          throw KvorumError.is(error) ? withUpdateContext(withConflictCount(error, conflictCount), key) : error;
        });
      if (response.code === 'OK') {
        record = recordAfterPut(key, value, response.revision, leaseId, record);
        return { record, completedWrite: { record, sentAtMs, conflictCount } };
      }
      record = response.current;
      if (conflictCount === 0) continue;
      const writeMs = this.#cappedElapsedMs(sentAtMs);
      record = await this.#pollUntilStable(update, deadlineMs, record, writeMs).catch((error: unknown) => {
        throw KvorumError.is(error) ? withConflictCount(error, conflictCount + 1) : error;
      });
    }
  }

  /**
   * Polls until the key has been unchanged for longer than a write takes, at most `stabilityPollsMax` times, and
   * returns it.
   */
  async #pollUntilStable(
    update: UpdateCall,
    deadlineMs: number,
    seen: KeyRecord | undefined,
    writeMs: number,
  ): Promise<KeyRecord | undefined> {
    let record = seen;
    let paceMs = writeMs;
    for (let polls = 0; polls < stabilityPollsMax; polls++) {
      const polledMs = this.#engine.nowMs();
      await sleepRandom(this.#engine, paceMs, 2 * paceMs);
      if (this.#engine.nowMs() >= deadlineMs) break;
      const found = await this.#read(update, deadlineMs);
      if (found?.modRevision === record?.modRevision) break;
      // The winning client's writes may be faster than this client's failed write was.
      const writes = (found?.version ?? 0) - (record?.version ?? 0);
      if (writes > 0) paceMs = Math.min(paceMs, this.#cappedElapsedMs(polledMs) / writes);
      record = found;
    }
    return record;
  }

  async #read(update: UpdateCall, deadlineMs: number): Promise<KeyRecord | undefined> {
    const found = await update.get(this.#remainingMs(deadlineMs));
    if (found instanceof KvorumError) throw withUpdateContext(found, update.key);
    return found.record;
  }

  #remainingMs(deadlineMs: number): number {
    return Math.max(1, deadlineMs - this.#engine.nowMs());
  }

  #cappedElapsedMs(beforeMs: number): number {
    return Math.min(this.#engine.nowMs() - beforeMs, writeDurationEstimateMsMax);
  }

  #acquireQueue(key: ByteString): UpdateQueue {
    const queue = this.#idleQueues.get(key) ?? {
      waiters: new KeyWaiters(),
      consecutiveWriteCount: 0,
      consecutiveWritesMs: 0,
      lastWrite: undefined,
    };
    this.#idleQueues.delete(key);
    this.#activeQueues.set(key, queue);
    return queue;
  }

  /** Starts the next waiting update, or marks the queue idle. */
  #releaseQueue(key: ByteString, queue: UpdateQueue): void {
    if (queue.waiters.startNext()) return;
    this.#activeQueues.delete(key);
    queue.lastWrite = undefined;
    this.#idleQueues.set(key, queue);
    const [oldest] = this.#idleQueues.size > idleUpdateQueuesMax ? this.#idleQueues.keys() : [];
    if (oldest !== undefined) this.#idleQueues.delete(oldest);
  }

  /** Resolves with `undefined` when the update may run, or with the error that ended its wait. */
  async #wait({ waiters }: UpdateQueue, { timeoutMs, signal }: UpdateCall): Promise<KvorumError | undefined> {
    if (this.#waiterCount >= queuedUpdateCallsMax) {
      const message = `${queuedUpdateCallsMax} updates of this client are already queued, which is the limit; wait for some to finish`;
      return refusalError(message, { details: { updatesWaitingMax: queuedUpdateCallsMax } });
    }
    const deadlineMs = this.#engine.nowMs() + timeoutMs;
    const activity = "waiting for this client's earlier updates of the key";
    this.#waiterCount++;
    try {
      return await waitForTurn(this.#engine, waiters, undefined, { timeoutMs, deadlineMs, signal, activity });
    } finally {
      this.#waiterCount--;
    }
  }
}

function resetConsecutiveWrites(queue: UpdateQueue): void {
  queue.consecutiveWriteCount = 0;
  queue.consecutiveWritesMs = 0;
}

/** Copies the value, so that a caller that modifies it does not affect the next update. */
function copyToEntry(record: KeyRecord | undefined): Entry | undefined {
  return record === undefined ? undefined : new Entry({ ...record, value: copyBytes(record.value) });
}

/** The record that results from a successful put over `before` at `revision`. */
function recordAfterPut(
  key: ByteString,
  value: Uint8Array,
  revision: number,
  leaseId: LeaseId,
  before: KeyRecord | undefined,
): KeyRecord {
  const { createRevision = revision, version = 0 } = before ?? {};
  return { key, value, createRevision, modRevision: revision, version: version + 1, leaseId };
}
