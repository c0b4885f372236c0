// Mutants of the rules for copied data directories, restored clusters, name look-ups and postponed repairs.

import { mutant, type Mutant } from './mutant.js';

const addresses = 'test/server/cluster/address-rule.test.ts';
const clusters = 'test/server/cluster/other-clusters.test.ts';
const lookups = 'test/base/host-lookup.test.ts';
const repairs = 'test/server/scrub/pending-repair.test.ts';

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
  mutant(
    'MB106',
    'every dial starts a look-up',
    [
      'base/host-lookup.ts',
      'if (!isRunning && (!name.isSlow || this.hasSpareThread())) this.startLookup',
      'this.startLookup',
    ],
    [lookups, 'dials of one name share a look-up'],
  ),
  mutant(
    'MB107',
    'a scrub stops a node while another voter hangs',
    ['server/scrub/stop-rule.ts', ' && readyIds.includes(other.nodeId)', ''],
    [repairs, 'the step for a voter that is connected but hung'],
  ),
  mutant(
    'RO101',
    'a store that is known to be corrupt is sent as a snapshot',
    ['server/snapshots/sender.ts', '    this.isDisabled = true;\n', ''],
    ['test/server/snapshots/snapshot-sender.test.ts', 'once the store is suspect, as does every later one'],
  ),
  mutant(
    'RO102',
    'a scrub stops a node although only half of the voters stay ready',
    ['server/scrub/stop-rule.ts', 'ready.length > voters.length / 2', 'ready.length >= voters.length / 2'],
    [repairs, 'the step for one of four voters hung'],
  ),
  mutant(
    'MB108',
    'a node serves from a store that a scrub has found corrupt',
    ['server/scrub/pending-repair.ts', "    if (corruptPart === 'store') this.options.stopServingClients();\n", ''],
    [repairs, 'a node with a corrupt store serves nothing, and stops when the member is back'],
  ),
];
