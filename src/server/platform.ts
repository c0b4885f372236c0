// The real clock, timers and entropy source. The rest of `server` reaches them only through these adapters.

import { randomBytes } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import type { Clock, Entropy, EventLoopTimes, NodeTimers } from '../base/env.js';
import { acceptPriority } from '../transport/accept-priority.js';
import { timeoutMsMax } from '../wire/limits.js';

export const systemClock: Clock = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
};

export function eventLoopTimes(): EventLoopTimes {
  const { active, idle } = performance.eventLoopUtilization();
  return { activeMs: active, idleMs: idle };
}

/**
 * Callbacks for the end of the tick. They share one `setImmediate`, because a `setImmediate` costs more than
 * most of the callbacks do.
 */
const endOfTickCallbacks: (() => void)[] = [];

function endTick(): void {
  let at = 0;
  try {
    while (at < endOfTickCallbacks.length) (endOfTickCallbacks[at++] as () => void)();
  } finally {
    endOfTickCallbacks.splice(0, at);
    if (endOfTickCallbacks.length > 0) acceptPriority.defer(endTick);
  }
}

export const systemTimers: NodeTimers = {
  // Node.js fires a timer immediately if its delay exceeds `timeoutMsMax`. No delay that a node uses comes
  // near that limit.
  set: (delayMs, callback) => setTimeout(callback, Math.min(Math.ceil(delayMs), timeoutMsMax)),
  clear: (handle) => clearTimeout(handle as NodeJS.Timeout),
  // The check phase follows the poll phase, so pending socket data has been read by then.
  defer: (callback) => acceptPriority.defer(callback),
  atTickEnd: (callback) => {
    if (endOfTickCallbacks.push(callback) === 1) acceptPriority.defer(endTick);
  },
};

export const systemEntropy: Entropy = {
  bytes: (length) => randomBytes(length),
};
