// Mutants of what a node must remember across a restart, and of its progress between shortages of descriptors.

import { mutant, type Mutant, type TestReference } from './mutant.js';

const keptLogs = (name: string): TestReference => ['test/storage/leveldb-kept-logs.e2e.test.ts', name];
const copies = (name: string): TestReference => ['test/server/cluster/address-rule.test.ts', name];
const successors = (name: string): TestReference => ['test/server/cluster/other-clusters.test.ts', name];

export const restartMutants: readonly Mutant[] = [
  mutant(
    'KEEP1',
    'a skipped log is only in memory until its replay',
    ['storage/leveldb/database.ts', 'keepLogs(directory, logs, droppedLogs)', 'keepLogs(directory, [], droppedLogs)'],
    keptLogs('survives two crashes in a row, with hard links: true'),
  ),
  mutant(
    'KEEP2',
    'a kept log is replayed over later writes',
    ['storage/leveldb/kept-logs.ts', '>= manifest.lastSequence', '>= 0'],
    keptLogs('is not replayed over what other software has written since'),
  ),
  mutant(
    'KEEP3',
    'a corrupt batch of a kept log is left out',
    ['storage/leveldb/check.ts', 'badOffset !== undefined && !mayBeTorn', 'badOffset === -1 && !mayBeTorn'],
    keptLogs('makes the store corrupt if a bit of it has flipped'),
  ),
  mutant(
    'KEEP4',
    'a copy dials a member that kept its address',
    ['server/cluster/cluster-view.ts', 'this.mayDial(nodeId));', "nodeId !== '');"],
    copies('withholds that address until its member connects'),
  ),
  mutant(
    'KEEP5',
    'a copy dials a member that joined the original',
    ['server/cluster/copy-rule.ts', ' || confirmed?.includes(nodeId) === false', ''],
    copies('dials no member of the original from entries that it had missed'),
  ),
  mutant(
    'KEEP6',
    'an old member forgets the restored cluster',
    ['server/cluster/other-clusters.ts', "    if (relation === 'successor') this.rememberSuccessor(address);\n", ''],
    successors('a later start is refused while the restored cluster is down, unless it has the flag'),
  ),
  mutant(
    'KEEP9',
    'a copy takes one of its own members for one that has stayed',
    ['server/cluster/copy-rule.ts', 'hasStayed(member) && !isUnconfirmed', '!isUnconfirmed'],
    copies('does not dial a member that the original has moved, when only members of the copy connect'),
  ),
];
