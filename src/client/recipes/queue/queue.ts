// Implements work queues. Items are delivered oldest first, each to one worker at a time, and an item stays
// in the queue until its worker completes it. A worker claims an item under a lease, so the item becomes
// available again if the worker dies.

import { KvorumError } from '../../../base/errors.js';
import type { Revision } from '../../../kv/commands.js';
import type { Kvorum } from '../../api.js';
import { rejectExtraArguments } from '../../calls/extra-arguments.js';
import type { BytesLike, TakeOptions, WriteOptions } from '../../options.js';
import type { WaitScope } from '../../calls/wait-scope.js';
import { commitWithoutResults } from '../retry-txn.js';
import type { Job, Queue } from '../types.js';
import type { JobDispatcher } from './dispatcher.js';
import type { QueueKeys } from './keys.js';

export interface QueueCalls {
  readonly kv: Pick<Kvorum, 'txn'>;
  readonly keys: QueueKeys;
  /**
   * Returns the dispatcher that this client's `Queue` objects with the same name and TTL share. It is created
   * on demand.
   */
  getDispatcher(): JobDispatcher;
  /** Validates the options of `take` and returns the cancellation scope for its wait. */
  openWaitScope(options: TakeOptions): WaitScope;
}

export class OpenQueue implements Queue {
  readonly name: string;
  readonly #calls: QueueCalls;
  #dispatcher: JobDispatcher | undefined;
  #disposePromise: Promise<void> | undefined;

  constructor(calls: QueueCalls, name: string) {
    this.#calls = calls;
    this.name = name;
  }

  async push(value: BytesLike, options: WriteOptions = {}): Promise<{ readonly revision: Revision }> {
    const { kv, keys } = this.#calls;
    const { revision } = await commitWithoutResults(
      kv,
      { success: [{ putStamped: keys.itemsPrefix, value }] },
      options,
    );
    return { revision };
  }

  async take(options: TakeOptions = {}): Promise<Job> {
    const scope = this.#calls.openWaitScope(options);
    try {
      if (this.#disposePromise !== undefined) throw this.#closedError();
      if (scope.endError !== undefined) throw scope.endError;
      this.#dispatcher = this.#calls.getDispatcher();
      const job = await this.#dispatcher.take(this, options.waitMs === 0, scope);
      if (job !== undefined) return job;
      throw new KvorumError('TIMEOUT', `queue ${this.name}: no job is available, and waitMs is 0`);
    } finally {
      scope.close();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#disposePromise ??= this.#dispatcher?.dispose(this, this.#closedError()) ?? Promise.resolve();
    await this.#disposePromise;
  }

  #closedError(): KvorumError {
    return new KvorumError('CLOSED', `queue ${this.name} was disposed; call kv.queue again to take further jobs`);
  }
}

rejectExtraArguments(OpenQueue.prototype, { push: 2, take: 1 });
