// Exponential backoff, and waits that end early instead of failing. This file has no Node imports.

import { exponentialBackoffMs } from '../../base/backoff.js';
import type { Kvorum } from '../../client/index.js';
import { cancelOnAbort, stopListening } from '../../client/internal.js';
import { kitLimits } from './limits.js';

type Clock = Kvorum['clock'];

/**
 * The delay after `failures` consecutive failures: `firstMs`, doubling up to `msMax`, plus up to a quarter of
 * jitter.
 */
export function backoffMs(clock: Clock, failures: number, firstMs: number, msMax: number): number {
  const delayMs = exponentialBackoffMs(Math.max(failures - 1, 0), firstMs, Math.max(firstMs, msMax));
  return Math.round(delayMs * (1 + clock.random() / 4));
}

/** Waits in the background. Returns false if `signal` aborted or the client was closed first. */
export function sleepUnlessAborted(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<boolean> {
  if (signal?.aborted === true) return Promise.resolve(false);
  return new Promise((resolve) => {
    const end = (isElapsed: boolean): void => {
      cancel();
      if (signal !== undefined) stopListening(signal, waiter);
      resolve(isElapsed);
    };
    const waiter = { cancel: (): void => end(false) };
    const cancel = clock.setTimer(Math.min(delayMs, kitLimits.delayMsMax), (isClosed) => end(!isClosed));
    // Many waits may share a signal, and Node warns above ten listeners.
    if (signal !== undefined) cancelOnAbort(signal, waiter);
  });
}
