// Stores new tasks, on their own or in a caller's transaction. Starting an id that already exists creates no
// second task.

import { KvorumError } from '../../../base/errors.js';
import type { Entry, PutStampedStep, PutStep, TransactionScope } from '../../../client/index.js';
import { sharedWeakMap } from '../../../client/internal.js';
import { checkName, checkOptions } from '../../common/arguments.js';
import { retryUntilResponse } from '../../common/commit.js';
import { fingerprint, newId, waitForStableIds } from '../../common/ids.js';
import { kitLimits } from '../../common/limits.js';
import type { StoredTrace } from '../../common/trace-context.js';
import { traceCreation, type TraceSource } from '../../common/tracer.js';
import { longestKeepMs, readWorkers } from '../queue/queue-workers.js';
import type { TaskPlacement } from '../stored/layout.js';
import { buildGroupIndexWrites, buildMoveToDelayed, buildMoveToReady, groupIndexKey } from '../stored/moves.js';
import { encodeStoredRecord, parseTaskRecord } from '../stored/records.js';
import { parsePlacement, type QueueContext } from '../queue/settings.js';
import { checkNoFutureRevisionStamps } from '../queue/stamps.js';
import { expiredIndexKey } from '../queue/sweeper.js';
import { checkTime } from '../queue/times.js';
import type { StartOptions } from '../types.js';

export interface NewTask extends TaskPlacement {
  readonly id: string;
  readonly key: string | undefined;
  readonly dueMs: number | undefined;
  readonly input: Uint8Array;
  /** The fingerprint of the input. */
  readonly inputHash: string;
  readonly trace: StoredTrace | undefined;
}

/** For each transaction, the tasks that it starts. The calls read concurrently, but write in call order. */
const startsInScope = sharedWeakMap<TransactionScope, { readonly keys: Set<string>; lastStart: Promise<unknown> }>(
  'startsInScope',
);

/** The starter of each object that `task` has returned, for `ctx.children`. */
export const startersByTask = sharedWeakMap<object, TaskStarter>('startersByTask');

export class TaskStarter {
  readonly #queue: QueueContext;
  #revisionStampCheck: Promise<void> | undefined;

  constructor(queue: QueueContext) {
    this.#queue = queue;
  }

  get queue(): QueueContext {
    return this.#queue;
  }

  /** Validates the arguments of `start`. */
  prepare(value: unknown, options: StartOptions, tx?: TransactionScope, traceOf: TraceSource = traceCreation): NewTask {
    const { kv, layout, inputFormat } = this.#queue;
    const given = checkOptions(options, 'start', ['id', 'key', 'at', 'group', 'priority']);
    const id = given.id === undefined ? newId(kv, tx) : checkName(given.id, 'id');
    const dueMs = given.at === undefined ? undefined : checkTime(kv.clock, given.at, 'at');
    return {
      id,
      key: given.key === undefined ? undefined : checkName(given.key, 'key'),
      ...parsePlacement(given),
      dueMs,
      input: inputFormat.encode('start', layout.prefix + id, value),
      inputHash: fingerprint(value),
      trace: traceOf(layout.prefix, id),
    };
  }

  /** Returns whether it created the task. */
  async start(task: NewTask): Promise<boolean> {
    const { kv, layout } = this.#queue;
    await this.#prepareStart(task);
    const key = layout.recordPrefix + task.id;
    let replaced: { modRevision: number; indexKeys: readonly string[] } | undefined;
    for (;;) {
      const createdMs = Math.floor(kv.clock.wallMs());
      const steps = this.#buildStartSteps(task, createdMs);
      const transaction = {
        compare: [{ key, modRevision: replaced?.modRevision ?? 0 }],
        success: [...(replaced?.indexKeys ?? []).map((indexKey) => ({ delete: indexKey })), ...steps],
        failure: [{ get: key }],
      };
      const { response, wasRetried } = await retryUntilResponse(kv, () => kv.txn(transaction));
      if (response.succeeded) return true;
      const existing = response.results[0]?.entry;
      const indexKeys = existing && (await this.#expiredIndexKeys(task, existing));
      if (existing !== undefined && indexKeys === undefined) {
        // After a lost response, the record may be the one that this call wrote.
        return wasRetried && parseTaskRecord(existing).header.createdMs === createdMs;
      }
      replaced = existing && indexKeys && { modRevision: existing.modRevision, indexKeys };
    }
  }

  startInScope(tx: TransactionScope, task: NewTask): Promise<boolean> {
    const key = this.#queue.layout.recordPrefix + task.id;
    const starts = startsInScope.get(tx) ?? { keys: new Set(), lastStart: Promise.resolve() };
    startsInScope.set(tx, starts);
    // A second start of the same id must read after the first has written.
    const isRepeat = starts.keys.has(key);
    starts.keys.add(key);
    const ready = Promise.all([
      isRepeat ? undefined : tx.get(key),
      starts.lastStart,
      this.#prepareStart(task),
      waitForStableIds(tx),
    ]);
    const started = ready.then(async ([early]) => {
      const existing = isRepeat ? await tx.get(key) : early;
      const indexKeys = existing && (await this.#expiredIndexKeys(task, existing));
      if (existing !== undefined && indexKeys === undefined) return false;
      for (const indexKey of indexKeys ?? []) tx.delete(indexKey);
      this.writeInScope(tx, task);
      return true;
    });
    starts.lastStart = started.catch(() => undefined);
    return started;
  }

  /** Returns the steps that start tasks whose ids the caller knows to be free. */
  async planStarts(tasks: readonly NewTask[]): Promise<(PutStep | PutStampedStep)[]> {
    await this.#checkRevisionStamps();
    const createdMs = Math.floor(this.#queue.kv.clock.wallMs());
    return tasks.flatMap((task) => this.#buildStartSteps(task, createdMs));
  }

  /** Writes a task whose id the caller knows to be free. */
  writeInScope(tx: TransactionScope, task: NewTask): void {
    for (const step of this.#buildStartSteps(task, Math.floor(this.#queue.kv.clock.wallMs()))) {
      if ('put' in step) tx.put(step.put, step.value);
      else tx.putStamped(step.putStamped, step.value);
    }
  }

  /**
   * If the record has expired, returns the keys in the indexes that the new task must delete. Throws CONFLICT if the
   * record is live and has other input.
   */
  async #expiredIndexKeys(task: NewTask, existing: Entry): Promise<string[] | undefined> {
    const { id, inputHash } = task;
    const { kv, layout, clusterClock } = this.#queue;
    const { header } = parseTaskRecord(existing);
    if (header.endedMs !== undefined) await clusterClock.sync();
    const expiredKeyAfter = (keepMs: number): string | undefined =>
      expiredIndexKey(layout, id, header, clusterClock.bounds().earlierMs - keepMs);
    if (expiredKeyAfter(Math.min(kitLimits.keepMsMin, this.#queue.keepMs)) !== undefined) {
      // The workers' `keepMs` applies. This process's own serves only if no worker has left one.
      const keepMs = longestKeepMs(await readWorkers(kv, layout)) ?? header.keepMs ?? this.#queue.keepMs;
      const expiredKey = expiredKeyAfter(keepMs);
      const groupKey = groupIndexKey(layout, id, header);
      const leavesGroup = groupKey !== undefined && groupKey !== groupIndexKey(layout, id, task);
      if (expiredKey !== undefined) return leavesGroup ? [expiredKey, groupKey] : [expiredKey];
    }
    if (header.hash === inputHash) return undefined;
    const message = `task ${layout.prefix}${id} was started with other input; use a new id for new work`;
    throw new KvorumError('CONFLICT', message, { details: { id } });
  }

  #buildStartSteps(
    { id, key, group, priority, dueMs, input, inputHash, trace }: NewTask,
    createdMs: number,
  ): (PutStep | PutStampedStep)[] {
    const { layout, clusterClock } = this.#queue;
    const header = { hash: inputHash, key, group, priority, createdMs, trace };
    const queueEntry = { id, key, group, priority };
    const indexWrites = buildGroupIndexWrites(layout, id, header);
    if (dueMs !== undefined && dueMs > clusterClock.wallMs()) {
      return [...buildMoveToDelayed(layout, queueEntry, { header, payload: input }, dueMs), ...indexWrites];
    }
    return [
      { put: layout.recordPrefix + id, value: encodeStoredRecord(header, input) },
      buildMoveToReady(layout, queueEntry, createdMs),
      ...indexWrites,
    ];
  }

  #prepareStart({ dueMs }: NewTask): Promise<unknown> {
    const checked = this.#checkRevisionStamps();
    return dueMs === undefined ? checked : Promise.all([checked, this.#queue.clusterClock.sync()]);
  }

  #checkRevisionStamps(): Promise<void> {
    return (this.#revisionStampCheck ??= checkNoFutureRevisionStamps(this.#queue).catch((error: unknown) => {
      this.#revisionStampCheck = undefined;
      throw error;
    }));
  }
}
