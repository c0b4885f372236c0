// Mutants of the store quota, scheduled backups and salvage.

import { mutant, type Mutant, type TestReference } from './mutant.js';

const ofQuota = (name: string): TestReference => ['test/server/resources/store-quota.slow.test.ts', name];
const ofSchedule = (name: string): TestReference => ['test/server/backup/scheduled-backups.test.ts', name];
const ofSalvage = (name: string): TestReference => ['test/server/backup/salvage.test.ts', name];

const directory = 'server/backup/backup-directory.ts';
const retention = ofSchedule('retention deletes only older backups of the same node and cluster');
const levels = ofQuota(
  'the quota warns, then rejects writes that add data, and a delete clears it without a compaction',
);
const marked = ofSalvage('a salvaged backup cannot pass for a complete one');

export const dataProtectionMutants: readonly Mutant[] = [
  mutant(
    'DP2',
    'a delete frees no quota',
    ['kv/write-txn.ts', 'this.growthBytes -= entryDataBytes(key, existing.valueBytes);', ''],
    levels,
  ),
  mutant(
    'DP4',
    'retention trusts the name of a file',
    [directory, ' || !this.isOwnBackup(name, header)) continue', ') continue'],
    retention,
  ),
  mutant(
    'DP5',
    "retention deletes another cluster's backups",
    [directory, 'clusterId === this.options.clusterId && ', ''],
    retention,
  ),
  mutant(
    'DP6',
    'a scheduled backup is not verified',
    [directory, 'const header = await this.verifyPlain(path, step);', 'const header = await readHeader(path);'],
    ofSchedule('a backup that fails verification gets no name, and a corrupt one is not the newest'),
  ),
  mutant(
    'DP7',
    "a scheduled backup may fill the node's disk",
    [directory, 'bavail * frsize >= reservedBytes + syncIntervalBytes', 'true'],
    ofSchedule("a backup does not take the last space of the node's own disk"),
  ),
  mutant(
    'DP8',
    'a salvaged backup is restored without consent',
    ['server/backup/restore.ts', 'salvage === undefined || acceptDataLoss', 'salvage === undefined || true'],
    marked,
  ),
  mutant(
    'DP9',
    'an older release can read a salvaged backup',
    ['backup/header.ts', 'if (header.salvage !== undefined) return 3;', ''],
    marked,
  ),
  mutant(
    'DP10',
    'a salvage applies entries after a gap',
    ['server/backup/salvage-log.ts', 'entry.index !== index + entries.length + 1 || ', ''],
    ofSalvage('entries after a gap in the log are not applied, and their keys are listed'),
  ),
  mutant(
    'DP11',
    'a salvage drops access control without consent',
    ['server/backup/salvage-report.ts', 'if (!isAllowed) {', 'if (false) {'],
    ofSalvage('the loss of access control needs consent, and is recorded'),
  ),
];
