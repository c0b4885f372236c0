// The texts with which errors, the status and the log describe a lack of space.

import type { Millis } from '../../base/env.js';
import { formatBytes } from '../../base/units.js';
import type { DebtCause } from './core/debt-trend.js';
import type { HistoryDropped, HistoryKept } from './core/history-dropper.js';

export const explanationByDebtCause: Readonly<Record<DebtCause, string>> = {
  backup: 'backups block its deletion',
  snapshot: 'a snapshot transfer blocks its deletion',
  store: 'the store deletes it too slowly',
};

export const explanationByReason: Readonly<Record<HistoryKept['reason'], string>> = {
  notTheCause: 'dropping history would not free that much: free or enlarge its volume',
  tooRecent: 'the remaining history will be dropped once it is a minute old',
  turnedOff: 'dropHistoryOnLowDisk is off: run kvorum compact, or enlarge its volume',
};

/** Deleting keys is advised only if that can end the shortage. The log has already given way. */
export function adviseOnFullDisk(neededBytes: number, storeBytes: number): string {
  const need = `free ${formatBytes(neededBytes)} of disk space`;
  if (storeBytes >= neededBytes) return `${need}, or delete keys and run kvorum compact`;
  return `${need} or enlarge the volume; deleting keys cannot help, because the store takes only ${formatBytes(storeBytes)}`;
}

export function describeDroppedHistory(drop: HistoryDropped): string {
  const { member, fromRevision, revision, fromMs, throughMs, freedBytes } = drop;
  const period = `from ${formatTime(fromMs)} to ${formatTime(throughMs)} (revisions ${fromRevision} to ${revision - 1})`;
  return `the history ${period} was dropped to free ${formatBytes(freedBytes)}, because node ${member} was short of disk space`;
}

export function describeKeptHistory({ member, reason, neededBytes }: HistoryKept): string {
  return `node ${member} needs ${formatBytes(neededBytes)} more disk space, and ${explanationByReason[reason]}`;
}

export function formatTime(wallMs: Millis): string {
  return new Date(wallMs).toISOString().replace(/\.\d+Z$/, 'Z');
}
