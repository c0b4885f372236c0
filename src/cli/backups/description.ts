// Formats the metadata of a backup as text or JSON.

import type { BackupTotals } from '../../backup/bodies.js';
import type { BackupHeader } from '../../client/index.js';
import { escapeControls } from '../../base/escapes.js';
import { countOf } from '../../base/plural.js';
import { formatBytes, formatDuration } from '../../base/units.js';
import { formatPeriod, type Period } from '../../server/backup/periods.js';
import { alignColumns } from '../terminal/output.js';

/** What has been read from a backup file. */
export interface InspectedBackup {
  readonly file: string;
  /** The file size. */
  readonly sizeBytes: number;
  readonly header: BackupHeader;
  readonly isEncrypted?: boolean;
  /** The times that the backup can restore; `undefined` if corruption hides them. */
  readonly period?: Period | undefined;
  /** `undefined` if only the header was read. */
  readonly totals: BackupTotals | undefined;
}

export const salvageWarning = 'warning: this backup is salvaged and INCOMPLETE; a restore needs --accept-data-loss';

export const unknownPeriodText = 'unknown: the file is corrupt or truncated';

export function describeCluster({ clusterName, clusterId }: BackupHeader): string {
  return clusterName === null ? clusterId : `${clusterName} (${clusterId})`;
}

/** The backup's metadata as a two-column table. */
export function metadataLines(backup: InspectedBackup, nowMs: number): string[] {
  const { sizeBytes, header, period, totals, isEncrypted } = backup;
  const { revision, compactedRevision, currentOnly, nodeId, source, term, index, formatLevel } = header;
  const from = source === 'member' ? `node ${nodeId}, which was running` : `the data directory of node ${nodeId}`;
  const history = currentOnly
    ? 'none: current values only'
    : compactedRevision === 0
      ? 'from the first revision on'
      : `from revision ${compactedRevision} on`;
  const rows = [
    ['cluster', describeCluster(header)],
    ['from', from],
    ...salvageRows(header),
    ['saved', `${formatDate(header.savedMs)}, ${formatDuration(nowMs - header.savedMs)} ago`],
    ['revision', String(revision)],
    ['history', history],
    ['covers', period === undefined ? unknownPeriodText : formatPeriod(period)],
    ...(header.keepsRevisions === true
      ? [['migration', 'from the first release (data format 1): a restore keeps the revisions']]
      : []),
    [
      'log',
      `up to log index ${index} (term ${term})${header.wallTimeMs > 0 ? `, written ${formatDate(header.wallTimeMs)}` : ''}`,
    ],
    ...uncommittedEntriesRows(header),
    ['format level', String(formatLevel)],
    ['size', formatBytes(sizeBytes)],
    ...(isEncrypted === true ? [['encryption', 'age']] : []),
  ];
  rows.push(['holds', totals === undefined ? 'not read (run kvorum backup verify)' : describeContents(totals)]);
  return alignColumns(rows);
}

function salvageRows({ salvage }: BackupHeader): string[][] {
  if (salvage === undefined) return [];
  const keys = `INCOMPLETE; ${salvage.affectedKeys} keys were listed as missing or uncertain`;
  return [['salvaged', keys], ...salvage.lost.map((text) => ['lost', escapeControls(text)])];
}

function uncommittedEntriesRows({ source, index, commitIndex }: BackupHeader): string[][] {
  if (source === 'member') return [];
  const open = index - commitIndex;
  if (open === 0) return [['committed', "the whole log, according to the node's commit index"]];
  const entries = open === 1 ? 'the last entry' : `the last ${open} entries`;
  return [
    [
      'committed',
      `up to log index ${commitIndex}; ${entries} may be uncommitted, with writes that were never acknowledged`,
    ],
  ];
}

export function describeContents({ versions, deletions, bytes }: BackupTotals): string {
  const counts = `${countOf(versions, 'version')} of keys and ${deletions} tombstones`;
  return `${counts}, ${formatBytes(bytes)}`;
}

export function backupToJson({
  file,
  sizeBytes,
  header,
  period,
  totals,
  isEncrypted,
}: InspectedBackup): Record<string, unknown> {
  const metadata = {
    file,
    bytes: sizeBytes,
    ...(isEncrypted === true && { encrypted: true }),
    ...header,
    ttlLeases: undefined,
    longLeases: undefined,
    period,
  };
  if (totals === undefined) return metadata;
  const { versions, deletions, revisionTimes: moments } = totals;
  return { ...metadata, holds: { versions, deletions, moments, bytes: totals.bytes } };
}

/** Formats a time as ISO 8601, with a precision of seconds. */
export function formatDate(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z');
}
