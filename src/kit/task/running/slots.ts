// Limits how many tasks a worker runs at once. A task holds a slot from its claim until it is finished or
// given back and its handler has returned. A handler that ignores its abort signal therefore cannot make the
// worker exceed `parallel`, unless an operator discards its task with force.
//
// A task that only waits for the response to its last commit frees its slot early. The next claim is then
// sent right after that commit, and the cluster applies them in that order.

import { LinkedList, type Linked } from '../../../base/linked-list.js';
import type { Claim } from '../attempt/claim.js';
import { TaskExecution, type ExecutionHost } from './execution.js';
import type { WorkerStatus } from '../types.js';

const overdueReportMs = 10_000;

interface ActiveExecution extends Linked<ActiveExecution> {
  readonly execution: TaskExecution;
  readonly done: Promise<void>;
}

export class ExecutionSlots {
  /** The tasks that this worker has claimed. Not a `Map`, for the reason in `base/ascending-map.ts`. */
  readonly activeExecutions = new LinkedList<ActiveExecution>();
  /** Called when a slot is freed or a task leaves. */
  onChange: () => void = () => undefined;
  /** Called when the handler of a claim has returned after it was counted as overdue. */
  onOverdueReturned: (claim: Claim) => void = () => undefined;
  readonly #host: ExecutionHost;
  readonly #capacity: number;
  /** Tasks that have left while their user code still runs. */
  readonly overdueExecutions = new Map<
    TaskExecution,
    { readonly sinceMs: number; readonly cancelReport: () => void }
  >();
  /** Tasks that were discarded with force. Their handlers take no slot. */
  readonly #fencedExecutions = new WeakSet<TaskExecution>();
  /** The number of active tasks that have freed their slot early. At most `parallel`. */
  #finishingCount = 0;
  #exclusiveExecution: TaskExecution | undefined;

  constructor(host: ExecutionHost, capacity: number) {
    this.#host = host;
    this.#capacity = capacity;
  }

  get capacity(): number {
    return this.#capacity;
  }

  get usedSlotCount(): number {
    return this.activeExecutions.size - this.#finishingCount + this.overdueExecutions.size;
  }

  get freeSlotCount(): number {
    return this.#exclusiveExecution === undefined ? this.#capacity - this.usedSlotCount : 0;
  }

  get overdue(): WorkerStatus['overdue'] {
    return [...this.overdueExecutions].map(([{ claim }, { sinceMs }]) => ({ id: claim.queueEntry.id, sinceMs }));
  }

  /**
   * Executes a claim, and resolves when the task has left. `onError` is called if the task could not be moved and is
   * still claimed.
   */
  start(
    claim: Claim,
    { isAlone, isStopped }: Readonly<Record<'isAlone' | 'isStopped', boolean>>,
    onError: (error: unknown) => void,
  ): Promise<void> {
    let calls = 0;
    let isFinishing = false;
    claim.hasRunningHandler = () => calls > 0;
    const execution: TaskExecution = new TaskExecution(this.#host, claim, {
      begin: () => calls++,
      end: () => {
        if (--calls === 0 && this.#freeOverdueSlot(execution)) this.onOverdueReturned(claim);
      },
      markFinishing: () => {
        if (isFinishing || this.#finishingCount >= this.#capacity) return;
        isFinishing = true;
        this.#finishingCount++;
        this.onChange();
      },
    });
    if (isAlone) this.#exclusiveExecution = execution;
    if (isStopped) execution.stop();
    const left = (): void => {
      this.activeExecutions.remove(active);
      if (isFinishing) this.#finishingCount--;
      if (this.#exclusiveExecution === execution) this.#exclusiveExecution = undefined;
      if (calls > 0 && !this.#fencedExecutions.has(execution)) this.#markOverdue(execution);
      else if (claim.wasCountedAsOverdue) this.onOverdueReturned(claim);
      this.onChange();
    };
    const done = execution.execute().catch(onError).then(left);
    const active: ActiveExecution = { execution, done, previous: undefined, next: undefined };
    this.activeExecutions.push(active);
    return done;
  }

  /** Aborts the handler of a task that was discarded with force, and frees its slot without waiting for it. */
  fence(execution: TaskExecution): void {
    this.#fencedExecutions.add(execution);
    execution.claim.isLost = true;
    execution.stop('the task was discarded');
    // The key that counts the handler is normally gone already.
    if (this.#freeOverdueSlot(execution)) this.onOverdueReturned(execution.claim);
  }

  /** Returns whether the execution was overdue. */
  #freeOverdueSlot(execution: TaskExecution): boolean {
    const overdue = this.overdueExecutions.get(execution);
    if (overdue === undefined) return false;
    overdue.cancelReport();
    this.overdueExecutions.delete(execution);
    this.onChange();
    return true;
  }

  #markOverdue(execution: TaskExecution): void {
    const { queue, reportError } = this.#host;
    const cancelReport = queue.kv.clock.setTimer(overdueReportMs, (isClosed) => {
      const id = queue.layout.prefix + execution.claim.queueEntry.id;
      const message = `task ${id}: the handler still runs ${overdueReportMs} ms after its signal aborted, and keeps its slot; pass ctx.signal to what it awaits`;
      if (!isClosed) reportError(new Error(message));
    });
    this.overdueExecutions.set(execution, { sinceMs: queue.clusterClock.wallMs(), cancelReport });
  }
}
