// Shows times with their zone, and refuses a past time that lies in the future.

import { InvalidArgumentError } from 'commander';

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

/** For the parser of an option or argument that takes a past time. */
export function refuseFutureTime(timeMs: number): void {
  if (timeMs > Date.now() + futureToleranceMs)
    throw new InvalidArgumentError(
      `It is in the future, probably because of a wrong time zone: ${describeMeaning(timeMs)}.`,
    );
}

/** For a time without a zone that has led to an unlikely result. */
export function describeAssumedZone(option: string, timeMs: number): string {
  const { timeZone } = new Intl.DateTimeFormat().resolvedOptions();
  return `${option} has no time zone, so check that it is the time you meant: ${describeMeaning(timeMs)} in the local zone ${timeZone}; for UTC, end a clock time with Z`;
}

function describeMeaning(timeMs: number): string {
  return `it means ${formatZonedTime(timeMs)}, and it is now ${formatZonedTime(Date.now())}`;
}
