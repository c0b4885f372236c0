// Mutants of replication, commitment, and the reads that depend on them.

import type { Mutant } from './mutant.js';

const append = 'raft/append-entries.ts';
const replication = 'raft/replication.ts';
const heartbeat = 'raft/heartbeat.ts';

export const replicationMutants: readonly Mutant[] = [
  {
    id: 'M2',
    name: 'entries are acknowledged before they are on disk',
    edits: [{ file: append, find: 'state.output.sendAfterPersist({', replace: 'state.output.send({' }],
  },
  {
    id: 'M3',
    name: 'the leader counts itself before its disk has the entry',
    edits: [
      {
        file: replication,
        find: 'node === state.nodeId ? log.durableIndex :',
        replace: 'node === state.nodeId ? log.lastIndex :',
      },
    ],
  },
  {
    id: 'M6',
    name: 'entries of earlier terms are committed by counting',
    edits: [{ file: replication, find: '  if (log.termAt(index) !== state.currentTerm) return;\n', replace: '' }],
  },
  {
    id: 'M9',
    name: 'every append truncates the entries after it, even if they match',
    edits: [
      {
        file: append,
        find: 'entry.index > state.commitIndex && log.termAt(entry.index) !== entry.term',
        replace: 'entry.index > state.commitIndex',
      },
    ],
  },
  {
    id: 'M10',
    name: "the leader's commit index is adopted beyond the verified entries",
    test: {
      file: 'test/raft/paper-replication.test.ts',
      name: 'Figure 2: commits through min(leaderCommit, the last entry that the message verified)',
    },
    edits: [
      {
        file: append,
        find: 'commitThrough(state, Math.min(message.leaderCommit, lastInMessage));',
        replace: 'commitThrough(state, Math.min(message.leaderCommit, log.lastIndex));',
      },
    ],
  },
  {
    id: 'M10b',
    name: 'a heartbeat carries a commit index beyond the match index',
    edits: [
      {
        file: heartbeat,
        find: 'const leaderCommit = Math.min(state.commitIndex, progress.matchIndex);',
        replace: 'const leaderCommit = state.commitIndex;',
      },
      {
        file: heartbeat,
        find: '    message.leaderCommit <= state.log.lastIndex,\n',
        replace: '    message.leaderCommit >= 0,\n',
      },
      {
        file: heartbeat,
        find: '  commitThrough(state, message.leaderCommit);\n',
        replace: '  commitThrough(state, Math.min(message.leaderCommit, state.log.lastIndex));\n',
      },
      {
        file: 'raft/receive.ts',
        find: "message.kind === 'heartbeat' && message.leaderCommit > state.log.lastIndex",
        replace: "message.kind === 'heartbeat' && message.leaderCommit < 0",
      },
    ],
  },
  {
    id: 'M11',
    name: 'a heartbeat response advances matchIndex',
    edits: [
      {
        file: heartbeat,
        find: '  progress.acknowledgedRound = Math.max(progress.acknowledgedRound, message.round);\n',
        replace:
          '  progress.acknowledgedRound = Math.max(progress.acknowledgedRound, message.round);\n' +
          '  progress.onAcknowledged(progress.nextIndex - 1);\n',
      },
    ],
  },
  {
    id: 'M12',
    name: 'reads do not wait for a commit in the current term',
    edits: [
      {
        file: 'raft/roles.ts',
        find: 'return state.log.termAt(state.commitIndex) === state.currentTerm;',
        replace: 'return true;',
      },
    ],
  },
  {
    id: 'M13',
    name: 'a leader serves reads without confirming with a quorum',
    edits: [
      {
        file: 'raft/reads.ts',
        find: '    role.reads.add({ from: state.nodeId, requestId });\n    return;\n',
        replace: '    output.confirmRead({ requestId, readIndex: state.commitIndex });\n    return;\n',
      },
    ],
  },
  {
    id: 'M13b',
    name: "a follower's read is served without confirming with a quorum",
    test: { file: 'test/raft/scenarios.test.ts', name: 'read-index-few-ask.txt' },
    edits: [
      {
        file: 'raft/reads.ts',
        find: 'const isQuorum = confirmedRound(state, leader, message.from) === Infinity;',
        replace: 'const isQuorum = true;',
      },
    ],
  },
  {
    id: 'M37',
    name: 'entries in flight on a broken link are not resent',
    edits: [
      {
        file: 'raft/raft.ts',
        find: 'role.progressByPeer.get(peer)?.becomeProbe();',
        replace: 'role.progressByPeer.get(peer)?.resumeProbe();',
      },
      {
        file: 'raft/raft.ts',
        find: "if (state.role.name === 'leader') state.role.progressByPeer.get(peer)?.pause();",
        replace: "if (state.role.name === 'leader') return;",
      },
      {
        file: heartbeat,
        find: '  else if (progress.hasUnacknowledged) probeForLostAppends(state, progress);\n',
        replace: '',
      },
    ],
  },
  {
    id: 'R1',
    name: 'the completion of an old append marks newer entries as durable',
    test: { file: 'test/raft/scenarios.test.ts', name: 'aba-race.txt' },
    edits: [
      {
        file: 'raft/persist-queue.ts',
        find: 'write.coveredIndex = Math.min(write.coveredIndex, lastIndex);',
        replace: 'write.coveredIndex = Math.max(write.coveredIndex, lastIndex);',
      },
      {
        file: 'raft/log.ts',
        find: 'this.lastDurableIndex = Math.max(this.lastDurableIndex, index);',
        replace: 'this.lastDurableIndex = Math.max(this.lastDurableIndex, Math.min(index, this.lastEntryIndex));',
      },
      {
        file: 'raft/log.ts',
        find: 'assert(index <= this.lastEntryIndex, () => `index ${index} cannot be durable',
        replace: 'assert(index >= 0, `index ${index} cannot be durable',
      },
    ],
  },
  {
    id: 'R2',
    name: 'reads join a confirmation round that was sent before they arrived',
    test: { file: 'test/raft/scenarios.test.ts', name: 'read-round-few.txt' },
    edits: [
      {
        file: 'raft/read-rounds.ts',
        find: '    this.nextRoundReads.push(request);\n',
        replace:
          '    const open = this.batches.at(-1);\n' +
          '    if (open !== undefined) open.requests.push(request);\n' +
          '    else this.nextRoundReads.push(request);\n',
      },
    ],
  },
  {
    id: 'R3',
    name: 'the response to one ReadIndex request also confirms later ones',
    test: {
      file: 'test/raft/reads.test.ts',
      name: 'a response to an earlier process of this node confirms no pending read',
    },
    edits: [
      {
        file: 'raft/reads.ts',
        find: 'const confirmedCount = waitingReadIds.indexOf(message.requestId) + 1;',
        replace: 'const confirmedCount = waitingReadIds.length;',
      },
    ],
  },
  {
    id: 'R4',
    name: 'a ReadIndex response commits unverified entries',
    edits: [
      {
        file: 'raft/reads.ts',
        find: 'commitThrough(state, Math.min(message.readIndex, role.verifiedIndex));',
        replace: 'commitThrough(state, Math.min(message.readIndex, state.log.lastIndex));',
      },
    ],
  },
  {
    id: 'R5',
    name: 'entries are committed by a minority',
    edits: [
      {
        file: 'raft/quorum.ts',
        find: 'return values[majoritySize(voters) - 1] as number;',
        replace: 'return values[Math.max(0, majoritySize(voters) - 2)] as number;',
      },
    ],
  },
  {
    id: 'R6',
    name: 'prevLogTerm is not compared',
    edits: [
      {
        file: append,
        find: 'log.termAt(message.prevLogIndex) !== message.prevLogTerm) {',
        replace: 'log.termAt(message.prevLogIndex) === undefined) {',
      },
    ],
  },
  {
    id: 'R7',
    name: 'an acknowledgement from a past term is still sent when its disk write completes',
    // No seed detects this. An acknowledgement that was true when made and arrives late looks like a slow
    // network, and any node that has voted since had the entry in its log then. R7b sends it with the current
    // term.
    test: {
      file: 'test/server/replica/loop.test.ts',
      name: 'an acknowledgement is dropped if its term ends before the write is durable',
    },
    edits: [
      {
        file: 'server/replica/loop.ts',
        find: 'if (message.term >= this.raft.currentTerm) this.peers.send(message);',
        replace: 'this.peers.send(message);',
      },
    ],
  },
  {
    id: 'R7b',
    name: 'an acknowledgement carries the term at which its disk write completes',
    edits: [
      {
        file: 'server/replica/loop.ts',
        find: 'if (message.term >= this.raft.currentTerm) this.peers.send(message);',
        replace: 'this.peers.send({ ...message, term: this.raft.currentTerm });',
      },
    ],
  },
  {
    id: 'R8',
    name: 'an acknowledgement does not wait for earlier WAL writes',
    edits: [
      {
        file: 'server/replica/loop.ts',
        find: 'if (last === undefined) for (const message of messagesAfterPersist)',
        replace: 'if (last !== null) for (const message of messagesAfterPersist)',
      },
    ],
  },
];
