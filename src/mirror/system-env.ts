// The real clock and timers for a mirror, used by `kvorum mirror` and chaos runs.

import { setTimeout as sleep } from 'node:timers/promises';
import type { MirrorEnv } from './outages.js';

export const systemEnv: MirrorEnv = {
  nowMs: () => performance.now(),
  pause: (delayMs) => sleep(delayMs),
  every: (intervalMs, callback) => {
    const timer = setInterval(callback, intervalMs);
    return () => clearInterval(timer);
  },
};
