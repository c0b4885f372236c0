// Chooses the moments at which a skip stops. It passes over what repeats often, such as a loop that polls.

import type { Appointment } from '../globals/calendar.js';

/** Anything may repeat this often, as the retries of a task do. */
const stopsPerSourceMax = 5;
/** Beyond that, a skip stops for what repeats at most this often during it, or at most daily. */
const repetitionsMax = 100;
const dailyMs = 23 * 3_600_000;
/** Bounds the stops for work that repeats often under ever new sources. */
const frequentStopsMax = 1_000;

export class SkipStops {
  private readonly countBySource = new Map<string | undefined, number>();
  private frequentStopCount = 0;

  /** Returns the next stop of a skip, if there is one before its end. `appointments` are sorted by their time. */
  choose(appointments: readonly Appointment[], untilMs: number, lengthMs: number): Appointment | undefined {
    const isRare = ({ delayMs }: Appointment): boolean => delayMs >= Math.min(dailyMs, lengthMs / repetitionsMax);
    // What was set before the skip is no repetition, however many timers of its length there are.
    const precedesSkip = ({ dueMs, delayMs }: Appointment): boolean => dueMs - delayMs < untilMs - lengthMs + 1;
    const hasStopsLeft = ({ source }: Appointment): boolean =>
      this.frequentStopCount < frequentStopsMax && (this.countBySource.get(source) ?? 0) < stopsPerSourceMax;
    const stop = appointments.find(
      (next) =>
        next.source !== undefined && next.dueMs < untilMs && (isRare(next) || precedesSkip(next) || hasStopsLeft(next)),
    );
    if (stop === undefined) return undefined;
    if (isRare(stop)) this.forgetEndedLoops(appointments);
    else if (!precedesSkip(stop)) this.count(stop);
    return stop;
  }

  private count({ source }: Appointment): void {
    this.frequentStopCount++;
    this.countBySource.set(source, (this.countBySource.get(source) ?? 0) + 1);
  }

  /** The pauses of a nightly job count anew each night, unlike those of a loop that never ends. */
  private forgetEndedLoops(appointments: readonly Appointment[]): void {
    const pending = new Set(appointments.map(({ source }) => source));
    for (const source of this.countBySource.keys()) if (!pending.has(source)) this.countBySource.delete(source);
  }
}
