// Mutants of backing up a lost cluster and restoring it into a new one.

import type { KillingTest, Mutant } from './mutant.js';

const writer = 'kv/backup/writer.ts';
const offset = 'kv/backup/revision-offset.ts';
const pastMoment = (name: string): KillingTest => ({ file: 'test/kv/backup-moment.slow.test.ts', name });
const saved = (name: string): KillingTest => ({ file: 'test/kv/backup.test.ts', name });
/** A test that restores a backup. */
const scenario: KillingTest = {
  file: 'test/sim/restored.slow.test.ts',
  name: 'has each saved write once, and notifies every client: seed 4',
};

const again: KillingTest = {
  file: 'test/sim/restored.slow.test.ts',
  name: 'can be restored repeatedly, and needs a complete backup',
};

export const restoreMutants: readonly Mutant[] = [
  {
    id: 'BR1',
    name: 'a restored cluster reuses the revisions of the lost one',
    test: saved('loads and shows every original revision, for any batch size'),
    edits: [
      {
        file: offset,
        find: 'keepsRevisions ? 0 : Math.max(',
        replace: 'keepsRevisions ? 0 : 0 * Math.max(',
      },
    ],
  },
  {
    id: 'BR1t',
    name: 'two restores of a test cluster within one second get the same revisions',
    test: {
      file: 'test/testing/test-cluster-ready.slow.test.ts',
      name: 'backups can be restored again and again in any order, and no revision is reused',
    },
    edits: [{ file: offset, find: 'Math.max(aboveIssued,', replace: 'Math.max(0,' }],
  },
  {
    id: 'BRq1',
    name: 'a restored cluster acknowledges a write that only its first node holds',
    test: {
      file: 'test/server/api/restore-quorum.slow.test.ts',
      name: 'of 3 listed members, a majority must hold each write',
    },
    edits: [
      {
        file: 'server/api/restore-quorum.ts',
        find: 'this.copiesMin > 1 || this.heldResponses.length > 0',
        replace: 'false',
      },
    ],
  },
  {
    id: 'BRp1',
    name: 'a restore to a past moment reuses the revisions of later backups',
    test: pastMoment('continues above the newest revision of all backups, also from a migration backup'),
    edits: [{ file: offset, find: 'Math.max(newestRevision, saved.revision)', replace: 'saved.revision' }],
  },
  {
    id: 'BRp2',
    name: 'a restore to a time includes later writes whose timestamps were thinned out',
    test: pastMoment('includes no later write after the timestamps were thinned: writes rarely'),
    edits: [{ file: 'kv/backup/timeline.ts', find: 'return thinnedAtMs >=', replace: 'return -Infinity >=' }],
  },
  {
    id: 'BRp3',
    name: 'a restore at a skipped revision leaves a gap in history',
    test: pastMoment('equals a read of the original at that revision, with its history, and can go on'),
    edits: [{ file: writer, find: 'pastRevision - (pastRevision % revisionBumpUnit)', replace: 'pastRevision' }],
  },
  {
    id: 'BRp4',
    name: 'a backup claims to cover the time in which its node was catching up',
    test: {
      file: 'test/server/backup/backups.test.ts',
      name: 'does not cover the time in which it waited, because it may lack the writes of that time',
    },
    edits: [{ file: 'server/backup/periods.ts', find: 'header.historyEndMs ?? ', replace: '' }],
  },
  {
    id: 'BR1b',
    name: 'a second restore reuses the revisions of the first',
    test: saved('has higher revisions than any written after an earlier restore of any backup'),
    edits: [{ file: 'kv/revision-gaps.ts', find: ' + behindSeconds * revisionBumpUnit;', replace: ';' }],
  },
  {
    id: 'BR2',
    name: 'a restored cluster keeps the clock of the lost one, whose sessions may still be valid',
    test: saved('has no sessions or leases, and deletes leased keys at restore time, lease by lease'),
    edits: [
      {
        file: writer,
        find: 'this.clusterTimeMs = savedState.clusterTimeMs + clusterTimeJumpMs;',
        replace: 'this.clusterTimeMs = savedState.clusterTimeMs;',
      },
    ],
  },
  {
    id: 'BR3',
    name: 'a leased key outlives its lease through a restore',
    test: saved('has no sessions or leases, and deletes leased keys at restore time, lease by lease'),
    edits: [{ file: writer, find: 'if (leaseId !== 0) this.attachToLease(leaseId, key);', replace: '' }],
  },
  {
    id: 'BR4',
    name: 'a restored cluster serves history from before its first revision',
    test: saved('rejects reads before its first revision'),
    edits: [
      {
        file: writer,
        find: 'this.compactedRevision = savedState.compactedRevision + this.revisionOffset;',
        replace: 'this.compactedRevision = savedState.compactedRevision;',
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
          "this.abandonRequest(request, abandonedError(request, 'UNAVAILABLE', message, undefined));\n" +
          '    }\n    this.sessions',
        replace: 'void request, message;\n    }\n    this.sessions',
      },
    ],
  },
  {
    id: 'BR6',
    name: "clients are not notified of the restored cluster's origin",
    test: scenario,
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
      file: 'test/sim/restored.slow.test.ts',
      name: 'recovers from its directories a write that no disk recorded as committed',
    },
    edits: [
      {
        file: 'server/backup/apply-log.ts',
        find: 'enqueuedIndex < log.lastIndex ? log.entriesFrom(enqueuedIndex + 1, pageBytes) : [];',
        replace:
          'log.entriesFrom(enqueuedIndex + 1, pageBytes)' +
          '.filter(({ index }) => index <= log.hardState.commitIndex);',
      },
    ],
  },
  {
    id: 'BR8',
    name: 'the directory with the highest commit index is ranked best',
    test: {
      file: 'test/cli/backups.test.ts',
      name: 'orders by the term of the last entry, then by its index',
    },
    edits: [
      {
        file: 'backup/ranking.ts',
        find: 'a.term - b.term || a.index - b.index ||',
        replace: 'a.commitIndex - b.commitIndex ||',
      },
    ],
  },
  {
    id: 'BR9',
    name: 'a member permanently rejects a node that has not joined yet',
    test: {
      file: 'test/server/lifecycle/bootstrap.test.ts',
      name: 'in a restored cluster, only the restoring node permanently rejects a node that may be about to join',
    },
    edits: [
      {
        file: 'server/cluster/identity.ts',
        find: 'if (bootstrap.earlierIds !== undefined && view.mayBeAwaitedJoiner(hello.nodeId)) {',
        replace: 'if (bootstrap.members.length === 0) {',
      },
    ],
  },
  {
    id: 'BR10',
    name: 'a client keeps its session across a restore',
    test: {
      file: 'test/sim/restored.slow.test.ts',
      name: 'accepts no write in a session of the lost cluster',
    },
    edits: [{ file: 'client/engine/engine.ts', find: 'this.sessions.dropAll();', replace: '' }],
  },
  {
    id: 'BR11',
    name: 'every node that is given a backup bootstraps a cluster',
    test: {
      file: 'test/server/backup/restore-start.test.ts',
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
    id: 'RCV1',
    name: 'a restore trusts the clock above a cluster that was ahead of it',
    test: {
      file: 'test/server/backup/restore-moment.slow.test.ts',
      name: "another cluster's backup needs no margin if it kept to the clock; short: false",
    },
    edits: [{ file: 'kv/backup/revision-offset.ts', find: 'return wasWithinRule &&', replace: 'return' }],
  },
  {
    id: 'RCV2',
    name: 'a restore trusts the times of a wrong clock',
    test: {
      file: 'test/server/backup/restore-moment.slow.test.ts',
      name: 'a time is refused if the logged time was ahead, and a revision is not',
    },
    edits: [{ file: 'server/backup/moment-source.ts', find: 'if (period !== undefined)', replace: 'if (false)' }],
  },
  {
    id: 'RCV3',
    name: 'a restore continues after a failed batch',
    test: {
      file: 'test/server/backup/restore.test.ts',
      name: 'fails whichever batch fails, although it builds the next one meanwhile',
    },
    edits: [{ file: 'server/backup/pipelined-writer.ts', find: 'return started(earlierError);', replace: ';' }],
  },
];
