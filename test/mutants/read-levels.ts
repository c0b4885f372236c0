// Mutants of leader leases, of the guarantees of local reads, and of read routing.

import type { Mutant } from './mutant.js';

const lease = 'raft/lease.ts';
const election = 'raft/election.ts';

export const readLevelMutants: readonly Mutant[] = [
  {
    id: 'M14',
    name: 'a lease is extended from the time of the reply',
    edits: [
      {
        file: 'raft/heartbeat.ts',
        find: 'progress.leasePromises.recordPromise(message.round);',
        replace: 'progress.leasePromises.promiseStartMs = state.nowMs;',
      },
    ],
  },
  {
    id: 'V1',
    name: 'the lease is not checked again before the response is sent',
    test: {
      file: 'test/server/api/reads.test.ts',
      name: 'are repeated with a quorum round if the lease expires before the response',
    },
    edits: [
      {
        file: 'server/api/reads.ts',
        find: '      if (!this.options.holdsLeaderLease()) {\n',
        replace: '      if (false as boolean) {\n',
      },
    ],
  },
  {
    id: 'V2',
    name: 'a leader keeps its lease during a leadership transfer',
    edits: [{ file: lease, find: ' || role.hasStartedTransfer', replace: '' }],
  },
  {
    id: 'V3',
    name: 'a restarted member forgets its lease acknowledgement',
    edits: [
      {
        file: 'raft/raft.ts',
        find: 'options.usesLeaderLease === true ? nowMs + config.electionTimeoutMsMin : -Infinity',
        replace: '-Infinity',
      },
    ],
  },
  {
    id: 'V4',
    name: 'a closed link to a leader that holds a lease starts an election',
    edits: [
      { file: election, find: '  if (state.usesLeaderLease) return;\n', replace: '' },
      { file: lease, find: 'return state.nowMs < state.leasePromisedUntilMs;', replace: 'return false;' },
    ],
  },
  {
    id: 'V5',
    name: 'a lease relies on a clock that was suspended',
    edits: [
      {
        file: 'server/replica/lease-guard.ts',
        find: 'return nowMs >= this.clockSteadySinceMs && raft',
        replace: 'return raft',
      },
    ],
  },
  {
    id: 'V6',
    name: 'weaker reads omit the latest revision that the client has seen',
    edits: [
      {
        file: 'client/engine/seen-revision.ts',
        find: '    return { ...request, minRevision };\n',
        replace: '    return request;\n',
      },
    ],
  },
  {
    id: 'V7',
    name: 'a state that was fresh once counts as fresh forever',
    edits: [
      {
        file: 'server/api/reads.ts',
        find: 'this.options.freshness.ageMs <=',
        replace: '(Number.isFinite(this.options.freshness.ageMs) ? 0 : Infinity) <=',
      },
    ],
  },
  {
    id: 'V8',
    name: 'a read is sent to a follower before it has responded to a ping',
    test: { file: 'test/client/read-routing.slow.test.ts', name: 'a node that has fallen silent is not tried' },
    edits: [{ file: 'client/engine/liveness.ts', find: 'this.receivedAtMs > sinceMs', replace: 'sinceMs > 0' }],
  },
  {
    id: 'V9',
    name: 'a read joins a round that was requested before it arrived',
    test: { file: 'test/server/api/reads.test.ts', name: 'never join a round that was requested before they arrived' },
    edits: [
      {
        file: 'server/api/read-index-rounds.ts',
        find: '(mayUseLease ? this.nextLeaderLeaseReads : this.nextQuorumReads).push(read);',
        replace: '(this.unconfirmedRoundsById.first?.reads ?? this.nextQuorumReads).push(read);',
      },
    ],
  },
  {
    id: 'V10',
    name: 'the state counts as fresh from the end of a round',
    test: {
      file: 'test/server/api/reads.test.ts',
      name: 'make the state fresh as of the request of their round, once its index is applied',
    },
    edits: [
      {
        file: 'server/replica/freshness-clock.ts',
        find: 'Math.max(this.freshAsOfMs, requestedMs)',
        replace: 'Math.max(this.clock.nowMs(), requestedMs)',
      },
    ],
  },
  {
    id: 'V11',
    name: 'a caller joins a round of the read barrier that is already running',
    test: {
      file: 'test/server/replica/readiness.test.ts',
      name: 'never lets a caller join a round that began before its call',
    },
    edits: [
      {
        file: 'server/replica/read-barrier.ts',
        find: 'this.queuedWaiters.add(waiter);',
        replace: '(this.pendingReadIndex?.waiters ?? this.queuedWaiters).add(waiter);',
      },
    ],
  },
];
