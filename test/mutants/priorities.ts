// Mutants of the rules that keep priorities from moving the leadership to a member that should not have it.

import type { KillingTest, Mutant } from './mutant.js';

const policy = 'server/members/priority-policy.ts';
const onCluster = (name: string): KillingTest => ({ file: 'test/server/members/preferred-leader.slow.test.ts', name });

export const priorityMutants: readonly Mutant[] = [
  {
    id: 'PRIO1',
    name: 'a member that is short of space gets the leadership back',
    test: onCluster('a member that gave up the leadership for a full disk gets it back only once it has space'),
    edits: [{ file: policy, find: 'isAvailable && !isShortOfSpace &&', replace: 'isAvailable &&' }],
  },
  {
    id: 'PRIO2',
    name: 'a member that keeps failing keeps pulling the leadership back',
    test: onCluster('a member that crashes whenever it leads waits twice as long each time'),
    edits: [{ file: policy, find: 'this.onFailure(previousId, nowMs);', replace: 'return;' }],
  },
  {
    id: 'PRIO3',
    name: 'a priority undoes a manual transfer at once',
    test: onCluster('a manual transfer stands for ten minutes'),
    edits: [{ file: 'server/members/preferred-leader.ts', find: 'this.announce(true);', replace: '' }],
  },
  {
    id: 'PRIO4',
    name: 'the leadership moves in the middle of a rollout',
    test: onCluster('during a rollout, the leadership returns only after the last restart'),
    edits: [{ file: policy, find: 'isCalm ? 1 : unrestFactorMax', replace: '1' }],
  },
  {
    id: 'PRIO5',
    name: 'the leader hands over without testing the disk of an idle successor',
    test: onCluster('an idle member whose disk would hang does not get the leadership'),
    edits: [
      {
        file: 'server/members/preferred-leader.ts',
        find: 'this.options.probe.run(Infinity, () => {',
        replace: '((done: () => void) => done())(() => {',
      },
    ],
  },
];
