// Mutants of disaster recovery: raised revisions, unfinished restores and the migration.

import type { KillingTest, Mutant } from './mutant.js';

const raise = (name: string): KillingTest => ({ file: 'test/kv/raise-revision.test.ts', name });
const model = raise('raising the revision changes only the revision, also after restarts, snapshots and restores');
const guards = (name: string): KillingTest => ({ file: 'test/server/backup/offline-guards.test.ts', name });
const legacy = (name: string): KillingTest => ({ file: 'test/compat/legacy-reader.e2e.test.ts', name });

const operation = 'kv/operations/cluster/raise-revision.ts';

export const recoveryMutants: readonly Mutant[] = [
  {
    id: 'DR1',
    name: 'a raise to a lower revision moves the revision',
    test: model,
    edits: [{ file: operation, find: 'if (revision > txn.revision) ', replace: '' }],
  },
  {
    id: 'DR2',
    name: 'a store that ends in a raise is taken for corrupt',
    test: model,
    edits: [
      { file: 'kv/state-machine.ts', find: 'if (mayFollowRevisionGap(revision)) return done(undefined);', replace: '' },
    ],
  },
  {
    id: 'DR3',
    name: 'a snapshot may skip any revisions',
    test: raise('a snapshot that lacks the first revision after raiseRevision is refused'),
    edits: [{ file: 'kv/revision-gaps.ts', find: ' && revision % revisionBumpUnit === 0', replace: '' }],
  },
  {
    id: 'DR4',
    name: 'a raise is applied while nodes of the previous release may be members',
    test: raise('raiseRevision has no effect below format level 7'),
    edits: [{ file: 'kv/format-level.ts', find: 'raiseRevision: 7,', replace: 'raiseRevision: 6,' }],
  },
  {
    id: 'DR9',
    name: 'an interrupted restore leaves a directory that looks new',
    test: guards('a restore whose input ends early leaves a directory that does not start'),
    edits: [{ file: 'server/backup/restore-node.ts', find: '  markRestore(disk);\n', replace: '' }],
  },
  {
    id: 'DR10',
    name: 'an offline backup does not hold the lock of the data directory',
    test: guards('an offline backup and a node exclude each other'),
    edits: [
      {
        file: 'storage/data-dir/lock.ts',
        find: "symlinkSync(realpathSync.native(file), join(scratch, 'LOCK'));",
        replace: '',
      },
    ],
  },
  {
    id: 'DR11',
    name: 'a migration executes a retry in the log a second time',
    test: legacy('retries and commands of ended sessions in the log write nothing'),
    edits: [{ file: 'legacy/sessions.ts', find: ' || session.executedSequences.has(sequence)', replace: '' }],
  },
];
