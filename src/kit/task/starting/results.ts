// Waits for tasks to end. All waiters of one queue share a watch, which exists only while there are waiters.

import { KvorumError } from '../../../base/errors.js';
import type { CallOptions } from '../../../client/index.js';
import { checkSignal, checkTimeout, WaitScope } from '../../../client/internal.js';
import { checkOptions } from '../../common/arguments.js';
import { isTransient } from '../../common/commit.js';
import { summarizeError } from '../../common/errors.js';
import { Wakeup } from '../../common/wakeup.js';
import { droppedResultError, TaskError } from '../stored/errors.js';
import { parseTimedKey } from '../stored/layout.js';
import { watchKeys } from '../queue/notifications.js';
import { parseTaskRecord } from '../stored/records.js';
import type { QueueContext } from '../queue/settings.js';

interface Waiter {
  readonly wakeup: Wakeup;
  readonly scope: WaitScope;
}

const retryDelayMs = 500;

export class ResultWaiters {
  readonly #queue: QueueContext;
  readonly #waitersByTaskId = new Map<string, Set<Waiter>>();
  #watchController: AbortController | undefined;

  constructor(queue: QueueContext) {
    this.#queue = queue;
  }

  async wait(id: string, options: CallOptions): Promise<unknown> {
    const { kv, layout } = this.#queue;
    const given = checkOptions(options, 'result', ['timeoutMs', 'signal']);
    const timeoutMs = checkTimeout(given.timeoutMs, Infinity);
    const waiter = { wakeup: new Wakeup(kv.clock), scope: new WaitScope() };
    const { scope } = waiter;
    const name = `task ${layout.prefix}${id}`;
    scope.endOnAbort(
      checkSignal(given.signal),
      (cause) => new KvorumError('ABORTED', `the wait for ${name} was aborted`, { cause }),
    );
    const timedOut = (isClosed: boolean): void =>
      scope.stop(
        isClosed
          ? new KvorumError('CLOSED', 'the client was closed')
          : new KvorumError('TIMEOUT', `${name} did not end within ${timeoutMs} ms; it has not been cancelled`),
      );
    const cancelTimer = timeoutMs === Infinity ? undefined : kv.clock.setTimer(timeoutMs, timedOut);
    this.#add(id, waiter);
    try {
      return await this.#poll(id, waiter);
    } finally {
      cancelTimer?.();
      scope.close();
      this.#remove(id, waiter);
    }
  }

  async #poll(id: string, { wakeup, scope }: Waiter): Promise<unknown> {
    const { kv, layout, outputFormat } = this.#queue;
    for (;;) {
      const entry = await scope.race(
        kv.get(layout.recordPrefix + id).catch((error: unknown) => {
          if (isTransient(error)) return 'unavailable' as const;
          throw error;
        }),
      );
      if (typeof entry === 'object') {
        const { header, payload } = parseTaskRecord(entry);
        if (header.outcome === 'succeeded' && header.droppedResult !== undefined)
          throw droppedResultError(layout.prefix, id, header.droppedResult);
        if (header.outcome === 'succeeded') return outputFormat.decode(entry.keyText, payload);
        if (header.outcome !== undefined)
          throw new TaskError(layout.prefix, id, header.outcome, header.error && summarizeError(header.error));
      }
      await scope.race(wakeup.wait(entry === 'unavailable' ? retryDelayMs : undefined));
    }
  }

  #add(id: string, waiter: Waiter): void {
    this.#waitersByTaskId.set(id, (this.#waitersByTaskId.get(id) ?? new Set()).add(waiter));
    if (this.#watchController !== undefined) return;
    const { kv, layout } = this.#queue;
    const watch = (this.#watchController = new AbortController());
    const all = (): Waiter[] => [...this.#waitersByTaskId.values()].flatMap((waiters) => [...waiters]);
    const wake = (waiters: Iterable<Waiter> = []): void => {
      for (const { wakeup } of waiters) wakeup.notify();
    };
    const idOf = (key: string): string =>
      key.startsWith(layout.dead) ? key.slice(layout.dead.length) : parseTimedKey(layout.ended, key).id;
    watchKeys(
      kv,
      {
        prefixes: [layout.ended, layout.dead],
        filter: 'puts',
        onStart: () => wake(all()),
        onEvent: ({ keyText }) => wake(this.#waitersByTaskId.get(idOf(keyText))),
      },
      watch.signal,
    ).catch((error: unknown) => {
      if (this.#watchController !== watch) return;
      this.#watchController = undefined;
      for (const { scope } of all()) scope.stop(error as KvorumError);
    });
  }

  #remove(id: string, waiter: Waiter): void {
    const waiters = this.#waitersByTaskId.get(id);
    waiters?.delete(waiter);
    if (waiters?.size === 0) this.#waitersByTaskId.delete(id);
    if (this.#waitersByTaskId.size > 0) return;
    this.#watchController?.abort();
    this.#watchController = undefined;
  }
}
