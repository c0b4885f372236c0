// Mutants of backing up a lost cluster and restoring it into a new one.

import type { KillingTest, Mutant } from './mutant.js';

const writer = 'kv/saved/writer.ts';
const saved = (name: string): KillingTest => ({ file: 'test/kv/saved.test.ts', name });
/** A test that restores a backup. */
const story: KillingTest = {
  file: 'test/sim/restored.test.ts',
  name: 'has what was saved, once, and everybody hears of it: seed 4',
};

const again: KillingTest = {
  file: 'test/sim/restored.test.ts',
  name: 'may be lost again and again, and needs a whole backup',
};

export const restoreMutants: readonly Mutant[] = [
  {
    id: 'BR1',
    name: 'a restored cluster reuses the revisions of the lost one',
    test: saved('is loaded, and shows every revision as it was, however it is written'),
    edits: [
      {
        file: writer,
        find: 'marginAfterLoss(saved.revision, wallTimeMs);',
        replace: '0;',
      },
    ],
  },
  {
    id: 'BR1b',
    name: 'a second restore reuses the revisions of the first',
    test: saved('is above all that was written after an earlier restore, of whichever backup'),
    edits: [{ file: 'kv/revision-gaps.ts', find: ' + behindSeconds * revisionStep;', replace: ';' }],
  },
  {
    id: 'BR2',
    name: 'a restored cluster keeps the clock of the lost one, whose sessions may still be valid',
    test: saved('has no sessions and no leases; their keys are deleted, as of now, lease by lease'),
    edits: [
      {
        file: writer,
        find: 'this.clusterTimeMs = saved.clusterTimeMs + passedMs;',
        replace: 'this.clusterTimeMs = saved.clusterTimeMs;',
      },
    ],
  },
  {
    id: 'BR3',
    name: 'a leased key outlives its lease through a restore',
    test: saved('has no sessions and no leases; their keys are deleted, as of now, lease by lease'),
    edits: [{ file: writer, find: 'if (leaseId !== 0) this.attach(leaseId, key);', replace: '' }],
  },
  {
    id: 'BR4',
    name: 'a restored cluster serves history from before its first revision',
    test: saved('lets nobody read what was before the first revision that it knows'),
    edits: [
      {
        file: writer,
        find: 'this.compactedRevision = saved.compactedRevision + this.raisedBy;',
        replace: 'this.compactedRevision = saved.compactedRevision;',
      },
    ],
  },
  {
    id: 'BR5',
    name: 'requests pending for the lost cluster are sent to the restored one',
    test: again,
    edits: [
      {
        file: 'client/engine/engine.ts',
        find:
          "this.giveUp(request, givenUp(request, 'UNAVAILABLE', message, undefined));\n" +
          '    }\n    this.sessions',
        replace: 'void request, message;\n    }\n    this.sessions',
      },
    ],
  },
  {
    id: 'BR6',
    name: "clients are not notified of the restored cluster's origin",
    test: story,
    edits: [
      {
        file: 'client/engine/connections.ts',
        find: 'if (hello.earlierIds?.includes(ownId)) return true;',
        replace: '',
      },
    ],
  },
  {
    id: 'BR7',
    name: 'an offline backup saves only the entries known to be committed',
    test: {
      file: 'test/sim/restored.test.ts',
      name: 'has from its folders a write of which no disk knew that it was committed',
    },
    edits: [
      {
        file: 'server/backup/apply-log.ts',
        find: 'handedOut < log.lastIndex ? log.entriesFrom(handedOut + 1, pageBytes) : [];',
        replace:
          'log.entriesFrom(handedOut + 1, pageBytes)' +
          '.filter(({ index }) => index <= log.hardState.commitIndex);',
      },
    ],
  },
  {
    id: 'BR8',
    name: 'the directory with the highest commit index is ranked best',
    test: {
      file: 'test/cli/backups.test.ts',
      name: 'the one with the newest last entry is the best: by its term, then by its index',
    },
    edits: [
      {
        file: 'cli/backups/ranking.ts',
        find: 'return a.term - b.term || a.index - b.index ||',
        replace: 'return a.commitIndex - b.commitIndex ||',
      },
    ],
  },
  {
    id: 'BR9',
    name: 'a member permanently rejects a node that has not joined yet',
    test: {
      file: 'test/server/forming.test.ts',
      name: 'of a restored cluster only who began it turns away for good whom it may be about to take in',
    },
    edits: [
      {
        file: 'server/cluster/identity.ts',
        find: 'if (formed.earlierIds !== undefined && view.mayBeAdmitted(hello.nodeId)) {',
        replace: 'if (formed.members.length === 0) {',
      },
    ],
  },
  {
    id: 'BR10',
    name: 'a client keeps its session across a restore',
    test: { file: 'test/sim/restored.test.ts', name: 'gets no write in a session of the lost one' },
    edits: [{ file: 'client/engine/engine.ts', find: 'this.sessions.forget();', replace: '' }],
  },
  {
    id: 'BR11',
    name: 'every node that is given a backup bootstraps a cluster',
    test: {
      file: 'test/server/restore-start.test.ts',
      name: 'only the smallest id restores, wherever it is listed',
    },
    edits: [
      {
        file: 'server/backup/restore-node.ts',
        find: 'if (first === nodeId) return;',
        replace: 'if (first !== undefined) return;',
      },
    ],
  },
  {
    id: 'BR12',
    name: 'a mirror skips the revision after its recorded position',
    test: {
      file: 'test/cli/mirror.test.ts',
      name: 'under faults of both clusters nothing is skipped or written twice: seed 1',
    },
    edits: [
      { file: 'cli/mirror/mirror.ts', find: 'from: record.revision,', replace: 'from: record.revision + 1,' },
    ],
  },
];
