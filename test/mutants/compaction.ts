// Mutants of compaction: of what is forgotten, what is removed, and a snapshot where records are missing.

import type { Mutant } from './mutant.js';

const change = 'kv/change.ts';
const removal = 'kv/removal.ts';

export const compactionMutants: readonly Mutant[] = [
  {
    id: 'K1',
    name: 'a key remembers the deletion that was compacted',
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
    name: 'a key remembers the way to versions that were compacted',
    test: {
      file: 'test/kv/milestones.test.ts',
      name: 'names no way to what was compacted, which other replicas may not know any more',
    },
    edits: [
      {
        file: change,
        find: 'if (milestones.length === 0 || this.compactedRevision === 0) return milestones;',
        replace: 'if (milestones.length >= 0) return milestones;',
      },
    ],
  },
  {
    id: 'K3',
    name: 'history is removed through what was applied, durable or not',
    edits: [
      {
        file: 'kv/state-machine.ts',
        find: 'new Removal(store, () => this.durableCompactedRevision);',
        replace: 'new Removal(store, () => Math.max(this.compactedRevision, this.durableCompactedRevision));',
      },
    ],
  },
  {
    id: 'K4',
    name: 'what exists is removed with what it has superseded',
    edits: [
      {
        file: removal,
        find: '  if (deleted) slice.deletions.push({ revision, sub });',
        replace: '  slice.deletions.push({ revision, sub });',
      },
    ],
  },
  {
    id: 'K5',
    name: 'a deletion is removed and its key lives again',
    test: {
      file: 'test/kv/removal.test.ts',
      name: 'a deletion that is removed leaves the later one of the same key',
    },
    edits: [
      {
        file: removal,
        find: "    if (isNewest) yield { type: 'delete', key: deletedKey };",
        replace: "    if (isNewest || tombstone !== undefined) yield { type: 'delete', key: deletedKey };",
      },
    ],
  },
  {
    id: 'K6',
    name: 'a snapshot goes on with another sender, whatever that one has removed',
    edits: [
      {
        file: 'kv/snapshot/staging.ts',
        find: 'return isSame || revision === 0 || Math.max(removal.begun, begun) < revision;',
        replace: 'return isSame || revision >= 0;',
      },
    ],
  },
  {
    id: 'K7',
    name: 'a node removes history while it sends it',
    // No seed shows it: the snapshot begins anew when it cannot go on: that costs time, and nothing is
    // wrong.
    test: {
      file: 'test/server/store-writer.test.ts',
      name: 'is removed once that is durable, and nobody needs it',
    },
    edits: [
      {
        file: 'server/replica/store-writer.ts',
        find: '    if (!this.host.mayRemove()) return;\n',
        replace: '',
      },
    ],
  },
  {
    id: 'K8',
    name: 'what a crash has left of a batch stays in a staging store',
    test: {
      file: 'test/kv/snapshot.test.ts',
      name: 'leaves nothing of a batch that a crash has torn and that its next sender has removed',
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
    name: 'a slice of a removal hides the gaps in history beyond it',
    test: {
      file: 'test/kv/removal.test.ts',
      name: 'a slice never lowers the revision through which history may be missing',
    },
    edits: [
      {
        file: removal,
        find: 'const begun = Math.max(this.stored.begun, slice.through);',
        replace: 'const begun = slice.through;',
      },
    ],
  },
];
