// Finds the periods in which a leader's wrong clock has made the times of a backup's revisions uncertain.
//
// Cluster time never runs faster than real time, so with correct clocks the offset of wall time from cluster time never
// falls. It rises while the cluster is down. Logged wall time never goes back, so it stands still, and the offset falls,
// after a clock that was ahead and under one that is behind. The fall does not show which of the two happened, so the
// periods of both count unless the surrounding offsets decide.
//
// For example, a leader whose clock is 60 s ahead writes the second of these readings, and a correct one the others:
//
//   cluster time (s)     100     110     140     180
//   wall time (s)      1,100   1,170   1,170   1,180
//   offset (s)         1,000   1,060   1,030   1,000
//
// The offset falls from 1,060 to the 1,000 that it had before, so a clock may have been ahead. The uncertain period
// begins after the true time of the second reading, 110 + 1,000 = 1,110 s, and ends a second after the last wrong time,
// at 1,171 s. If the offset later returned to 1,060, the rise could also be a minute of downtime, and the fall a clock
// that was behind. A second period would then begin after 1,170 s.

import type { BackupHeader } from '../../backup/header.js';
import { clusterTimeJumpMs } from '../../kv/backup/writer.js';
import type { EntryTimes } from '../../kv/commands.js';
import { revisionTimeIntervalMs } from '../../kv/tables/revision-times.js';
import type { Period } from './periods.js';

export type BackupClocks = Pick<BackupHeader, 'clusterTimeMs' | 'wallTimeMs' | 'savedMs' | 'earlierIds'>;

interface Reading extends EntryTimes {
  /** The wall time is that of the node that saved a backup, and is earlier than the logged one. */
  readonly isSaveTime?: boolean;
}

/** Smaller errors count as the usual skew between clocks. */
const toleranceMs = 2_000;
/** How much the offset may fall between two readings of correct clocks: a fixed amount, and a share of their distance. */
const jitterMs = 50;
const driftRateMax = 0.0002;

/**
 * `laterBackups` are those of the same cluster, oldest first. A backup that was saved while the clock was still wrong
 * holds no sign of that itself. A period may be open at either end.
 */
export function findUncertainPeriods(
  backup: BackupClocks,
  times: readonly EntryTimes[],
  laterBackups: readonly BackupClocks[],
): Period[] {
  const own = [...times, backup];
  const readings = removeRestoreJumps(
    [...own, ...[backup, ...laterBackups].map(toEndReading)],
    backup.earlierIds.length,
  );
  const periods: Period[] = [];
  const savedOffsetMs = backup.savedMs - (readings[times.length] ?? backup).clusterTimeMs;
  for (const { from, to, first, last } of findFalls(readings)) {
    const fall = readings.slice(from, to + 1);
    const [highMs, lowMs] = [offsetMs(first), offsetMs(last)];
    const beforeRise = readings.findLastIndex((reading, at) => at < from && offsetMs(reading) <= lowMs + toleranceMs);
    const recovery = readings.findIndex((reading, at) => at > to && offsetMs(reading) >= highMs - toleranceMs);
    const mayBeAhead = beforeRise >= 0 || recovery < 0 || fall.some(({ isSaveTime }) => isSaveTime === true);
    if (mayBeAhead && beforeRise + 1 < own.length) {
      const [trusted, suspect = first] = [readings[beforeRise], readings[beforeRise + 1]];
      const latestMs = fall
        .filter((reading) => offsetMs(reading) > lowMs + jitterMs)
        .reduce((latest, { wallTimeMs }) => Math.max(latest, wallTimeMs), 0);
      const startMs = trusted === undefined ? -Infinity : suspect.clusterTimeMs + offsetMs(trusted) + 1;
      periods.push({ startMs, endMs: latestMs + revisionTimeIntervalMs });
    }
    const mayBeBehind = recovery >= 0 || savedOffsetMs >= highMs - toleranceMs;
    const beginsInBackup = fall.some((reading, at) => from + at < own.length && offsetMs(reading) < highMs - jitterMs);
    if (mayBeBehind && beginsInBackup) {
      const { clusterTimeMs } = readings[recovery < 0 ? times.length : recovery - 1] ?? last;
      const endMs = clusterTimeMs + Math.max(highMs, offsetMs(readings[recovery] ?? first)) + revisionTimeIntervalMs;
      periods.push({ startMs: first.wallTimeMs + 1, endMs });
    }
  }
  // After its last entry, a backup relies on the clock of the node that saved it.
  if (laterBackups.some(({ savedMs }) => savedMs < backup.savedMs - toleranceMs))
    periods.push({ startMs: backup.wallTimeMs + 2, endMs: Infinity });
  return periods;
}

function offsetMs({ wallTimeMs, clusterTimeMs }: EntryTimes): number {
  return wallTimeMs - clusterTimeMs;
}

/** A backup's last entry cannot have been written after the backup was saved. */
function toEndReading({ clusterTimeMs, wallTimeMs, savedMs }: BackupClocks): Reading {
  const isSaveTime = savedMs < wallTimeMs - toleranceMs;
  return { clusterTimeMs, wallTimeMs: isSaveTime ? savedMs : wallTimeMs, isSaveTime };
}

/** Each restore advances cluster time on purpose, which would look like a wrong clock. */
function removeRestoreJumps(readings: readonly Reading[], restoreCount: number): Reading[] {
  let removedMs = 0;
  return readings.map((reading, at) => {
    const before = readings[at - 1] ?? reading;
    const mayBeRestore =
      reading.clusterTimeMs - before.clusterTimeMs >= clusterTimeJumpMs && reading.wallTimeMs > before.wallTimeMs;
    const fallMs = Math.max(0, offsetMs(before) - offsetMs(reading));
    if (mayBeRestore) removedMs = Math.min(removedMs + fallMs, restoreCount * clusterTimeJumpMs);
    return { ...reading, clusterTimeMs: reading.clusterTimeMs - removedMs };
  });
}

/** Yields each run of readings over which the offset falls by more than the tolerance, with its indexes and ends. */
function* findFalls(
  readings: readonly Reading[],
): Generator<{ from: number; to: number; first: Reading; last: Reading }> {
  let from = 0;
  for (const [to, last] of readings.entries()) {
    const next = readings[to + 1];
    if (next !== undefined && isFalling(last, next)) continue;
    const first = readings[from] ?? last;
    if (offsetMs(first) - offsetMs(last) > toleranceMs) yield { from, to, first, last };
    from = to + 1;
  }
}

function isFalling(reading: Reading, next: Reading): boolean {
  const allowedMs = jitterMs + driftRateMax * (next.clusterTimeMs - reading.clusterTimeMs);
  return next.wallTimeMs <= reading.wallTimeMs || offsetMs(reading) - offsetMs(next) > allowedMs;
}
