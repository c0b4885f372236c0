// Formats the periods that the backups of one cluster cover, and the gaps between them.

import { findGaps, formatPeriod, formatTime, type Period } from '../../server/backup/periods.js';
import { fitColumns, outputWidth } from '../terminal/output.js';
import { unknownPeriodText, type InspectedBackup } from './description.js';

/** A table of the periods, oldest first, followed by the gaps. */
export function coverageLines(backups: readonly InspectedBackup[]): string[] {
  const known = backups.flatMap(({ file, period }) => (period === undefined ? [] : [{ file, ...period }]));
  const rows = known
    .sort((a, b) => a.startMs - b.startMs || a.endMs - b.endMs)
    .map(({ file, startMs, endMs }) => [file, formatTime(startMs), formatTime(endMs)]);
  const unknown = backups.filter(({ period }) => period === undefined).map(({ file }) => [file, unknownPeriodText, '']);
  const gaps = findGapsInData(backups).map((gap) => `Gap: no backup covers ${formatPeriod(gap)}.`);
  return [
    ...fitColumns([['file', 'covers from', 'until'], ...rows, ...unknown], [], outputWidth()),
    ...(gaps.length > 0 ? ['', ...gaps] : known.length > 1 ? ['', 'There is no gap between these periods.'] : []),
  ];
}

/** The gap that ends where each backup's period begins, if there is one. */
export function gapsBefore(backups: readonly InspectedBackup[]): (Period | undefined)[] {
  const gaps = findGapsInData(backups);
  return backups.map(({ period }) => gaps.find(({ endMs }) => endMs === period?.startMs));
}

/** The time between a backup of a new, empty cluster and the first write is no gap, because it has nothing to restore. */
function findGapsInData(backups: readonly InspectedBackup[]): Period[] {
  return findGaps(backups.flatMap(({ header, period }) => (header.revision === 0 ? [] : (period ?? []))));
}
