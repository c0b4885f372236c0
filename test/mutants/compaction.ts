// Mutants of compaction: which history is dropped, which records are deleted, and snapshots of compacted
// stores.

import { mutant, type Mutant } from './mutant.js';

const change = 'kv/write-txn.ts';
const gc = 'kv/gc.ts';
const paceTest = {
  file: 'test/server/replica/gc-pace.slow.test.ts',
  name: 'removal skips its pauses from when a compaction overtakes it until it has caught up',
};

export const compactionMutants: readonly Mutant[] = [
  {
    id: 'K1',
    name: 'a key still refers to a compacted deletion',
    edits: [
      {
        file: change,
        find: 'return head?.deleted === true && head.modRevision <= this.compactedRevision;',
        replace: 'return head?.deleted === true && head.modRevision < 0;',
      },
    ],
  },
  {
    id: 'K2',
    name: 'a key still links to compacted versions',
    test: {
      file: 'test/kv/skip-list.test.ts',
      name: 'writes no links to compacted versions, which other replicas may have removed',
    },
    edits: [
      {
        file: change,
        find: 'if (headLinks.length === 0 || this.compactedRevision === 0) return headLinks;',
        replace: 'if (headLinks.length >= 0) return headLinks;',
      },
    ],
  },
  {
    id: 'K3',
    name: 'history is removed up to the applied index, even if that is not durable',
    edits: [
      {
        file: 'kv/state-machine.ts',
        find: 'new GarbageCollector(store, () => this.durableState.prunedRevision);',
        replace: 'new GarbageCollector(store, () => Math.max(this.prunedRevision, this.durableState.prunedRevision));',
      },
    ],
  },
  {
    id: 'K4',
    name: 'the current version is removed along with the versions it superseded',
    edits: [
      {
        file: gc,
        find: '    if (deleted) batch.tombstonePositions.push(version);',
        replace: '    batch.tombstonePositions.push(version);',
      },
    ],
  },
  {
    id: 'K5',
    name: 'removing a tombstone resurrects its key',
    test: {
      file: 'test/kv/gc.test.ts',
      name: 'collecting a tombstone keeps a later tombstone of the same key',
    },
    edits: [
      {
        file: gc,
        find: "    if (isNewest) yield { type: 'delete', key: deletedKey };",
        replace: "    if (isNewest || tombstone !== undefined) yield { type: 'delete', key: deletedKey };",
      },
    ],
  },
  {
    id: 'K6',
    name: 'a snapshot resumes from another sender regardless of what that sender has compacted',
    edits: [
      {
        file: 'kv/snapshot/staging.ts',
        find: 'return isSame || revision === 0 || Math.max(gcProgress.startedThroughRevision, startedThroughRevision) < revision;',
        replace: 'return isSame || revision >= 0;',
      },
    ],
  },
  {
    id: 'K7',
    name: 'a node removes history while sending it',
    // No seed detects this: a snapshot that cannot resume starts over, which only costs time.
    test: {
      file: 'test/server/replica/store-writer.test.ts',
      name: 'is removed once the compaction is durable and no reader needs it',
    },
    edits: [
      {
        file: 'server/replica/store-writer.ts',
        find: 'if (this.pins.isPinned || !this.mayCollectGarbage)',
        replace: 'if (this.pins.isPinned)',
      },
    ],
  },
  {
    id: 'K8',
    name: 'a partial batch left by a crash stays in the staging store',
    test: {
      file: 'test/kv/snapshot.test.ts',
      name: 'keeps nothing of a torn batch whose records the next sender has collected',
    },
    edits: [
      {
        file: 'kv/snapshot/staging.ts',
        find: 'if (error !== undefined || records.length === 0) return done(error);',
        replace: 'if (error !== undefined || records.length >= 0) return done(error);',
      },
    ],
  },
  {
    id: 'K9',
    name: 'one slice of a removal hides the gaps in history beyond it',
    test: {
      file: 'test/kv/gc.test.ts',
      name: 'a slice never lowers the revision through which history may be missing',
    },
    edits: [
      {
        file: gc,
        find: 'const startedThroughRevision = Math.max(this.storedProgress.startedThroughRevision, slice.throughRevision);',
        replace: 'const startedThroughRevision = slice.throughRevision;',
      },
    ],
  },
  mutant(
    'K12',
    'a view is captured between the batches of one slice',
    ['server/replica/store-writer.ts', 'if (this.context.stateMachine.gc.isMidSlice) return true;', ''],
    ['test/kv/gc-large-revision.test.ts', 'flushes run between the batches of a slice, and a view waits for its end'],
  ),
  mutant(
    'K13',
    'the first batch of a slice records the whole slice as deleted',
    [gc, 'slice.recordCount === 0 ? slice', 'slice.recordCount >= 0 ? slice'],
    [
      'test/kv/gc-large-revision.test.ts',
      'between two batches, a snapshot, a backup and a restart all find a valid store',
    ],
  ),
  {
    id: 'K11',
    name: 'removal never pauses again once it has fallen behind',
    test: paceTest,
    edits: [
      {
        file: 'server/space/core/gc-pacer.ts',
        find: 'this.isBehind = this.isLosingGround = this.isCatchingUp = false;',
        replace: 'this.isLosingGround = this.isCatchingUp = false;',
      },
    ],
  },
];
