// Ranks backups of one cluster by their last log entry, as Raft compares candidates in an election. After the
// loss of a majority, the highest-ranked backup is the one to restore.

import type { BackupHeader } from './header.js';

/** Groups backups by cluster, the most up-to-date first. Backups of different clusters are not comparable. */
export function rankBackups<Backup extends { readonly header: BackupHeader }>(backups: readonly Backup[]): Backup[][] {
  const byCluster = new Map<string, Backup[]>();
  for (const backup of backups) {
    const { clusterId } = backup.header;
    byCluster.set(clusterId, [...(byCluster.get(clusterId) ?? []), backup]);
  }
  return [...byCluster.values()].map((ofOne) => ofOne.sort((a, b) => compareBackups(b.header, a.header)));
}

/** Positive if `a` is more up to date than `b`. A salvaged backup ranks below every complete one. */
export function compareBackups(a: BackupHeader, b: BackupHeader): number {
  const completeness = Number(a.salvage === undefined) - Number(b.salvage === undefined);
  return completeness || a.term - b.term || a.index - b.index || Number(b.currentOnly) - Number(a.currentOnly);
}
