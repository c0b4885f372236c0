// Buffers the events of a watch until an HTTP request reads them. Flow-control credit is returned to the node
// only when the next events are requested. A slow reader therefore holds at most one window of memory, and
// later catches up from history.

import type { TimerHandle } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { KeySpan, Revision } from '../../kv/commands.js';
import { subMax } from '../../wire/limits.js';
import type { WatchEvent, WatchHandle, WatchRequest } from '../backend.js';
import type { Context } from './route.js';

const creditBytes = 128 * 1_024;

/** A watch of all changes after `revision`, which ends with `COMPACTED` if they are gone. */
export function changesAfter(ranges: readonly KeySpan[], revision: Revision): WatchRequest {
  return {
    ranges,
    from: 'place',
    revision,
    sub: subMax,
    only: 'all',
    keysOnly: false,
    previous: false,
    resync: false,
  };
}

export function stalledError(): KvorumError {
  return new KvorumError(
    'UNAVAILABLE',
    'this node cannot confirm that it is up to date; resume on another node',
  );
}

/** It closes itself when the request's signal aborts. */
export class WatchQueue {
  private readonly context: Context;
  private readonly handle: WatchHandle;
  private readonly onAbort = (): void =>
    this.end(new KvorumError('UNAVAILABLE', 'the node is stopping; resume on another node'));
  private events: WatchEvent[] = [];
  private queuedBytes = 0;
  private takenBytes = 0;
  private error: KvorumError | undefined;
  private wake: (() => void) | undefined;

  constructor(context: Context, watch: WatchRequest) {
    const { backend, call, request } = context;
    this.context = context;
    this.handle = backend.watch(watch, call.principal, creditBytes, {
      events: (events, bytes) => {
        for (const event of events) this.events.push(event);
        this.queuedBytes += bytes;
        this.wake?.();
      },
      end: (error) => this.end(error),
    });
    if (request.signal.aborted) this.onAbort();
    else request.signal.addEventListener('abort', this.onAbort);
  }

  /** Waits for events. Returns none after `timeoutMs`. Throws once the watch has ended and all were taken. */
  async next(timeoutMs?: number): Promise<readonly WatchEvent[]> {
    if (this.takenBytes > 0) this.handle.consumed(this.takenBytes);
    if (this.events.length === 0 && this.error === undefined) await this.wait(timeoutMs);
    const { events } = this;
    [this.events, this.takenBytes, this.queuedBytes] = [[], this.queuedBytes, 0];
    if (events.length === 0 && this.error !== undefined) throw this.error;
    return events;
  }

  close(): void {
    this.handle.close();
    this.context.request.signal.removeEventListener('abort', this.onAbort);
  }

  private end(error: KvorumError): void {
    this.error ??= error;
    this.close();
    this.wake?.();
  }

  private wait(timeoutMs: number | undefined): Promise<void> {
    const { timers } = this.context.backend.env;
    return new Promise((resolve) => {
      let timer: TimerHandle | undefined;
      const wake = (): void => {
        if (timer !== undefined) timers.clear(timer);
        this.wake = undefined;
        resolve();
      };
      if (timeoutMs !== undefined) timer = timers.set(timeoutMs, wake);
      this.wake = wake;
    });
  }
}

/** `isChanged`: there is a change after `revision`. In any case there is none between the start and `revision`. */
export interface Waited {
  readonly isChanged: boolean;
  readonly revision: Revision;
}

/** Waits for the first change of a watch, or until `untilMs` on the node's monotonic clock. */
export async function awaitChange(context: Context, watch: WatchRequest, untilMs: number): Promise<Waited> {
  const { clock } = context.backend.env;
  const queue = new WatchQueue(context, { ...watch, keysOnly: true });
  let { revision } = watch;
  try {
    while (clock.nowMs() < untilMs) {
      for (const event of await queue.next(Math.ceil(untilMs - clock.nowMs()))) {
        if (event.kind === 'changes') return { isChanged: true, revision: event.revision - 1 };
        if (event.kind !== 'mark') continue;
        if (event.state === 'stalled') throw stalledError();
        revision = Math.max(revision, event.revision);
      }
    }
    return { isChanged: false, revision };
  } finally {
    queue.close();
  }
}
