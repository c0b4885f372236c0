// Shows times with their zone, and warns of a past time that was given as one in the future.

import { printMessage } from './output.js';

/** A time that was noted on another machine may be this far ahead. */
const futureToleranceMs = 1_000;

/** ISO 8601 in this machine's time zone, so that it can be passed to any option that takes a time. */
export function formatZonedTime(timeMs: number): string {
  const offsetMinutes = -Math.round(new Date(timeMs).getTimezoneOffset());
  const local = new Date(timeMs + offsetMinutes * 60_000).toISOString();
  if (offsetMinutes === 0) return local;
  const hoursAndMinutes = new Date(Math.abs(offsetMinutes) * 60_000).toISOString().slice(11, 16);
  return `${local.slice(0, -1)}${offsetMinutes < 0 ? '-' : '+'}${hoursAndMinutes}`;
}

/** `text` is what was typed for `timeMs`. */
export function warnIfInFuture(text: string, timeMs: number): void {
  const nowMs = Date.now();
  if (!(timeMs > nowMs + futureToleranceMs)) return;
  printMessage(
    `warning: ${text} is in the future, probably because of a wrong time zone: it means ${formatZonedTime(timeMs)}, and it is now ${formatZonedTime(nowMs)}`,
  );
}
