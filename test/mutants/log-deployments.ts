// Mutants of the rules that let followers and migrations survive deployments, rollbacks and outages.

import type { Mutant } from './mutant.js';

const deploy = 'test/kit/follow-deploy.slow.test.ts';
const migrations = 'test/kit/migrate.test.ts';

export const logDeploymentMutants: readonly Mutant[] = [
  {
    id: 'LD1',
    name: 'a closing follower begins further handlers',
    test: { file: deploy, name: 'lets the running handler finish, flushes and commits, and begins no other' },
    edits: [{ file: 'kit/log/batch.ts', find: 'if (drainSignal.aborted || (', replace: 'if ((' }],
  },
  {
    id: 'LD2',
    name: 'a batch commits over a restored cursor at the same position',
    test: { file: deploy, name: 'is distinguished from a restore, after which the running batch must not commit' },
    edits: [{ file: 'kit/log/cursors.ts', find: 'after.createRevision === before.createRevision &&', replace: '' }],
  },
  {
    id: 'LD3',
    name: 'a batch commits over a cursor that another process has moved',
    test: { file: 'test/kit/follow.slow.test.ts', name: 'that has lost its lock cannot commit' },
    edits: [
      {
        file: 'kit/log/cursors.ts',
        find: 'after.cursor.position === before.cursor.position',
        replace: 'after.cursor.position >= before.cursor.position',
      },
    ],
  },
  {
    id: 'LD4',
    name: 'the old release passes an event that only the new one handles',
    test: {
      file: deploy,
      name: 'can be rolled back: the old release stops only at an event of the new type',
    },
    edits: [{ file: 'kit/log/follow-loop.ts', find: 'if (!isOn) return { event, error };', replace: '' }],
  },
  {
    id: 'LD5',
    name: "a migration continues at another range's cursor",
    test: { file: migrations, name: 'is refused if a range that it began has changed' },
    edits: [{ file: 'kit/migrate/progress.ts', find: 'progress.begun === call.cumulativeRangesHash', replace: 'true' }],
  },
  {
    id: 'LD6',
    name: 'a migration skips a range because another one is finished',
    test: { file: migrations, name: 'is refused if a range that it began has changed' },
    edits: [{ file: 'kit/migrate/run.ts', find: 'this.#verifySkippedCalls();', replace: '' }],
  },
  {
    id: 'LD7',
    name: 'a process trims a log by its own clock',
    test: {
      file: 'test/kit/follow.slow.test.ts',
      name: 'is trimmed neither early nor never because one clock is a year ahead',
    },
    edits: [{ file: 'kit/log/retention.ts', find: 'oldMs = earlierMs', replace: 'oldMs = kv.clock.wallMs()' }],
  },
  {
    id: 'LD8',
    name: "the kit deletes by the leader's clock alone",
    test: { file: 'test/kit/wrong-clock.slow.test.ts', name: 'that is a year ahead deletes nothing early' },
    edits: [
      {
        file: 'kit/common/cluster-clock.ts',
        find: 'earlierMs: Math.min(leaderMs, localMs)',
        replace: 'earlierMs: leaderMs',
      },
    ],
  },
  {
    id: 'LD9',
    name: "a trim redates by the leader's clock alone",
    test: { file: 'test/kit/wrong-clock.slow.test.ts', name: 'that is a year behind deletes nothing early' },
    edits: [
      {
        file: 'kit/common/cluster-clock.ts',
        find: 'laterMs: Math.max(leaderMs, localMs)',
        replace: 'laterMs: leaderMs',
      },
    ],
  },
];
