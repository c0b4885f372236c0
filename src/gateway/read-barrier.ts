// Waits for the node's read barrier (server/replica/read-barrier.ts) as a promise with a timeout.

import type { Millis } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { notRunningMessage } from '../server/api/dispatcher.js';
import type { GatewayContext } from './context.js';

/** See `Backend.awaitReadBarrier`. */
export function awaitReadBarrier({ node, env }: GatewayContext, timeoutMs: Millis): Promise<void> {
  return new Promise((resolve, reject) => {
    // The timer is set first, because the node may call back synchronously.
    const timer = env.timers.set(timeoutMs, () => {
      cancel();
      reject(new KvorumError('TIMEOUT', `this node could not confirm within ${timeoutMs} ms that it is up to date`));
    });
    const cancel = node.awaitReadBarrier(
      () => {
        env.timers.clear(timer);
        resolve();
      },
      () => {
        env.timers.clear(timer);
        reject(new KvorumError('UNAVAILABLE', notRunningMessage));
      },
    );
  });
}
