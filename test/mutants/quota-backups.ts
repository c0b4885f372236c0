// Mutants of the saved size and the verification of backups.

import type { Mutant } from './mutant.js';

type Row = readonly [name: string, file: string, find: string, replace: string, testFile: string, test: string];

const quotaTests = 'test/server/resources/store-quota.slow.test.ts';
const verifierTests = 'test/backup/verifier.slow.test.ts';
const altered = 'a backup with correct checksums is rejected for each kind of missing or altered content';

const rows: readonly Row[] = [
  [
    'verification ignores the content hash',
    'backup/verifier.ts',
    'return checkContentMatchesHeader(this.requiredHeader, this.position.revision, content);',
    'return;',
    verifierTests,
    altered,
  ],
  [
    'verification accepts a gap in history',
    'backup/verifier.ts',
    'this.checkPositions(part.versions);',
    'this.position = part.versions.at(-1) ?? this.position;',
    verifierTests,
    altered,
  ],
  [
    'retention counts an invalid backup',
    'server/backup/backup-directory.ts',
    '(await this.isRestorable(file, header, step))',
    'true',
    'test/server/backup/scheduled-backups.test.ts',
    'retention does not count a backup that cannot be restored',
  ],
  [
    'a flush does not save the size',
    'kv/state-machine.ts',
    'this.dataSize.save(operations, this.txn.contentHash);',
    '',
    quotaTests,
    'the quota holds from the first write after a restart',
  ],
  [
    'an outdated size is trusted',
    'kv/data-size.ts',
    'saved?.isCurrent === true',
    'saved !== undefined',
    quotaTests,
    'a size that an older release has outdated is measured again',
  ],
  [
    'a key that is deleted twice is credited twice',
    'kv/growth.ts',
    'if (this.freedKeys.has(key)) return 0;',
    '',
    quotaTests,
    'writes that do not grow the data are admitted, however large',
  ],
  [
    'a hung directory passes for a node that is catching up',
    'server/backup/pending-backup.ts',
    'return isAwaitingFirstChunk && (',
    'return (',
    'test/server/backup/scheduled-backups.test.ts',
    'a hung directory is reported, releases the store, gets no second attempt and does not block a stop',
  ],
];

export const quotaBackupMutants: readonly Mutant[] = rows.map(([name, file, find, replace, testFile, test], at) => ({
  id: `QB${at + 1}`,
  name,
  edits: [{ file, find, replace }],
  test: { file: testFile, name: test },
}));
