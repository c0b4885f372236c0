// Mutants of elections: terms, votes, pre-votes and leader eligibility.

import type { Mutant } from './mutant.js';

const election = 'raft/election.ts';
const roles = 'raft/roles.ts';

export const electionMutants: readonly Mutant[] = [
  {
    id: 'M1',
    name: 'a vote is sent before it is durable',
    edits: [
      {
        file: election,
        find: '  state.output.sendAfterPersist(result);\n',
        replace: '  state.output.send(result);\n',
      },
    ],
  },
  {
    id: 'M1b',
    name: 'a candidate requests votes before its own vote is durable',
    edits: [
      {
        file: election,
        find: "state.output.sendAfterPersist({\n    kind: 'requestVote',",
        replace: "state.output.send({\n    kind: 'requestVote',",
      },
    ],
  },
  {
    id: 'M4',
    name: 'term and vote are separate records, and the vote is written with the next batch',
    edits: [
      {
        file: 'storage/wal/writer.ts',
        find: '    if (write.hardState !== undefined) {\n      const { currentTerm } = write.hardState;',
        replace:
          '    if (this.lateVote !== undefined) encoder.addHardState(this.lateVote, this.commitIndex);\n' +
          '    this.lateVote = undefined;\n' +
          '    if (write.hardState !== undefined) {\n      const { currentTerm } = write.hardState;',
      },
      {
        file: 'storage/wal/writer.ts',
        find: 'encoder.addHardState(write.hardState, this.commitIndex);\n      this.hardState = write.hardState;',
        replace:
          'encoder.addHardState({ ...write.hardState, votedFor: undefined }, this.commitIndex);\n' +
          '      this.hardState = { ...write.hardState, votedFor: undefined };\n' +
          '      this.lateVote = write.hardState;',
      },
    ],
  },
  {
    id: 'M7',
    name: 'the vote is cleared by a step-down within the term',
    edits: [
      {
        file: roles,
        find: '  if (term > state.currentTerm) {\n    state.currentTerm = term;',
        replace: "  if (term > state.currentTerm || role.name !== 'follower') {\n    state.currentTerm = term;",
      },
    ],
  },
  {
    id: 'M8',
    name: 'a voter compares only the last index, not the last term',
    edits: [
      {
        file: election,
        find: '  if (lastLogTerm !== log.lastTerm) return lastLogTerm > log.lastTerm;\n',
        replace: '',
      },
    ],
  },
  {
    id: 'M19',
    name: 'late pre-vote grants are counted as votes',
    edits: [
      {
        file: election,
        find: "  if (role.name !== 'precandidate') return;\n",
        replace:
          "  if (role.name === 'candidate' && message.voteGranted) {\n" +
          '    role.votes.set(message.from, true);\n    countVotes(state, role);\n  }\n' +
          "  if (role.name !== 'precandidate') return;\n",
      },
    ],
  },
  {
    id: 'M20',
    name: 'pre-votes are granted while the leader is alive',
    edits: [{ file: election, find: '    !isLeaderAlive(state) &&\n', replace: '' }],
  },
  {
    id: 'M20b',
    name: 'a leader without a quorum stays leader (no check-quorum)',
    edits: [
      {
        file: 'raft/heartbeat.ts',
        find: '  if (!hasQuorum(state, leader)) return true;\n',
        replace: '',
      },
    ],
  },
  {
    id: 'E1',
    name: 'a new leader appends no entry of its own term',
    edits: [
      {
        file: election,
        find: "  appendAsLeader(state, leader, [{ kind: 'noop', payload: new Uint8Array(0) }]);\n",
        replace: '  void leader;\n',
      },
    ],
  },
  {
    id: 'E2',
    name: 'a leader whose disk hangs stays leader',
    test: { file: 'test/raft/scenarios.test.ts', name: 'hung-disk.txt' },
    edits: [
      {
        file: 'raft/heartbeat.ts',
        find: 'const isHung = isDiskHung(state) &&',
        replace: 'const isHung = false &&',
      },
    ],
  },
  {
    id: 'E2d',
    name: "a candidate's timeout counts from before its own vote is durable",
    edits: [
      {
        file: election,
        find:
          '  candidate.electionDeadlineMs = newElectionDeadlineMs(state) + slowDiskElectionExtraMs(state);\n' +
          '  candidate.electionDeadlineMs += splitVoteDelayMs(state);\n',
        replace: '',
      },
    ],
  },
  {
    id: 'E2e',
    name: 'disk latency is ignored',
    test: { file: 'test/raft/paper-elections.test.ts', name: 'allows the voters twice that time' },
    edits: [
      {
        file: roles,
        find: '  return 2 * Math.min(',
        replace: '  return 0 * Math.min(',
      },
    ],
  },
  {
    id: 'E2h',
    name: 'candidates on slow disks retry within the ordinary range of election timeouts',
    test: { file: 'test/raft/slow-disk-elections.test.ts', name: 'while the candidate waits for votes' },
    edits: [{ file: roles, find: '  return missingMs > 0 ?', replace: '  return missingMs > 1e9 ?' }],
  },
  {
    id: 'E2f',
    name: 'a stalled leader checks its quorum before processing the messages it received',
    edits: [
      {
        file: 'server/replica/loop.ts',
        find: 'if (this.clock.nowMs() - dueMs > this.timerLateThresholdMs) {',
        replace: 'if (this.clock.nowMs() - dueMs > 1e9) {',
      },
    ],
  },
  {
    id: 'E2g',
    name: "a disk counts as hung while a WAL write waits for the log's internal writes",
    test: {
      file: 'test/raft/hung-disk.test.ts',
      name: 'the time that a WAL write waits for an internal write does not count towards diskHungMs',
    },
    edits: [
      {
        file: 'raft/raft.ts',
        find: '        state.persistQueue.recordInternalWrite(state.nowMs);\n',
        replace: '',
      },
    ],
  },
  {
    id: 'E2b',
    name: "read confirmation rounds postpone the leader's timer",
    edits: [
      {
        file: 'raft/heartbeat.ts',
        find: '  leader.heartbeatRound++;\n',
        replace:
          '  leader.heartbeatRound++;\n  leader.nextHeartbeatAtMs = state.nowMs + state.config.heartbeatIntervalMs;\n',
      },
    ],
  },
  {
    id: 'E3',
    name: 'a vote is granted to a second candidate in the same term',
    edits: [
      {
        file: election,
        find: '    isFree && !state.isCatchingUp && isUpToDate(',
        replace: '    !state.isCatchingUp && isUpToDate(',
      },
    ],
  },
  {
    id: 'E4',
    name: 'a majority of four is two',
    edits: [
      {
        file: 'raft/quorum.ts',
        find: 'return Math.floor(voters.length / 2) + 1;',
        replace: 'return Math.ceil(voters.length / 2);',
      },
    ],
  },
  {
    id: 'E5',
    name: "a pre-vote rejection omits the voter's term",
    test: { file: 'test/raft/scenarios.test.ts', name: 'lagging-member.txt' },
    edits: [
      {
        file: election,
        find: 'term: voteGranted ? message.term : state.currentTerm,',
        replace: 'term: voteGranted ? message.term : Math.min(message.term - 1, state.currentTerm),',
      },
    ],
  },
  {
    id: 'E6',
    name: 'the survivors of a leader neither yield to each other nor retry after a split vote',
    test: { file: 'test/sim/failover.slow.test.ts', name: 'every failover of seed 20 ends within its limit' },
    edits: [
      {
        file: 'raft/election.ts',
        find: 'if (voteGranted) yieldToRival(state, message);',
        replace: 'if (voteGranted) void yieldToRival;',
      },
      { file: 'raft/election.ts', find: 'retryAfterSplitVote(state);', replace: 'void retryAfterSplitVote;' },
    ],
  },
  {
    id: 'E6b',
    name: 'a rival that cannot win holds a member back forever',
    test: { file: 'test/raft/rivals.test.ts', name: 'waits for its sender, but only once per term' },
    edits: [
      {
        file: 'raft/rivals.ts',
        find: '  if (yieldedTermByRival.get(rival.from) === rival.term) return;\n',
        replace: '',
      },
    ],
  },
  {
    id: 'E6c',
    name: 'a split vote waits for an election timeout',
    test: {
      file: 'test/raft/rivals.test.ts',
      name: 'after a split vote, a leader is elected within a few round trips',
    },
    edits: [{ file: 'raft/election.ts', find: 'retryAfterSplitVote(state);', replace: 'void retryAfterSplitVote;' }],
  },
  {
    id: 'E6d',
    name: 'the member with the longest log does not ask again',
    test: {
      file: 'test/raft/rivals.test.ts',
      name: 'asks again when the one that rejected it has lost the leader too',
    },
    edits: [
      {
        file: 'raft/election.ts',
        find: 'overtakeLaggingRival(state, message);',
        replace: 'void overtakeLaggingRival;',
      },
    ],
  },
];
