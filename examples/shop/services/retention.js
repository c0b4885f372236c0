// How long the shop keeps an order, and the schedule on which each service removes its old data.

import { Fatal, task } from 'kvorum/kit';
import { z } from 'zod';
import { ttlMs } from './contracts.js';

export const dayMs = 86_400_000;
export const retentionMs = 7 * dayMs;

/** A time as text that sorts in its order. An order's id begins with one, so the oldest keys come first. */
export const timeText = (timeMs) => String(Math.max(0, Math.floor(timeMs))).padStart(13, '0');

/** The keys below `prefix` that begin with a time before `timeMs`. */
export const keysBefore = (prefix, timeMs) => ({ start: prefix, end: prefix + timeText(timeMs) });

/**
 * Once an order's stream is deleted, `expected: 0` no longer keeps the order from being placed and charged again. Its id
 * therefore expires much earlier, which also leaves a margin for wrong clocks.
 */
export function checkOrderId(order, nowMs) {
  if (!/^\d{13}-/.test(order))
    throw new Fatal('an order id must begin with its Unix time in milliseconds and a hyphen');
  const ageMs = nowMs - Number.parseInt(order, 10);
  if (ageMs > dayMs) throw new Fatal('the order id has expired, because it is more than a day old');
  if (ageMs < -dayMs) throw new Fatal('the time of the order id is more than a day ahead');
}

export const discardDeadBefore = (tasks, timeMs) => tasks.discardDead({ where: ({ endedMs }) => endedMs < timeMs });

/** Calls `removeBefore(timeMs, signal)` every minute, in one instance of the service. Returns the worker. */
export async function scheduleCleanup(kv, service, removeBefore) {
  const cleanups = task(kv, `${service}/cleanups/`, { input: z.null() });
  await cleanups.schedule('cleanup', { everyMs: 60_000, input: null });
  async function cleanUp(_input, { signal }) {
    // This run takes over the work of those that failed.
    await cleanups.discardDead();
    await removeBefore(kv.clock.wallMs() - retentionMs, signal);
  }
  return cleanups.work(cleanUp, { ttlMs });
}
