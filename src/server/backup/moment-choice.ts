// Decides which backups can restore a moment, and explains a refusal with the periods that are available.

import type { BackupHeader } from '../../backup/header.js';
import { KvorumError } from '../../base/errors.js';
import type { BackupSummary } from './catalog.js';
import { formatPeriod, formatTime, mergePeriods } from './periods.js';

export type Moment = { readonly revision: number } | { readonly timeMs: number };

export interface CatalogEntry extends BackupSummary {
  readonly file: string;
}

const listedItemsMax = 20;

/** The backups of one cluster. `wanted` is its name, or the start of its id. Throws `CONFIG` unless exactly one fits. */
export function selectCluster(backups: readonly CatalogEntry[], wanted: string | undefined): CatalogEntry[] {
  const fitting = backups.filter(
    ({ header }) => wanted === undefined || header.clusterId.startsWith(wanted) || header.clusterName === wanted,
  );
  const clusterCount = new Set(fitting.map(({ header }) => header.clusterId)).size;
  if (clusterCount === 1) return fitting;
  if (clusterCount === 0) throw refusalError(`no backup is from the cluster ${wanted}`, backups);
  throw refusalError(`the backups are from ${clusterCount} clusters: give the id of one in --source-cluster`, fitting);
}

/**
 * The backups that cover the moment, best first. Complete backups come before salvaged ones, and committed data before
 * the log of a stopped node. Among equals the oldest wins, because it has the most history before the moment.
 */
export function backupsCovering(backups: readonly CatalogEntry[], moment: Moment): CatalogEntry[] {
  const rank = ({ header }: CatalogEntry): number[] => [
    Number(header.salvage !== undefined),
    Number(header.commitIndex < header.index),
    // Between its last entry and its date, a backup relies on the clock of the node that saved it.
    Number('timeMs' in moment && header.wallTimeMs < moment.timeMs),
    'timeMs' in moment && header.wallTimeMs < moment.timeMs ? -header.index : header.index,
    header.compactedRevision,
  ];
  const compare = (a: number[], b: number[]): number => a.map((value, at) => value - (b[at] ?? 0)).find(Boolean) ?? 0;
  return backups.filter((backup) => covers(backup, moment)).sort((a, b) => compare(rank(a), rank(b)));
}

function covers({ header, period }: CatalogEntry, moment: Moment): boolean {
  if (period === undefined) return false;
  if ('revision' in moment) return header.compactedRevision <= moment.revision && moment.revision <= header.revision;
  return period.startMs <= moment.timeMs && moment.timeMs <= period.endMs;
}

export function isAfterAll(backups: readonly CatalogEntry[], moment: Moment): boolean {
  return backups.every(({ header, period }) =>
    'revision' in moment ? header.revision < moment.revision : period !== undefined && period.endMs < moment.timeMs,
  );
}

export function describeMoment(moment: Moment): string {
  return 'revision' in moment ? `revision ${moment.revision}` : formatTime(moment.timeMs);
}

/** A `CONFIG` error that states the problem, followed by what each cluster's backups cover. */
export function refusalError(problem: string, backups: readonly CatalogEntry[]): KvorumError {
  const usable = backups.filter(({ period }) => period !== undefined);
  const clusterIds = [...new Set(usable.map(({ header }) => header.clusterId))];
  const coverage = clusterIds.map((id) => describeCoverage(usable.filter(({ header }) => header.clusterId === id)));
  const note = usable.some(({ header }) => header.currentOnly)
    ? ' A backup that was saved with --current-only has no history, and covers only its own moment.'
    : '';
  return new KvorumError('CONFIG', `${problem}. Available: ${abbreviate(coverage).join('; ') || 'nothing'}.${note}`);
}

function describeCoverage(backups: readonly CatalogEntry[]): string {
  const headers = backups.map(({ header }) => header);
  const periods = mergePeriods(backups.flatMap(({ period }) => period ?? [])).map(formatPeriod);
  const { clusterId, clusterName } = headers[0] ?? {};
  const cluster = clusterName === null ? clusterId : `${clusterId} (${clusterName})`;
  const revisions = abbreviate(revisionRanges(headers)).join(', ');
  return `cluster ${cluster} from ${abbreviate(periods).join(', from ')}, with revisions ${revisions}`;
}

function revisionRanges(headers: readonly BackupHeader[]): string[] {
  const ranges: { first: number; last: number }[] = [];
  for (const { compactedRevision, revision } of headers.toSorted((a, b) => a.compactedRevision - b.compactedRevision)) {
    const range = ranges.at(-1);
    if (range !== undefined && compactedRevision <= range.last + 1) range.last = Math.max(range.last, revision);
    else ranges.push({ first: Math.min(Math.max(1, compactedRevision), revision), last: revision });
  }
  return ranges.map(({ first, last }) => (first === last ? String(first) : `${first} to ${last}`));
}

/** Keeps the last items, which are the newest. */
function abbreviate(items: readonly string[]): readonly string[] {
  if (items.length <= listedItemsMax) return items;
  return [`${items.length - listedItemsMax} others (see kvorum backup inspect)`, ...items.slice(-listedItemsMax)];
}
