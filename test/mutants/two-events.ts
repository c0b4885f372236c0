// Mutants of the rules for copied data directories, restored clusters, name look-ups and postponed repairs.

import { mutant, type Mutant } from './mutant.js';

const addresses = 'test/server/cluster/address-rule.test.ts';
const clusters = 'test/server/cluster/other-clusters.test.ts';

export const twoEventMutants: readonly Mutant[] = [
  mutant(
    'MB101',
    'a logged address overrides an edited cluster file',
    ['server/cluster/address-rule.ts', ' || isRetired(state, member);', ';'],
    [addresses, 'one edit after a replacement'],
  ),
  mutant(
    'MB102',
    'a copy dials a member that its file omits',
    ['server/cluster/address-rule.ts', 'isAllNew && unlisted.length > 0 &&', 'isAllNew && unlisted.length < 0 &&'],
    [addresses, 'are in doubt for a copy whose file omits founders'],
  ),
  mutant(
    'MB103',
    'a copy trusts the entries of the original that it had missed',
    ['server/cluster/address-rule.ts', 'predatesClusterMove(state, members) || isRetired', 'isRetired'],
    [addresses, 'a copy ignores the addresses in entries of the original that it had missed'],
  ),
  mutant(
    'CP1',
    'a copy advertises a member of the original',
    ['server/cluster/cluster-view.ts', 'isCurrent && !this.mayBeInClusterClone(nodeId)', 'isCurrent'],
    [addresses, 'withholds that address until its member connects'],
  ),
  mutant(
    'MB104',
    'an old member starts beside a restored cluster',
    ['server/cluster/other-clusters.ts', '    if (this.fatalError !== undefined) throw this.fatalError;\n', ''],
    [clusters, 'a start is refused without waiting for silent addresses'],
  ),
  mutant(
    'MB105',
    'a serving member stops for a restored cluster',
    ['server/cluster/lineage.ts', ' && !node.hasHadLeader', ''],
    [clusters, 'a later restore stops only a node that has had no leader: true'],
  ),
];
