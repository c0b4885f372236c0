import { expect, test } from 'vitest';
import { defaultRaftConfig } from '../../src/raft/config.js';
import { Raft } from '../../src/raft/raft.js';

test('a response to an earlier process of this node confirms no pending read', () => {
  const hardState = { currentTerm: 3, votedFor: undefined, commitIndex: 0 };
  const log = { baseIndex: 0, baseTerm: 0, lastIndex: 0, termRuns: [], recentEntries: [] };
  const follower = new Raft({
    nodeId: 'n2',
    config: defaultRaftConfig,
    configuration: { voters: ['n1', 'n2', 'n3'], learners: [] },
    recoveredState: { hardState, log },
    appliedIndex: 0,
    seed: 1,
    nowMs: 0,
  });
  const fromLeader = { from: 'n1', to: 'n2', term: 3 };
  follower.step({
    kind: 'message',
    nowMs: 1,
    message: { kind: 'heartbeat', ...fromLeader, leaderCommit: 0, round: 1 },
  });
  follower.step({ kind: 'readIndex', nowMs: 2, requestId: 40 });
  const late = { kind: 'readIndexResult', ...fromLeader, requestId: 500, readIndex: 1 } as const;
  expect(follower.step({ kind: 'message', nowMs: 3, message: late }).confirmedReads).toEqual([]);
  const own = { ...late, requestId: 40 };
  const { confirmedReads } = follower.step({ kind: 'message', nowMs: 4, message: own });
  expect(confirmedReads).toEqual([{ requestId: 40, readIndex: 1 }]);
});
