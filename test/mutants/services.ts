// Mutants of the state machine, sessions and the server around the core, which affect responses to clients.

import type { Mutant } from './mutant.js';

const sessions = 'kv/tables/sessions.ts';

export const serviceMutants: readonly Mutant[] = [
  {
    id: 'M23',
    name: 'a session does not record which sequence numbers it has executed',
    edits: [{ file: sessions, find: '    if (outcome !== undefined) return outcome;\n', replace: '' }],
  },
  {
    id: 'M23b',
    name: 'an acknowledged sequence number is executed again',
    edits: [
      {
        file: sessions,
        find: "    if (sequence <= session.acknowledgedThrough) return 'STALE';\n",
        replace: '',
      },
    ],
  },
  {
    id: 'M36',
    name: 'sessions expire in Map iteration order',
    test: {
      file: 'test/kv/sessions.test.ts',
      name: 'expire with the same effects in any order of the table, which a restart changes',
    },
    edits: [
      {
        file: sessions,
        find: '    expired.sort((a, b) => (a.id < b.id ? -1 : 1));\n',
        replace: '',
      },
    ],
  },
  {
    id: 'M38',
    name: 'an expired timer is handled before received input',
    // No seed detects this. Members that hear from the leader reject a follower that campaigns too early (M20
    // removes that), and a leader that stalled so long is about to be replaced anyway. It costs a term but
    // violates no invariant.
    test: {
      file: 'test/server/replica/loop.test.ts',
      name: 'after a stall, no election starts before pending input is processed',
    },
    edits: [
      {
        file: 'server/replica/loop.ts',
        find: 'if (this.clock.nowMs() - dueMs > this.timerLateThresholdMs) {',
        replace: 'if (this.clock.nowMs() - dueMs > Infinity) {',
      },
    ],
  },
  {
    id: 'S1',
    name: 'sessions are not written to the store',
    edits: [
      {
        file: sessions,
        find: "operations.push({ type: 'put', key, value });\n      this.markStored(session, key, value);",
        replace: 'void [key, value];',
      },
    ],
  },
  {
    id: 'S2',
    name: 'a proposal is matched with an entry by index only',
    // No seed detects this: a leader that steps down abandons its proposals before applying any entry of the
    // next leader. S3 removes that.
    test: {
      file: 'test/server/api/requests.test.ts',
      name: 'a write whose entry another leader overwrote fails, whatever the result of the new entry',
    },
    edits: [
      {
        file: 'server/api/proposals.ts',
        find: 'return found?.term === term ? found.batch : undefined;',
        replace: 'return found?.batch;',
      },
      {
        file: 'server/api/proposals.ts',
        find: 'const result = found.term === term ? results[position] : undefined;',
        replace: 'const result = results[position];',
      },
    ],
  },
  {
    id: 'S3',
    name: 'as S2, and proposals outlive the leadership',
    edits: [
      {
        file: 'server/api/proposals.ts',
        find: 'return found?.term === term ? found.batch : undefined;',
        replace: 'return found?.batch;',
      },
      {
        file: 'server/api/proposals.ts',
        find: 'const result = found.term === term ? results[position] : undefined;',
        replace: 'const result = results[position];',
      },
      {
        file: 'server/api/request-service.ts',
        find: 'this.proposals.dropAll((write, sent) => this.requests.failLostLeadership(write, sent));',
        replace: '',
      },
    ],
  },
  {
    id: 'S4',
    name: 'a confirmed read does not wait until its index is applied',
    edits: [
      {
        file: 'server/api/read-index-rounds.ts',
        find: 'if (readIndex <= this.options.stateMachine.appliedIndex) this.completeRound(round);',
        replace: 'if (readIndex >= 0) this.completeRound(round);',
      },
    ],
  },
  {
    id: 'S5',
    name: 'linearizable reads are served from the local state',
    edits: [
      {
        file: 'server/api/reads.ts',
        find: "      case 'serializable':\n        return true;\n",
        replace: "      case 'serializable':\n      case 'linearizable':\n        return true;\n",
      },
    ],
  },
  {
    id: 'S6',
    name: 'a condition is not evaluated',
    edits: [
      {
        file: 'kv/operations/keys/put.ts',
        find: "if (!conditionHolds(condition, latestMetaIfLive(previous))) return txn.buildResult('CONFLICT', 0);",
        replace: 'void [condition, conditionHolds, latestMetaIfLive];',
      },
    ],
  },
  {
    id: 'S7',
    name: 'a write is acknowledged when it is proposed',
    edits: [
      {
        file: 'raft/apply.ts',
        find: '  const endIndex = Math.min(state.commitIndex, log.durableIndex);\n  if (applyQueue.applyingIndex',
        replace: '  const endIndex = log.durableIndex;\n  if (applyQueue.applyingIndex',
      },
    ],
  },
  {
    id: 'S8',
    name: 'the cluster bootstraps without hearing from every member',
    edits: [
      {
        file: 'server/lifecycle/bootstrap.ts',
        find: 'localIdentity.nodeId !== localIdentity.memberIds[0] || this.missingMembers.length > 0',
        replace: 'localIdentity.nodeId !== localIdentity.memberIds[0] || this.missingMembers.length > 1',
      },
    ],
  },
  {
    id: 'S9',
    name: 'a write in flight when leadership ends is reported as not applied',
    test: {
      file: 'test/server/api/requests.test.ts',
      name: 'when leadership ends, only writes already in the log have an unknown outcome',
    },
    edits: [
      {
        file: 'server/api/requests.ts',
        find: "const outcome = sent ? 'unknown' : 'none';",
        replace: "const outcome = 'none';",
      },
    ],
  },
];
