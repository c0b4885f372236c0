// Mutants of what counts as an available voter, and of what a stalled leader does.

import type { KillingTest, Mutant } from './mutant.js';

const file = 'server/replica/availability/availability.ts';
const succession = 'server/replica/availability/succession.ts';
const onCluster = (name: string): KillingTest => ({ file: 'test/server/replica/availability.test.ts', name });

export const availabilityMutants: readonly Mutant[] = [
  {
    id: 'AVAIL1',
    name: 'a voter that responds to heartbeats counts as available, whether or not it stores entries',
    // The simulator needs hundreds or thousands of seeds to find this.
    test: onCluster('is unavailable in the status and the metrics of every node until it works again'),
    edits: [{ file, find: "if (fault !== '') return fault;", replace: "if (member !== '') return undefined;" }],
  },
  {
    id: 'AVAIL2',
    name: 'a voter that misses the probe stays available',
    test: onCluster('the removal of the healthy follower is refused'),
    edits: [{ file, find: 'this.missedProbeIndexes.set(member, index);', replace: '' }],
  },
  {
    id: 'AVAIL2s',
    name: 'the probe does not wait for the stores',
    test: onCluster('on an idle cluster, check-rollout finds the hung store of a follower'),
    edits: [{ file, find: 'if (!this.storeProbes.holds(member, askedIndex)) return false;', replace: '' }],
  },
  {
    id: 'AVAIL3',
    name: 'the leader trusts a follower that reports nothing',
    test: onCluster('a follower that reports nothing is evaluated by the entries that it stores'),
    edits: [{ file, find: 'progress && this.followerChecks.findFault(progress, nowMs)', replace: 'undefined' }],
  },
  {
    id: 'AVAIL4',
    name: 'a shortage of space costs the quorum',
    test: onCluster('a shortage of space lowers the failures tolerated, but costs no quorum and blocks no removal'),
    edits: [
      { file: 'server/observability/health.ts', find: 'countSpare(isAvailable)', replace: 'countSpare(isDependable)' },
    ],
  },
  {
    id: 'AVAIL5',
    name: 'a stalled leader hands over to a member that stalls just as long',
    test: onCluster('when one store after the other stalls for 8 s, as in a long compaction'),
    edits: [{ file: succession, find: 'ownStallMs > worseStallFactor * stalls.longestMs', replace: 'ownStallMs > 0' }],
  },
  {
    id: 'AVAIL6',
    name: 'a leader with a slow log steps down although every log is as slow',
    test: onCluster('when every write to every log takes 7 s'),
    edits: [{ file: 'raft/heartbeat.ts', find: '&& !areAllSuccessorsUnfit(state, leader)', replace: '' }],
  },
  {
    id: 'AVAIL7',
    name: 'a transfer may choose a member whose store hangs',
    test: onCluster('hands over to the member that can apply, and keeps voting'),
    edits: [{ file: 'raft/transfer.ts', find: 'Number(isFit(one)) - Number(isFit(other)) ||', replace: '' }],
  },
];
