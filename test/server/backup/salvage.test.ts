// The rules of a salvage that need no corrupt directory: gaps in the log, and the mark on the backup.

import { expect, test } from 'vitest';
import { requiredFormatVersion } from '../../../src/backup/header.js';
import { rankBackups } from '../../../src/backup/ranking.js';
import { checkDataLossAccepted } from '../../../src/server/backup/restore.js';
import { contiguousLogAfter, reportUnappliedEntries } from '../../../src/server/backup/salvage-log.js';
import { SalvageReport } from '../../../src/server/backup/salvage-report.js';
import type { SalvagedLog } from '../../../src/storage/wal/salvage.js';
import { encodeCommand } from '../../../src/wire/commands/command-codec.js';
import { encodeEntryPayload } from '../../../src/wire/commands/entry-codec.js';
import { header } from '../../backup/samples.js';
import { command, put } from '../../kv/helpers.js';

function logOf(indexes: number[], isEndKnown: boolean): SalvagedLog {
  const times = { clusterTimeMs: 1, wallTimeMs: 1 };
  const entries = indexes.map((index) => {
    const payload = encodeEntryPayload(times, 1, [encodeCommand(command(put(`k${index}`, 'v'), index))]);
    return { index, term: 1, kind: 'command' as const, payload };
  });
  return { owner: undefined, entries, lastIndex: indexes.at(-1) ?? 0, commitIndex: 0, isEndKnown, problems: [] };
}

test('entries after a gap in the log are not applied, and their keys are listed', () => {
  const log = logOf([4, 5, 6, 8], true);
  expect(
    contiguousLogAfter(log, 4, 1)
      .entriesFrom(5, Infinity)
      .map(({ index }) => index),
  ).toEqual([5, 6]);
  const report = new SalvageReport();
  reportUnappliedEntries(log, 6, report);
  expect(report.findings).toMatchObject([
    { kind: 'lost', text: expect.stringContaining('7 to 8, of which 1 are unreadable') as string },
    { kind: 'uncertain', key: 'k8' },
  ]);
});

test('a backup is complete only if the end of the log is readable', () => {
  const isComplete = [true, false].map((hasEnd) => {
    const report = new SalvageReport();
    reportUnappliedEntries(logOf([4, 5], hasEnd), 5, report);
    return report.summary === undefined;
  });
  expect(isComplete).toEqual([true, false]);
});

test('a salvaged backup cannot pass for a complete one', () => {
  const salvaged = {
    ...header,
    index: 99,
    salvage: { lost: ['history'], affectedKeys: 0, isAccessLost: false },
  };
  expect(() => checkDataLossAccepted(salvaged)).toThrow('incomplete (lost: history)');
  expect(() => checkDataLossAccepted(salvaged, true)).not.toThrow();
  expect(requiredFormatVersion(salvaged)).toBe(3);
  expect(rankBackups([{ header: salvaged }, { header }])).toEqual([[{ header }, { header: salvaged }]]);
});

test('the loss of access control needs consent, and is recorded', () => {
  const report = new SalvageReport();
  expect(() => report.recordAccessLoss(false)).toThrow('--without-access-control');
  report.recordAccessLoss(true);
  expect(report.summary?.isAccessLost).toBe(true);
});
