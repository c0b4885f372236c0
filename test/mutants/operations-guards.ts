// Mutants of the guards around a mirror's switch-over, encrypted backups, restores and rollouts.

import type { Mutant } from './mutant.js';

type Row = readonly [name: string, file: string, find: string, replace: string, testFile: string, test: string];

const mirrorTests = 'test/cli/mirror.slow.test.ts';
const backupTests = 'test/server/backup/scheduled-backups.test.ts';
const once = 'cli/commands/restore-once.ts';
const onceTests = 'test/cli/restore-once.e2e.test.ts';
const rollout = 'cli/commands/member-rollout.ts';
const rolloutTests = 'test/cli/check-rollout.test.ts';

const rows: readonly Row[] = [
  [
    'a switch-over does not wait for writers',
    'mirror/mirror.ts',
    'let leftMs = quietMs;',
    'let leftMs = 0;',
    mirrorTests,
    'a switch-over fails and can be repeated if a client puts a key',
  ],
  [
    'a switch-over overlooks deletes',
    'mirror/source-writes.ts',
    'if (fromRevision === 0) return;',
    'return;',
    mirrorTests,
    'a switch-over fails and can be repeated if a client deletes a key',
  ],
  [
    'an encrypted backup is trusted without its digest',
    'server/backup/encrypted-file.ts',
    'if (name.endsWith(digest.nameSuffix(savedMs))) return;',
    'return;',
    backupTests,
    'retention counts only intact encrypted backups, and spares those of other clusters',
  ],
  [
    'a restore takes a silent node for an empty one',
    once,
    'if (unknown.length === 0) return true;',
    'return true;',
    onceTests,
    'a node that is down is awaited, and prevents the restore if it has data',
  ],
  [
    'a restore ignores its record',
    once,
    'if (existsSync(recordFile)) {',
    'if (false) {',
    onceTests,
    'a recorded restore is not repeated although all nodes are empty',
  ],
  [
    'a rollout starts without a spare voter',
    rollout,
    'failuresTolerated > 0 ||',
    'failuresTolerated >= 0 ||',
    rolloutTests,
    'a rollout with one of three down',
  ],
  [
    'a rollout drops members',
    rollout,
    'if (dropped.length > 0) {',
    'if (false) {',
    rolloutTests,
    'a rollout with fewer nodes than members',
  ],
];

export const operationsGuardMutants: readonly Mutant[] = rows.map(
  ([name, file, find, replace, testFile, test], at) => ({
    id: `CH${at + 1}`,
    name,
    edits: [{ file, find, replace }],
    test: { file: testFile, name: test },
  }),
);
