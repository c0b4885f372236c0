// Formats a ranking of backups for the terminal.

import { compareBackups } from '../../backup/ranking.js';
import { fitColumns, outputWidth } from '../terminal/output.js';
import { coverageLines } from './coverage.js';
import { describeCluster, formatDate, type InspectedBackup } from './description.js';

/** Formats the ranking of two or more backups. */
export function rankingLines(clusters: readonly (readonly InspectedBackup[])[]): string[] {
  return clusters.flatMap((backups, at) => {
    const [best] = backups;
    if (best === undefined || clusters.length === 1) return formatRanking(backups);
    return [...(at === 0 ? [] : ['']), `cluster ${describeCluster(best.header)}:`, ...formatRanking(backups)];
  });
}

function formatRanking(backups: readonly InspectedBackup[]): string[] {
  const rows = backups.map(({ file, header }) => {
    const { nodeId, term, index, revision, wallTimeMs, currentOnly } = header;
    const history = currentOnly ? 'no' : 'yes';
    const name = header.salvage === undefined ? file : `${file} (salvaged)`;
    return [name, nodeId, String(term), String(index), String(revision), history, formatDate(wallTimeMs)];
  });
  const head = ['file', 'node', 'term', 'last entry', 'revision', 'history', 'written'];
  const verdict = backups.length > 1 ? ['', ...bestBackupLines(backups)] : [];
  return [...fitColumns([head, ...rows], [2, 3, 4], outputWidth()), ...verdict, '', ...coverageLines(backups)];
}

function bestBackupLines(backups: readonly InspectedBackup[]): string[] {
  const [best, next] = backups;
  if (best === undefined || next === undefined) return [];
  const { term, index, revision, commitIndex } = best.header;
  const end = `log index ${index}, term ${term}, revision ${revision}`;
  const equal = backups.filter(({ header }) => compareBackups(header, best.header) === 0);
  const names = equal.map(({ file }) => file).join(', ');
  const fact = equal.length > 1 ? `${names} are equally up to date` : `${names} is the most up to date`;
  const lines = [`${fact} (${end}).`];
  if (backups.some(({ header }) => header.salvage !== undefined)) {
    return [...lines, 'Salvaged backups are incomplete and ranked last, even if they have newer writes.'];
  }
  const sameEnd = next.header.term === term && next.header.index === index;
  if (equal.length === 1 && sameEnd)
    lines.push('Other backups end at the same log index, but were saved without history.');
  lines.push('None of these backups contains writes after that point.');
  if (commitIndex < index) {
    lines.push(`Log entries after index ${commitIndex} may be uncommitted. A restore applies them anyway.`);
  }
  return lines;
}
