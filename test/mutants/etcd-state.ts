// Mutants of the state machine's support for the etcd API, and of that API's authentication.

import type { KillingTest, Mutant } from './mutant.js';

const level = (name: string): KillingTest => ({ file: 'test/kv/etcd-level.slow.test.ts', name });
const auth = (name: string): KillingTest => ({ file: 'test/gateway/etcd/auth.slow.test.ts', name });

export const etcdStateMutants: readonly Mutant[] = [
  {
    id: 'ES1',
    name: 'the options of the etcd API are applied at an older format level',
    test: level('needs format level 9'),
    edits: [{ file: 'kv/format-level.ts', find: 'etcdOption: etcdApiLevel,', replace: 'etcdOption: 7,' }],
  },
  {
    id: 'ES2',
    name: 'a follower appends an option of the etcd API in an entry of an older level',
    test: level('needs format level 9'),
    edits: [
      {
        file: 'wire/commands/entry-check.ts',
        find: 'for (const feature of found.laterFeatures) level = Math.max(level, commandLevels[feature]);',
        replace: '',
      },
    ],
  },
  {
    id: 'ES3',
    name: 'automatic compaction changes its rule before all members know the new one',
    test: level('automatic compaction keeps the changes of its revision from format level 9 on'),
    edits: [
      {
        file: 'kv/operations/cluster/compact.ts',
        find: 'formatSupport.commandLevels.etcdOption <= context.formatLevel',
        replace: 'formatSupport.commandLevels.compact <= context.formatLevel',
      },
    ],
  },
  {
    id: 'ES4',
    name: 'the kept changes of a compaction are removed after a restart',
    test: level('a watch can start at a revision whose changes were kept, also after a restart and a snapshot'),
    edits: [
      {
        file: 'kv/state-machine.ts',
        find: 'prunedRevision: computePrunedRevision(applied)',
        replace: 'prunedRevision: Math.max(computePrunedRevision(applied), applied.compactedRevision)',
      },
    ],
  },
  {
    id: 'ES5',
    name: 'garbage collection removes the kept changes of a compaction',
    test: level('a watch can start at a revision whose changes were kept, also after a restart and a snapshot'),
    edits: [
      {
        file: 'kv/state-machine.ts',
        find: 'this.frozenState = this.appliedState; return',
        replace:
          'this.frozenState = { ...this.appliedState, prunedRevision: this.appliedState.compactedRevision }; return',
      },
    ],
  },
  {
    id: 'ES6',
    name: 'a restored store has an unexplained gap after an empty first revision',
    test: level('an empty first revision and 2 writes survive a restart, a snapshot and a restore'),
    edits: [{ file: 'kv/backup/reader.ts', find: '=== undefined ? 1 : 0;', replace: '=== undefined ? 0 : 0;' }],
  },
  {
    id: 'ES7',
    name: 'a restart forgets that the store has large values',
    test: level('a backup has version 2 only if its store has had a large value'),
    edits: [
      {
        file: 'kv/state-machine.ts',
        find: 'this.txn.hasLargeValues = applied.hasLargeValues === true;',
        replace: '',
      },
    ],
  },
  {
    id: 'ES8',
    name: 'each bulk delete of a transaction gets the whole limit',
    test: level('the bulk deletes of a transaction share one limit, and delete nothing above it'),
    edits: [{ file: 'kv/operations/transactions/plan.ts', find: 'this.bulkBytes += load.foundBytes;', replace: '' }],
  },
  {
    id: 'ES9',
    name: 'a failed readable step does not reject its transaction',
    test: level(
      'a retry of a transaction that was rejected for its readable step gets the same result after a restart',
    ),
    edits: [
      { file: 'kv/operations/transactions/plan.ts', find: 'this.writeRejection ??= this.readRejection;', replace: '' },
    ],
  },
  {
    id: 'ES14',
    name: 'a write is applied although its response may not be read',
    test: auth('a write whose response would read without the right is refused before it takes effect'),
    edits: [
      {
        file: 'gateway/etcd/auth/caller.ts',
        find: "{ operation: 'range', privilege: 'user', keys }",
        replace: "{ operation: 'range', privilege: 'user', keys: keys.slice(0, 0) }",
      },
    ],
  },
  {
    id: 'ES15',
    name: 'the status and the members are served without a user',
    test: auth('authentication can be enabled only with a root user, and then needs a login'),
    edits: [
      {
        file: 'gateway/etcd/auth/caller.ts',
        find: 'if (principal === anonymousPrincipal || localServicePattern.test(name))',
        replace: 'if (!localServicePattern.test(name))',
      },
    ],
  },
];
