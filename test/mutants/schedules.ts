// Mutants of the rules that make a schedule fire once per time.

import { mutant, type Mutant } from './mutant.js';

export const scheduleMutants: readonly Mutant[] = [
  mutant(
    'SD1',
    'a firing does not compare its schedule',
    [
      'kit/task/schedules/schedules.ts',
      'compare: [{ key, modRevision: entry?.modRevision ?? 0 }, ...run.compare],',
      'compare: run.compare,',
    ],
    ['test/kit/task/schedules.test.ts', 'does not bring back a removed schedule'],
  ),
  mutant(
    'SD2',
    'a firing does not compare the record of its task',
    ['kit/task/schedules/schedules.ts', 'compare: [{ key: recordKey, exists: false }],', 'compare: [],'],
    ['test/kit/task/schedules.test.ts', 'does not overwrite a task that has its id'],
  ),
  mutant(
    'SD3',
    'a definition does not compare the stored schedule',
    ['kit/task/schedules/schedules.ts', 'compare: [{ key, modRevision: entry?.modRevision ?? 0 }],', 'compare: [],'],
    ['test/kit/task/schedules.test.ts', 'races with a higher code loses'],
  ),
  mutant(
    'SD4',
    'a new input skips a time that is due',
    [
      'kit/task/schedules/schedules.ts',
      'keepsTiming ? old.nextMs : nextUnfiredMs(fired, timing, clusterClock.wallMs())',
      'nextUnfiredMs(fired, timing, clusterClock.wallMs())',
    ],
    ['test/kit/task/schedules.test.ts', 'even if the input changes meanwhile'],
  ),
  mutant(
    'SD5',
    'runs of a schedule overlap',
    ['kit/task/schedules/schedules.ts', 'previousRun.outcome === undefined', "previousRun.hash === ''"],
    ['test/kit/task/schedules.test.ts', 'but not for a dead letter'],
  ),
];
