// `task`, the entry point of a durable work queue. It validates arguments and delegates to the other files.

import type { Kvorum, TransactionScope } from '../../client/index.js';
import { checkFunction, checkName, checkOptions, checkPrefix } from '../common/arguments.js';
import { checkClient } from '../common/client-check.js';
import type { Running } from '../common/running.js';
import { formatOf, schemaless, type SpecInput, type SpecValue, type ValueSpec } from '../common/values.js';
import { TaskAdmin } from './admin.js';
import { Layout } from './layout.js';
import { Results } from './results.js';
import {
  retryOptionNames,
  retrySettingsOf,
  workOptionNames,
  workSettingsOf,
  type Formats,
  type Queue,
  type RetrySettings,
} from './settings.js';
import { Starter } from './starter.js';
import type {
  Handle,
  StartOptions,
  Task,
  TaskHandler,
  TaskList,
  TaskOptions,
  TaskScope,
  TaskState,
  WorkerStatus,
  WorkOptions,
} from './types.js';
import { Worker } from './worker.js';

/**
 * Returns a durable work queue under `prefix`, which must end in a separator and hold nothing else. What a
 * handler writes through `ctx.tx` commits with its result, exactly once; the handler itself may run again.
 *
 * Sends no request. Throws INVALID_ARGUMENT or TOO_LARGE.
 *
 * @example
 * ```ts
 * import { task } from 'kvorum/kit';
 * import { z } from 'zod';
 *
 * const emails = task(kv, 'emails/', { input: z.object({ to: z.string() }), attempts: 3 });
 * await using worker = emails.work(({ to }, { tx }) => tx.increment(`sent/${to}`));
 * const handle = await emails.start({ to: 'ada@example.com' });
 * await handle.result();
 * ```
 */
export function task<Input extends ValueSpec, Output extends ValueSpec | undefined = undefined>(
  kv: Kvorum,
  prefix: string,
  options: TaskOptions<Input, Output>,
): Task<
  SpecInput<Input>,
  Output extends ValueSpec ? SpecValue<Output> : unknown,
  SpecValue<Input>,
  Output extends ValueSpec ? SpecInput<Output> : unknown
> {
  const names = ['input', 'output', 'codec', 'version', 'upgrade', ...retryOptionNames] as const;
  const { input, output, codec, version, upgrade, ...retries } = checkOptions(options, 'task', names);
  const formats = {
    input: formatOf(input, 'input', { codec, version, upgrade }),
    output: output === undefined ? schemaless : formatOf(output, 'output', { codec }),
  };
  return new OpenTask(checkClient(kv, 'task'), checkPrefix(prefix), formats, retrySettingsOf(retries));
}

export class OpenTask<Input = unknown, Result = unknown, Value = Input, Output = Result> implements Task<
  Input,
  Result,
  Value,
  Output
> {
  readonly prefix: string;
  readonly #queue: Queue;
  readonly #admin: TaskAdmin;
  readonly #starter: Starter;
  readonly #results: Results;

  constructor(kv: Kvorum, prefix: string, formats: Formats, settings: RetrySettings) {
    this.prefix = prefix;
    this.#queue = { kv, layout: new Layout(prefix), ...formats, ...settings };
    this.#admin = new TaskAdmin(kv, prefix);
    this.#starter = new Starter(this.#queue);
    this.#results = new Results(this.#queue);
  }

  async start(input: Input, options: StartOptions = {}): Promise<Handle<Result>> {
    const prepared = this.#starter.prepare(input, options);
    await this.#starter.start(prepared);
    return this.handle(prepared.id);
  }

  in(tx: TransactionScope): TaskScope<Input, Result> {
    return {
      start: async (input, options = {}) => {
        const prepared = this.#starter.prepare(input, options, tx);
        await this.#starter.startIn(tx, prepared);
        return this.handle(prepared.id);
      },
    };
  }

  /**
   * Starts a task whose input is not validated until a worker reads it. It does not read, so the caller must
   * know that no task has the id.
   */
  startEncoded(
    tx: TransactionScope,
    input: Uint8Array,
    { id, key }: { readonly id: string; readonly key?: string | undefined },
  ): void {
    this.#starter.write(tx, { id, key, dueMs: undefined, input, hash: '' });
  }

  handle(id: string): Handle<Result> {
    checkName(id, 'id');
    return {
      id,
      status: () => this.#admin.status(id),
      result: (options = {}) => this.#results.wait(id, options) as Promise<Result>,
      cancel: () => this.#admin.cancel(id),
      retry: () => this.#admin.retry(id),
      discard: () => this.#admin.discard(id),
    };
  }

  work(handler: TaskHandler<Value, Output>, options: WorkOptions = {}): Running<WorkerStatus> {
    const settings = workSettingsOf(checkOptions(options, 'work', workOptionNames));
    return new Worker(
      this.#queue,
      checkFunction(handler, 'the handler') as TaskHandler<unknown, unknown>,
      settings,
    );
  }

  list(state: TaskState): TaskList {
    return this.#admin.list(state);
  }
}
