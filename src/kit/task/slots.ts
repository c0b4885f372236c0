// Limits how many tasks a worker runs at once. A task holds a slot from its claim until it is finished or
// given back and its handler has returned. A handler that ignores its abort signal therefore cannot make the
// worker exceed `parallel`.
//
// A task that only waits for the response to its last commit frees its slot early. The next claim is then
// sent right after that commit, and the cluster applies them in that order.

import type { Claim } from './claim.js';
import { TaskExecution, type ExecutionHost } from './execution.js';
import type { WorkerStatus } from './types.js';

const overdueReportMs = 10_000;

export class ExecutionSlots {
  /** The tasks that this worker has claimed, and the promise of each one's execution. */
  readonly activeExecutions = new Map<TaskExecution, Promise<void>>();
  /** Called when a slot is freed or a task leaves. */
  onChange: () => void = () => undefined;
  readonly #host: ExecutionHost;
  readonly #capacity: number;
  /** Tasks that have left while their user code still runs, and since when. */
  readonly #overdueSinceMsByExecution = new Map<TaskExecution, number>();
  /** Active tasks that have freed their slot early. At most `parallel`. */
  readonly #finishingExecutions = new Set<TaskExecution>();
  #exclusiveExecution: TaskExecution | undefined;

  constructor(host: ExecutionHost, parallel: number) {
    this.#host = host;
    this.#capacity = parallel;
  }

  get usedSlotCount(): number {
    return this.activeExecutions.size - this.#finishingExecutions.size + this.#overdueSinceMsByExecution.size;
  }

  get freeSlotCount(): number {
    return this.#exclusiveExecution === undefined ? this.#capacity - this.usedSlotCount : 0;
  }

  get overdue(): WorkerStatus['overdue'] {
    return [...this.#overdueSinceMsByExecution].map(([{ claim }, sinceMs]) => ({ id: claim.queueEntry.id, sinceMs }));
  }

  /** Executes a claim. `onError` is called if the task could not be moved and is still claimed. */
  start(
    claim: Claim,
    { isAlone, isStopped }: Readonly<Record<'isAlone' | 'isStopped', boolean>>,
    onError: (error: unknown) => void,
  ): void {
    let calls = 0;
    let cancelReport: (() => void) | undefined;
    const execution: TaskExecution = new TaskExecution(this.#host, claim, {
      begin: () => calls++,
      end: () => {
        if (--calls > 0 || !this.#overdueSinceMsByExecution.delete(execution)) return;
        cancelReport?.();
        this.onChange();
      },
      markFinishing: () => {
        if (this.#finishingExecutions.size >= this.#capacity) return;
        this.#finishingExecutions.add(execution);
        this.onChange();
      },
    });
    if (isAlone) this.#exclusiveExecution = execution;
    if (isStopped) execution.stop();
    const left = (): void => {
      this.activeExecutions.delete(execution);
      this.#finishingExecutions.delete(execution);
      if (this.#exclusiveExecution === execution) this.#exclusiveExecution = undefined;
      if (calls > 0) cancelReport = this.#markOverdue(execution);
      this.onChange();
    };
    this.activeExecutions.set(execution, execution.execute().catch(onError).then(left));
  }

  #markOverdue(execution: TaskExecution): () => void {
    const { queue, reportError: report } = this.#host;
    this.#overdueSinceMsByExecution.set(execution, Math.floor(queue.kv.clock.wallMs()));
    return queue.kv.clock.setTimer(overdueReportMs, (isClosed) => {
      const id = queue.layout.prefix + execution.claim.queueEntry.id;
      const message = `task ${id}: the handler still runs ${overdueReportMs} ms after its signal aborted, and keeps its slot; pass ctx.signal to what it awaits`;
      if (!isClosed) report(new Error(message));
    });
  }
}
