// Implements the task worker that `task.work()` returns. It runs one session (a lease and its claims) after
// another, until it or its client is closed.

import { KvorumError } from '../../base/errors.js';
import { backoffMs, pause } from '../common/backoff.js';
import { errorRecordOf } from '../common/errors.js';
import { ErrorListeners, type Running } from '../common/running.js';
import type { ExecutionHost } from './execution.js';
import { Session } from './session.js';
import type { Queue, WorkSettings } from './settings.js';
import { Slots } from './slots.js';
import { checkStamps } from './stamps.js';
import type { TaskHandler, WorkerStatus } from './types.js';

export class Worker implements Running<WorkerStatus> {
  readonly #host: ExecutionHost;
  readonly #slots: Slots;
  readonly #errors: ErrorListeners;
  readonly #closing = new AbortController();
  readonly #done: Promise<void>;
  #session: Session | undefined;
  #state: WorkerStatus['state'] = 'connecting';
  #blocked: WorkerStatus['blocked'];

  constructor(queue: Queue, handler: TaskHandler<unknown, unknown>, { parallel, ttlMs }: WorkSettings) {
    this.#errors = new ErrorListeners(`worker of ${queue.layout.prefix}`);
    this.#host = { queue, handler, report: (error) => this.#errors.emit(error) };
    this.#slots = new Slots(this.#host, parallel);
    this.#done = this.#run(ttlMs);
  }

  async status(): Promise<WorkerStatus> {
    const { kv, layout } = this.#host.queue;
    const count = (prefix: string): Promise<number> => kv.count({ prefix });
    const [ready, waiting, dead] = await Promise.all([
      count(layout.ready),
      count(layout.waiting),
      count(layout.dead),
    ]);
    const { taken: running, overdue } = this.#slots;
    const blocked = this.#blocked === undefined ? {} : { blocked: this.#blocked };
    return { state: this.#state, lag: ready + waiting, dead, running, overdue, ...blocked };
  }

  on(event: 'error', listener: (error: Error) => void): this {
    this.#errors.add(event, listener);
    return this;
  }

  off(event: 'error', listener: (error: Error) => void): this {
    this.#errors.remove(event, listener);
    return this;
  }

  close(): Promise<void> {
    this.#closing.abort();
    this.#session?.end(new KvorumError('CLOSED', 'the worker was closed'));
    return this.#done;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #run(ttlMs: number): Promise<void> {
    const { clock } = this.#host.queue.kv;
    for (let failures = 1; ; failures++) {
      const startedMs = clock.nowMs();
      const reason = await this.#runSession(ttlMs).catch((error: unknown) => error);
      this.#state = 'connecting';
      if (clock.nowMs() - startedMs > 60_000) failures = 1;
      // Closing the client revokes the lease first, so the reason is reported only if the client stays open.
      if (!(await pause(clock, backoffMs(clock, failures, 100, 5_000), this.#closing.signal))) break;
      if (KvorumError.is(reason, 'CLOSED')) break;
      const sinceMs = this.#blocked?.sinceMs ?? Math.floor(clock.wallMs());
      this.#blocked = { error: errorRecordOf(reason), sinceMs };
      this.#errors.emit(reason);
    }
    this.#state = 'closed';
  }

  async #runSession(ttlMs: number): Promise<unknown> {
    const { queue } = this.#host;
    const { signal } = this.#closing;
    await checkStamps(queue, signal);
    const lease = await queue.kv.lease({ ttlMs, signal });
    if (signal.aborted) return lease[Symbol.asyncDispose]();
    this.#session = new Session(this.#host, this.#slots, lease);
    return this.#session.run(() => {
      this.#state = 'working';
      this.#blocked = undefined;
    });
  }
}
