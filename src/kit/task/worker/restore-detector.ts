// Notices tasks that an undo or an import has written back. They lie before the workers' read positions, or are claimed
// although nobody runs them. One worker watches for them, and notifies the others by writing `rescanKey`.

import type { WatchEvent } from '../../../client/index.js';
import { watchKeys } from '../queue/notifications.js';
import { isRestoredKey } from '../claiming/ready-partition.js';
import type { QueueContext } from '../queue/settings.js';

/** An import makes many commits, and each notification makes every worker read the queue. */
const announceIntervalMs = 1_000;

export interface RestoreDetectorHost {
  readonly queue: QueueContext;
  /** Aborts when the worker's session ends. */
  readonly signal: AbortSignal;
  /** Asks for a call of `announce`. */
  readonly onRestored: () => void;
  readonly fail: (error: unknown) => void;
}

export class RestoreDetector {
  readonly #host: RestoreDetectorHost;
  #watchController: AbortController | undefined;
  /** The last revision in which a task left its partition or its delay. A real claim follows in the same revision. */
  #dequeueRevision = 0;
  #detectedCount = 0;
  #announcedCount = 0;
  #nextAnnounceAtMs = 0;

  constructor(host: RestoreDetectorHost) {
    this.#host = host;
    host.signal.addEventListener('abort', () => this.setActive(false));
  }

  setActive(isActive: boolean): void {
    if (isActive === (this.#watchController !== undefined)) return;
    this.#watchController?.abort();
    this.#watchController = isActive ? new AbortController() : undefined;
    if (this.#watchController === undefined) return;
    const { kv, layout } = this.#host.queue;
    let hasStarted = false;
    const wanted = {
      prefixes: [layout.ready, layout.delayed, layout.running],
      onStart: () => {
        // A restarted watch may have missed a restore.
        if (hasStarted) this.#onDetected();
        hasStarted = true;
      },
      onEvent: (event: WatchEvent) => this.#onEvent(event),
    };
    watchKeys(kv, wanted, this.#watchController.signal).catch(this.#host.fail);
  }

  /** Returns how long to wait before the next call, or `undefined` to wait for `onRestored`. */
  async announce(): Promise<number | undefined> {
    const { kv, layout } = this.#host.queue;
    const [detectedCount, nowMs] = [this.#detectedCount, kv.clock.nowMs()];
    if (detectedCount === this.#announcedCount) return undefined;
    if (nowMs < this.#nextAnnounceAtMs) return this.#nextAnnounceAtMs - nowMs;
    await kv.put(layout.rescanKey, '');
    await kv.delete(layout.rescanKey);
    [this.#announcedCount, this.#nextAnnounceAtMs] = [detectedCount, nowMs + announceIntervalMs];
    return undefined;
  }

  #onEvent({ kind, keyText, revision }: WatchEvent): void {
    const { ready, running } = this.#host.queue.layout;
    if (keyText.startsWith(running)) {
      if (kind === 'put' && revision !== this.#dequeueRevision) this.#onDetected();
    } else if (kind === 'delete') this.#dequeueRevision = revision;
    else if (keyText.startsWith(ready) && isRestoredKey(keyText, revision)) this.#onDetected();
  }

  #onDetected(): void {
    this.#detectedCount++;
    this.#host.onRestored();
  }
}
