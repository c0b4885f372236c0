// The period of time that a backup can restore, and the gaps between the periods of several backups.

import type { BackupHeader } from '../../backup/header.js';
import { RevisionTimeline } from '../../kv/backup/timeline.js';
import type { RevisionTime } from '../../kv/tables/revision-times.js';

/** In Unix milliseconds. A backup's period includes both ends, and a gap includes neither. */
export interface Period {
  readonly startMs: number;
  readonly endMs: number;
}

/** Whether `backupPeriod` needs the revision timestamps, because the backup is from a release before 0.4.0. */
export function needsRevisionTimes({ historyStartMs, currentOnly }: BackupHeader): boolean {
  return historyStartMs === undefined && !currentOnly;
}

export function backupPeriod(header: BackupHeader, times: readonly RevisionTime[] = []): Period {
  const startMs = header.historyStartMs ?? new RevisionTimeline(header, times).startMs;
  // A running member has every write that preceded the request. A stopped node may have missed any after its last entry.
  const upToDateMs = header.source === 'member' ? (header.historyEndMs ?? header.savedMs) : 0;
  const endMs = Math.max(header.wallTimeMs + 1, upToDateMs);
  // A backup from before the first write would otherwise cover every earlier time, even a mistyped year.
  return { startMs: header.revision === 0 ? endMs : startMs, endMs };
}

/** Joins the periods that overlap or touch. The result is ascending. */
export function mergePeriods(periods: readonly Period[]): Period[] {
  const merged: Period[] = [];
  for (const period of periods.toSorted((a, b) => a.startMs - b.startMs)) {
    const last = merged.at(-1);
    if (last === undefined || period.startMs > last.endMs + 1) merged.push(period);
    else merged[merged.length - 1] = { startMs: last.startMs, endMs: Math.max(last.endMs, period.endMs) };
  }
  return merged;
}

/** The times between the first and the last period that none covers, ascending. */
export function findGaps(periods: readonly Period[]): Period[] {
  const merged = mergePeriods(periods);
  return merged.flatMap(({ endMs }, at) => {
    const next = merged[at + 1];
    return next === undefined ? [] : [{ startMs: endMs, endMs: next.startMs }];
  });
}

/** Formats a time with its milliseconds, so that the ends of a period can be passed to `--time` as they are. */
export function formatTime(ms: number): string {
  const date = new Date(ms);
  return Number.isNaN(date.getTime()) ? `${ms} ms after 1970` : date.toISOString();
}

export function formatPeriod({ startMs, endMs }: Period): string {
  return `${formatTime(startMs)} to ${formatTime(endMs)}`;
}

const zonedTimePattern =
  /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(?::(\d\d)(?:[.,](\d+))?)? ?(?:Z|UTC|([+-])([01]\d|2[0-3])(?::?([0-5]\d))?)$/i;

/** Parses an ISO 8601 time that has a zone, and rounds it down to milliseconds. Returns `undefined` for any other text. */
export function parseZonedTime(text: string): number | undefined {
  const [, day, minute, second = '00', fraction = '', sign, zoneHours = '0', zoneMinutes = '0'] =
    zonedTimePattern.exec(text) ?? [];
  const local = `${day}T${minute}:${second}.${fraction.padEnd(3, '0').slice(0, 3)}Z`;
  const localMs = Date.parse(local);
  // `Date.parse` takes 30 February for a day in March.
  if (formatTime(localMs) !== local) return undefined;
  return localMs - (sign === '-' ? -1 : 1) * (60 * Number(zoneHours) + Number(zoneMinutes)) * 60_000;
}
