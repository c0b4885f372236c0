// Lets a waiting recipe, such as a lock or queue, detect that its watch has stalled, so that it can poll
// instead. A watch stalls while no node accepts it, for example because the client has reached its limit of
// watches.

import type { ClientEngine } from '../engine/engine.js';
import type { Watch, WatchBatch } from './types.js';

/** How often a waiter without a working watch polls. */
export const stallPollMs = 500;

/**
 * Resolves with the next batch, with `undefined` if the watch has ended, or with `stalled`. After `stalled`
 * the caller must close the watch, because its next batch would be lost.
 */
export function nextOrStall(engine: ClientEngine, watch: Watch): Promise<WatchBatch | 'stalled' | undefined> {
  return new Promise((resolve, reject) => {
    const timer = engine.createTimer(() => {
      if (watch.status.state === 'stalled') resolve('stalled');
      else timer.set(engine.nowMs() + stallPollMs);
    });
    timer.set(engine.nowMs() + stallPollMs);
    watch
      .next()
      .then(({ value }) => resolve(value), reject)
      .finally(() => timer.clear());
  });
}
