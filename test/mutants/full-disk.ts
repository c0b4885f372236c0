// Mutants of the rules by which history gives way to a full disk.

import { mutant, type Mutant } from './mutant.js';

const rule = 'server/resources/history-drop-rule.ts';
const dropper = 'server/resources/history-dropper.ts';

export const fullDiskMutants: readonly Mutant[] = [
  mutant(
    'FD1',
    'the last minute of history is dropped',
    [rule, 'const untilMs = clusterTimeMs - protectedMs;', 'const untilMs = clusterTimeMs - 0 * protectedMs;'],
    ['test/server/resources/history-drop.test.ts', 'never drops the last minute'],
  ),
  mutant(
    'FD2',
    'history is dropped for a shortage that it cannot end',
    [rule, 'keptFromBytes < neededBytes)', 'keptFromBytes < 0 * neededBytes)'],
    ['test/server/resources/history-drop.test.ts', 'drops nothing if all history is less than the need'],
  ),
  mutant(
    'FD3',
    'more history is dropped than is needed',
    [rule, 'keptFromBytes + wantedBytes', 'keptFromBytes + 2 * wantedBytes'],
    ['test/server/resources/history-drop.test.ts', 'drops the oldest history that frees the wanted space'],
  ),
  mutant(
    'FD4',
    'history is dropped again before its space has returned',
    [dropper, 'const isSettled = isIdle && this.wasShort &&', 'const isSettled = this.wasShort ||'],
    ['test/server/resources/history-drop.test.ts', 'drops no more until the space of its last compaction has returned'],
  ),
  mutant(
    'FD5',
    'history is dropped for the space that a snapshot took while it was received',
    [dropper, 'else if (isFollowingLog)', "else if (isFollowingLog || member !== '')"],
    [
      'test/server/resources/history-drop.test.ts',
      'drops nothing later for a shortage that was reported in mode snapshot',
    ],
  ),
];
