// Mutants of what a leader does when disks are slow.

import type { KillingTest, Mutant } from './mutant.js';

const onCluster = (name: string): KillingTest => ({ file: 'test/server/replica/availability.slow.test.ts', name });

export const availabilityMutants: readonly Mutant[] = [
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
