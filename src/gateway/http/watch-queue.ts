// Buffers the events of a watch until an HTTP request reads them. Flow-control credit is returned to the node
// only when the next events are requested. A slow reader therefore holds at most one window of memory, and
// later catches up from history.

import type { TimerHandle } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { ChangeRecord, KeySpan, Revision } from '../../kv/commands.js';
import { subRevisionMax } from '../../wire/limits.js';
import type { WatchEvent, WatchHandle, WatchRequest } from '../backend.js';
import type { RouteContext } from './route.js';

/** Small, so that the events of a slow reader wait in the node's watch buffers, which watchers share. */
const creditBytes = 16_384;

/** The events of one delivery, in an array that other watches may have received too. */
export type WatchEventBatch = readonly WatchEvent[];

/** A watch of all changes after `revision`, which ends with `COMPACTED` if they are gone. */
export function watchRequestAfter(ranges: readonly KeySpan[], revision: Revision): WatchRequest {
  return {
    ranges,
    from: 'place',
    revision,
    sub: subRevisionMax,
    only: 'all',
    keysOnly: false,
    previous: false,
    resync: false,
  };
}

export function watchStalledError(): KvorumError {
  return new KvorumError('UNAVAILABLE', 'this node cannot confirm that it is up to date; resume on another node');
}

/** It closes itself when the request's signal aborts. */
export class WatchQueue {
  private readonly context: RouteContext;
  private readonly handle: WatchHandle;
  private readonly onAbort = (): void =>
    this.end(new KvorumError('UNAVAILABLE', 'the node is stopping; resume on another node'));
  private queuedBatches: WatchEventBatch[] = [];
  private queuedBytes = 0;
  private dequeuedBytes = 0;
  private error: KvorumError | undefined;
  private wakeReader: (() => void) | undefined;

  constructor(context: RouteContext, watch: WatchRequest) {
    const { backend, callOptions, request } = context;
    this.context = context;
    this.handle = backend.watch(watch, callOptions.principal, creditBytes, {
      onEvents: (events, bytes) => {
        this.queuedBatches.push(events);
        this.queuedBytes += bytes;
        this.wakeReader?.();
      },
      onEnd: (error) => this.end(error),
    });
    if (request.signal.aborted) this.onAbort();
    else request.signal.addEventListener('abort', this.onAbort);
  }

  /** Waits for events. Returns none after `timeoutMs`. Throws once the watch has ended and all were taken. */
  async next(timeoutMs?: number): Promise<WatchEventBatch[]> {
    if (this.dequeuedBytes > 0) this.handle.returnCredit(this.dequeuedBytes);
    if (this.queuedBatches.length === 0 && this.error === undefined) await this.wait(timeoutMs);
    const { queuedBatches } = this;
    [this.queuedBatches, this.dequeuedBytes, this.queuedBytes] = [[], this.queuedBytes, 0];
    if (queuedBatches.length === 0 && this.error !== undefined) throw this.error;
    return queuedBatches;
  }

  /** See `WatchHandle.syncedRevision`. It covers the events that `next` has returned. */
  syncedRevision(): Revision | undefined {
    return this.queuedBatches.length === 0 ? this.handle.syncedRevision() : undefined;
  }

  close(): void {
    this.handle.close();
    this.context.request.signal.removeEventListener('abort', this.onAbort);
  }

  private end(error: KvorumError): void {
    this.error ??= error;
    this.close();
    this.wakeReader?.();
  }

  private wait(timeoutMs: number | undefined): Promise<void> {
    const { timers } = this.context.backend.env;
    return new Promise((resolve) => {
      let timer: TimerHandle | undefined;
      const wakeReader = (): void => {
        if (timer !== undefined) timers.clear(timer);
        this.wakeReader = undefined;
        resolve();
      };
      if (timeoutMs !== undefined) timer = timers.set(timeoutMs, wakeReader);
      this.wakeReader = wakeReader;
    });
  }
}

export interface AwaitedChanges {
  /** The first changes of the watch, in whole revisions. Empty if there was none in time. */
  readonly changes: readonly ChangeRecord[];
  /** There is no other change up to this revision. */
  readonly revision: Revision;
  /** Whether the node has no later revision, as far as the watch knows. */
  readonly isSynced: boolean;
}

/**
 * Waits for the first changes of a watch, or until `untilMs` on the node's monotonic clock. Their values are
 * shared with other watches.
 */
export async function awaitChanges(
  context: RouteContext,
  watch: WatchRequest,
  untilMs: number,
): Promise<AwaitedChanges> {
  const { clock } = context.backend.env;
  const queue = new WatchQueue(context, watch);
  const changes: ChangeRecord[] = [];
  let { revision } = watch;
  /** How many of `changes` belong to complete revisions. */
  let count = 0;
  try {
    // A revision that has begun to arrive is awaited beyond the deadline, which large ones might never meet.
    while (count === 0 && (changes.length > 0 || clock.nowMs() < untilMs)) {
      const timeoutMs = changes.length > 0 ? undefined : Math.ceil(untilMs - clock.nowMs());
      for (const event of (await queue.next(timeoutMs)).flat()) {
        if (event.kind === 'mark' && event.state === 'stalled') throw watchStalledError();
        if (event.kind === 'mark') revision = Math.max(revision, event.revision);
        if (event.kind !== 'changes') continue;
        for (const change of event.changes)
          changes.push({ ...change, modRevision: event.revision, deleted: change.version === 0 });
        if (!event.more) [count, revision] = [changes.length, event.revision];
      }
    }
    const synced = count === changes.length ? queue.syncedRevision() : undefined;
    return {
      changes: changes.slice(0, count),
      revision: Math.max(revision, synced ?? 0),
      isSynced: synced !== undefined,
    };
  } finally {
    queue.close();
  }
}
