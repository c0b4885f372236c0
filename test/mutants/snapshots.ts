// Mutants of snapshots, log truncation, and the repair of members with a corrupt disk.

import type { Mutant } from './mutant.js';

const election = 'raft/election.ts';
const install = 'server/lifecycle/install.ts';
const rebuild = 'server/lifecycle/repair.ts';
const receiver = 'server/snapshots/receiver.ts';
const recovering = 'server/lifecycle/recovery-rule.ts';

export const snapshotMutants: readonly Mutant[] = [
  {
    id: 'M22',
    name: 'sessions are not part of a snapshot',
    edits: [
      {
        file: 'server/snapshots/outgoing.ts',
        find: "      this.part = 'tables';\n      reader.beginTables();\n      return this.prepareChunk();\n",
        replace: '',
      },
    ],
  },
  {
    id: 'M26',
    name: 'a snapshot over a conflicting tail is treated as unnecessary',
    edits: [
      {
        file: install,
        find: 'index > raft.commitIndex && raft.termAt(index) !== term;',
        replace: 'index > raft.commitIndex && raft.termAt(index) === undefined;',
      },
    ],
  },
  {
    id: 'M26b',
    name: 'the log that a snapshot replaces is kept if it is longer',
    edits: [
      {
        file: install,
        find: 'log: nextLogName(currentFile), catchingUp',
        replace: 'log: replaced.lastIndex() > index ? currentFile.log : nextLogName(currentFile), catchingUp',
      },
      {
        file: install,
        find: '      bootstrap,\n      currentFile,\n',
        replace:
          '      bootstrap,\n      currentFile,\n' +
          '      lastIndex: ((last) => () => last)(replica.raft.lastIndex),\n',
      },
    ],
  },
  {
    id: 'M27',
    name: 'the log is truncated to the applied index before the store has persisted it',
    edits: [
      {
        file: 'server/space/core/log-retention.ts',
        find: 'Math.min(index, log.durableAppliedIndex, log.appliedIndex)',
        replace: 'Math.min(index, log.appliedIndex)',
      },
    ],
  },
  {
    id: 'M39',
    name: 'a node that was wiped comes back under its old identity',
    edits: [
      {
        file: 'server/cluster/identity.ts',
        find: 'return hello.instanceId === member.instanceId ? undefined',
        replace: 'return member.instanceId !== undefined ? undefined',
      },
      {
        file: 'server/cluster/identity.ts',
        find: 'if (member.instanceId !== own.instanceId) return',
        replace: 'if (member.instanceId === undefined) return',
      },
      {
        file: 'server/lifecycle/data-dir.ts',
        find: 'record.memberId === undefined && isFounder === false',
        replace: 'record.memberId === undefined && isFounder === null',
      },
    ],
  },
  {
    id: 'N1',
    name: 'a snapshot is installed although the log contains its last entry',
    // No seed detects this. The message that carries a snapshot's last entry also marks it as committed,
    // since it was committed before the transfer began, so the commit index check suffices. N2 removes that
    // check.
    test: {
      file: 'test/server/lifecycle/storage.slow.test.ts',
      name: 'is rejected if the log already has its last entry',
    },
    edits: [
      {
        file: install,
        find: 'index > raft.commitIndex && raft.termAt(index) !== term;',
        replace: 'index > raft.commitIndex;',
      },
    ],
  },
  {
    id: 'N2',
    name: 'a snapshot is installed behind the local commit index, while entries are still accepted',
    test: {
      file: 'test/server/lifecycle/storage.slow.test.ts',
      name: 'is rejected if its index is already committed, even where the log is compacted',
    },
    edits: [
      {
        file: install,
        find: 'index > raft.commitIndex && raft.termAt(index) !== term;',
        replace: 'index + 1_000 > raft.commitIndex;',
      },
      {
        file: 'server/node.ts',
        find: "    if (stateIfRunning?.isInstalling === true && message.kind === 'appendEntries') return;\n",
        replace: '',
      },
    ],
  },
  {
    id: 'N3',
    name: 'the new storage is activated before its log is created',
    edits: [
      {
        file: install,
        find: '    makeLog(before);\n    prepareCurrentFile(disk, next);\n',
        replace:
          '    prepareCurrentFile(disk, next);\n    commitCurrentFile(disk);\n' +
          '    makeLog(before);\n    prepareCurrentFile(disk, next);\n',
      },
    ],
  },
  {
    id: 'N4',
    name: 'an install forgets the vote',
    edits: [
      {
        file: 'raft/snapshot.ts',
        find: 'votedFor: isNewTerm ? undefined : votedFor,',
        replace: 'votedFor: undefined,',
      },
    ],
  },
  {
    id: 'N5',
    name: 'an install forgets the term',
    test: {
      file: 'test/raft/paper-snapshots.test.ts',
      name: 'keeps term and vote, and brings the member into the term in which it was taken',
    },
    edits: [
      {
        file: 'raft/snapshot.ts',
        find: 'currentTerm: isNewTerm ? termLeast : currentTerm,',
        replace: 'currentTerm: termLeast,',
      },
    ],
  },
  {
    id: 'N7',
    name: 'a transfer continues although a chunk was not written',
    edits: [
      {
        file: receiver,
        find: '    this.staging.write(taken.operations, (error) => {\n',
        replace:
          "    const isLost = chunks.some(({ sequence, part }) => sequence === 2 && part === 'history');\n" +
          '    this.staging.write(isLost ? [] : taken.operations, (error) => {\n',
      },
    ],
  },
  {
    id: 'N8',
    name: 'a snapshot is used without verifying the hash of its records',
    // No seed detects this. The sender verifies each record's checksum, each chunk has a checksum in transit,
    // and gapless revisions prove that no record is missing. N8b removes the checksums.
    test: {
      file: 'test/kv/snapshot.test.ts',
      name: 'an applied record that does not match the received records, naming both hashes',
    },
    edits: [
      {
        file: 'kv/snapshot/writer.ts',
        find: 'if (!isComplete || expected !== found) {',
        replace: "if (!isComplete && expected === '') {",
      },
    ],
  },
  {
    id: 'N8b',
    name: 'as N8, and the records of a store are not checked',
    edits: [
      {
        file: 'kv/snapshot/writer.ts',
        find: 'if (!isComplete || expected !== found) {',
        replace: "if (!isComplete && expected === '') {",
      },
      {
        file: 'kv/records/checksum.ts',
        find: 'return end >= 0 && int32At(record, end) === computeChecksum(record, end);',
        replace: 'return end >= 0;',
      },
      {
        file: 'kv/records/version-record.ts',
        find: 'int32At(bytes, versionChecksumOffset) !== computeVersionChecksum(found) || (deleted && !isEmpty)',
        replace: 'false',
      },
    ],
  },
  {
    id: 'N9',
    name: 'sessions from an earlier transfer stay in the staging store',
    // No seed detects this: a store whose tables do not match the hash in its applied record is discarded and
    // sent again. N9b removes that check.
    test: {
      file: 'test/kv/snapshot.test.ts',
      name: 'holds no sessions and no applied record when a snapshot begins',
    },
    edits: [
      {
        file: 'kv/snapshot/staging.ts',
        find: '    if (records.length === 0) {\n      left.shift();',
        replace: '    if (records.length >= 0) {\n      left.shift();',
      },
    ],
  },
  {
    id: 'N9b',
    name: 'as N9, and a store is used without verifying the hash of its tables',
    edits: [
      {
        file: 'kv/snapshot/staging.ts',
        find: '    if (records.length === 0) {\n      left.shift();',
        replace: '    if (records.length >= 0) {\n      left.shift();',
      },
      {
        file: 'kv/state-machine.ts',
        find: '    if (found === expected) return;\n    throw corruptRecordError(appliedKey, `records the table hash',
        replace:
          '    if (found !== undefined) return;\n    throw corruptRecordError(appliedKey, `records the table hash',
      },
    ],
  },
  {
    id: 'N10',
    name: 'segments are removed before the new start of the log is durable',
    // Few seeds cut the power between the removal and the sync. The test cuts it after every change of the disk.
    test: {
      file: 'test/storage/wal-base.slow.test.ts',
      name: 'recovers the last durable base, whichever older segments survive',
    },
    edits: [
      {
        file: 'storage/wal/wal.ts',
        find: '{ index, term }, () => this.writer.sealedSegments.dropUpTo(index));',
        replace: '{ index, term }, () => undefined);\n    this.writer.sealedSegments.dropUpTo(index);',
      },
    ],
  },
  {
    id: 'N11',
    name: 'a member votes while it is catching up',
    edits: [
      {
        file: election,
        find: '    isFree && !state.isCatchingUp && isUpToDate(',
        replace: '    isFree && isUpToDate(',
      },
      {
        file: election,
        find: '    !state.isCatchingUp &&\n    !isLeaderAlive',
        replace: '    !isLeaderAlive',
      },
    ],
  },
  {
    id: 'N12',
    name: 'a member campaigns while it is catching up',
    edits: [
      {
        file: 'raft/roles.ts',
        find: 'return state.configurations.isVoterInAny(state.nodeId) && !state.isCatchingUp;',
        replace: 'return state.configurations.isVoterInAny(state.nodeId);',
      },
    ],
  },
  {
    id: 'N13',
    name: 'a member that lost its log does not adopt the term of its peers',
    edits: [
      {
        file: rebuild,
        find: 'const currentTerm = Math.max(termFloor, base?.term ?? bootstrapTerm);',
        replace: 'const currentTerm = base?.term ?? bootstrapTerm;',
      },
    ],
  },
  {
    id: 'N14',
    name: "a member that lost its log may vote in the others' term",
    edits: [
      {
        file: rebuild,
        find: 'const hardState = { currentTerm, votedFor: options.nodeId,',
        replace: 'const hardState = { currentTerm, votedFor: undefined,',
      },
    ],
  },
  {
    id: 'N15',
    name: 'a member that lost its log starts after hearing from only one peer',
    edits: [
      {
        file: recovering,
        find: 'if (missingMembers.length > 0 || known.length < floors.length) return',
        replace: 'if (this.termsByMember.size === 0) return',
      },
    ],
  },
  {
    id: 'N16',
    name: 'a member that lost its log votes at once',
    edits: [
      {
        file: rebuild,
        find: 'const next: CurrentFile = { store, log, catchingUp: true };',
        replace: 'const next: CurrentFile = { store, log, catchingUp: false };',
      },
    ],
  },
  {
    id: 'N17',
    name: 'catch-up ends as soon as a leader makes contact',
    edits: [
      {
        file: 'server/replica/repair-gate.ts',
        find: '      if (raft.appliedIndex < this.readIndex || raft.durableIndex < this.readIndex) return;\n',
        replace: '',
      },
    ],
  },
  {
    id: 'N18',
    name: 'a leader relies on what a member acknowledged before its corruption',
    edits: [
      {
        file: 'server/lifecycle/lifecycle.ts',
        find: "        if (state.kind === 'running') state.replica.onPeerReset(peer.nodeId);\n",
        replace: '',
      },
    ],
  },
  {
    id: 'N19b',
    name: "delayed messages from before a member's corruption are accepted on any link",
    edits: [
      {
        file: 'server/peers/incarnations.ts',
        find: "    if (challengedAt < processes.authenticatedLogicalTime) return 'late';\n",
        replace: '',
      },
      {
        file: 'server/peers/peers.ts',
        find: '        this.closeOtherIncarnations(nodeId, incarnation);\n',
        replace: '',
      },
      {
        file: 'server/peers/peers.ts',
        find: "this.close(older.link, 'replaced by a newer link from the same node');",
        replace: 'void older;',
      },
    ],
  },
  {
    id: 'N20',
    name: 'the file that names the active storage is not synced',
    edits: [
      {
        file: 'storage/data-dir/json-file.ts',
        find: '    file.syncSync();\n',
        replace: '',
      },
    ],
  },
  {
    id: 'N21',
    name: 'the directory of the file that names the active storage is not synced',
    // No seed detects this: the new log is opened before any of the old storage is removed, and opening it
    // syncs the directory. N21b removes that sync.
    test: {
      file: 'test/storage/current.test.ts',
      name: 'has the old or the new contents after a power cut at any step',
    },
    edits: [
      {
        file: 'storage/data-dir/json-file.ts',
        find: "  disk.renameSync(temporaryPath(path), path);\n  disk.syncDirectorySync('.');\n",
        replace: '  disk.renameSync(temporaryPath(path), path);\n',
      },
    ],
  },
  {
    id: 'N21b',
    name: 'as N21, and opening a log does not sync the directory either',
    test: {
      file: 'test/storage/current.test.ts',
      name: 'has the old or the new contents after a power cut at any step',
    },
    edits: [
      {
        file: 'storage/data-dir/json-file.ts',
        find: "  disk.renameSync(temporaryPath(path), path);\n  disk.syncDirectorySync('.');\n",
        replace: '  disk.renameSync(temporaryPath(path), path);\n',
      },
      {
        file: 'storage/wal/recovery.ts',
        find: "(this.options.directory);\n    this.disk.syncDirectorySync('.');\n",
        replace: '(this.options.directory);\n',
      },
    ],
  },
];
