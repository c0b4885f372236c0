// Part of salvage, the offline backup of a corrupt data directory (salvage.ts). Decides which entries of a
// corrupt log can be applied, and reports the others.

import { visitTouchedKeys } from '../../kv/operations/index.js';
import type { ByteString } from '../../base/bytes.js';
import { currentFormatSupport } from '../../kv/format-level.js';
import type { LogEntry, LogIndex } from '../../raft/types.js';
import type { ReadOnlyWal } from '../../storage/wal/read-only-wal.js';
import type { SalvagedLog } from '../../storage/wal/salvage.js';
import { decodeEntryPayload } from '../../wire/commands/entry-codec.js';
import type { SalvageReport } from './salvage-report.js';

const entriesPerPage = 1_024;

/**
 * The entries that follow `index` without a gap. Entries after a gap are left out: applied without the
 * missing ones, they could give different results.
 */
export function contiguousLogAfter(log: SalvagedLog, index: LogIndex, term: number): ReadOnlyWal {
  const entries: LogEntry[] = [];
  for (const entry of log.entries) {
    if (entry.index <= index) continue;
    if (entry.index !== index + entries.length + 1 || entry.term < (entries.at(-1)?.term ?? term)) break;
    entries.push(entry);
  }
  const lastTerm = entries.at(-1)?.term ?? term;
  return {
    hardState: { currentTerm: lastTerm, votedFor: undefined, commitIndex: log.commitIndex },
    baseIndex: index,
    lastIndex: index + entries.length,
    lastTerm,
    entriesFrom: (first) => entries.slice(first - index - 1, first - index - 1 + entriesPerPage),
  };
}

/** Reports the entries after `savedIndex`. Returns whether a readable one changes access control. */
export function reportUnappliedEntries(log: SalvagedLog, savedIndex: LogIndex, report: SalvageReport): boolean {
  const readable = log.entries.filter(({ index }) => index > savedIndex);
  const unreadable = Math.max(0, log.lastIndex - savedIndex - readable.length);
  const anything = 'with any writes and access changes in them';
  if (log.lastIndex > savedIndex) {
    const detail = unreadable === 0 ? 'all readable' : `of which ${unreadable} are unreadable, ${anything}`;
    report.addLoss(`log entries ${savedIndex + 1} to ${log.lastIndex}, ${detail}`);
  }
  if (!log.isEndKnown || log.lastIndex < savedIndex) {
    report.addLoss(`log entries after ${Math.max(savedIndex, log.lastIndex)}, if there were any, ${anything}`);
  }
  const listed = new Set<ByteString>();
  let changesAccess = false;
  for (const { index, kind, payload } of readable) {
    const list = (access: string, key: ByteString, what: string): void => {
      if (access !== 'write' || listed.has(what + key)) return;
      listed.add(what + key);
      report.addKeyFinding('uncertain', key, `log entry ${index}, which is not applied, may write ${what}`);
    };
    for (const command of kind === 'command' ? decodeEntryPayload(payload, currentFormatSupport).commands : []) {
      if (command.kind !== 'client') continue;
      changesAccess ||= command.operation.kind === 'changeAccess';
      visitTouchedKeys(command.operation, {
        visitKey: (access, key) => list(access, key, 'it'),
        visitRange: (access, start) => list(access, start, 'a range that starts with it'),
      });
    }
  }
  if (changesAccess) report.addLoss('changes to access control in those log entries');
  return changesAccess;
}
