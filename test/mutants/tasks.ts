// Mutants of the kit's tasks, sagas and `once`: one for each compare and ordering rule that they rely on.

import { mutant, type Mutant } from './mutant.js';
import { taskOperatorMutants } from './task-operators.js';

export const taskMutants: readonly Mutant[] = [
  mutant(
    'KT1',
    'a start does not compare that its id is free',
    ['kit/task/starting/starter.ts', 'compare: [{ key, modRevision: replaced?.modRevision ?? 0 }],', 'compare: [],'],
    ['test/kit/task/races.slow.test.ts', 'starts a task once'],
  ),
  mutant(
    'KT2',
    'a start in a transaction does not see an earlier one of the same id',
    ['kit/task/starting/starter.ts', 'const isRepeat = starts.keys.has(key);', 'const isRepeat = false;'],
    ['test/kit/task/task.test.ts', 'is started once per id, and other input is a conflict'],
  ),
  mutant(
    'KT3',
    'a claim does not compare that the entry is still in its partition',
    ['kit/task/claiming/claim-steps.ts', 'compare: [isQueued], success: claim', 'compare: [], success: claim'],
    ['test/kit/task/races.slow.test.ts', 'of an entry that another worker took does nothing (key undefined)'],
  ),
  mutant(
    'KT4',
    'an entry that another worker took still waits for its key',
    ['kit/task/claiming/claim-steps.ts', 'compare: areQueued, success: park', 'compare: [], success: park'],
    ['test/kit/task/races.slow.test.ts', 'of an entry that another worker took does nothing (key k)'],
  ),
  mutant(
    'KT5',
    'a dead worker can claim',
    ['kit/task/claiming/claimer.ts', '{ key: registration, exists: true }, ', ''],
    ['test/kit/task/races.slow.test.ts', 'by a worker that is already dead takes nothing'],
  ),
  mutant(
    'KT6',
    'a claim does not compare that its ordering key is free',
    [
      'kit/task/claiming/claim-steps.ts',
      'compare: [...areQueued, { key: counter, exists: false }],',
      'compare: areQueued,',
    ],
    ['test/kit/task/task.test.ts', 'is kept through a delayed retry and by a dead letter, while other keys go on'],
  ),
  mutant(
    'KT7',
    'a worker compares only that some claim exists',
    ['kit/task/attempt/claim.ts', '{ key: claimKey, modRevision: this.revision },', '{ key: claimKey, exists: true },'],
    ['test/kit/task/races.slow.test.ts', 'that was requeued cannot commit, even while another worker has the task'],
  ),
  mutant(
    'KT8',
    'a finish ignores a request to cancel',
    [
      'kit/task/attempt/claim.ts',
      "const failsIfCancelled = outcome === 'succeeded';",
      'const failsIfCancelled = false;',
    ],
    ['test/kit/task/races.slow.test.ts', 'that the worker has not heard of prevents the finish'],
  ),
  mutant(
    'KT9',
    'a cancelled task can become a dead letter',
    [
      'kit/task/attempt/claim.ts',
      'success, failsIfCancelled: true }, report',
      'success, failsIfCancelled: false }, report',
    ],
    ['test/kit/task/races.slow.test.ts', 'that the worker has not heard of prevents the dead letter'],
  ),
  mutant(
    'KT10',
    'a step commits although the task is cancelled',
    ['kit/task/attempt/claim.ts', 'failsIfCancelled = this.record.decision === undefined', 'failsIfCancelled = false'],
    ['test/kit/task/races.slow.test.ts', 'that the worker has not heard of prevents the step'],
  ),
  mutant(
    'KT11',
    'a cancelled saga can decide to confirm',
    ['kit/task/attempt/claim.ts', "[write] }, decision === 'confirm');", '[write] }, false);'],
    ['test/kit/task/races.slow.test.ts', 'that the worker has not heard of prevents the decision'],
  ),
  mutant(
    'KT12',
    'a step does not compare that it is unrecorded',
    ['kit/task/attempt/claim.ts', 'const compare = [{ key, exists: false }];', 'const compare: never[] = [];'],
    ['test/kit/task/races.slow.test.ts', 'applies the writes of a step once'],
  ),
  mutant(
    'KT13',
    'recovery does not compare the claim that it requeues',
    ['kit/task/worker/recovery.ts', 'modRevision: claim.modRevision', 'exists: true'],
    ['test/kit/task/races.slow.test.ts', 'of a dead worker is requeued once, also if two workers try'],
  ),
  mutant(
    'KT14',
    'a due task is moved without a compare',
    ['kit/task/worker/scheduler.ts', 'compare: [{ key, modRevision }], success', 'compare: [], success'],
    ['test/kit/task/races.slow.test.ts', 'of a delayed task is not undone by a late move to its partition'],
  ),
  mutant(
    'KT15',
    'a sweep does not compare the keys that it deletes',
    ['kit/task/queue/sweeper.ts', 'compare: expired.map(({ key }) => ({ key, exists: true })),', 'compare: [],'],
    ['test/kit/task/races.slow.test.ts', 'spares a task that took an expired id by a start'],
  ),
  mutant(
    'KT16',
    'a handle does not compare where the task is',
    ['kit/task/stored/state-change.ts', '{ key: found.location.key, modRevision: found.location.modRevision },', ''],
    ['test/kit/task/races.slow.test.ts', 'of a ready task that is claimed meanwhile goes through its worker'],
  ),
  mutant(
    'KT17',
    'a cancel does not compare the record, which holds the decision',
    ['kit/task/stored/state-change.ts', '{ key: layout.recordPrefix + id, modRevision: found.recordRevision },', ''],
    ['test/kit/task/races.slow.test.ts', 'of a saga that decides to confirm meanwhile is refused'],
  ),
  mutant(
    'KT18',
    'a finish drops its ordering key although a task waits for it',
    ['kit/task/stored/moves.ts', "compare: [{ key: counter, value: '1' }],", 'compare: [],'],
    ['test/kit/task/task.test.ts', 'is handed on without running the handler again if a waiter arrives during the run'],
  ),
  mutant(
    'KT19',
    'an ordering key is dropped although a waiter arrived after the read',
    ['kit/task/stored/moves.ts', 'compare: [{ key: counter, modRevision }],', 'compare: [],'],
    ['test/kit/task/races.slow.test.ts', 'is planned again if a waiter arrives meanwhile'],
  ),
  mutant(
    'KT20',
    'an ordering key is handed to a cancelled waiter',
    ['kit/task/stored/moves.ts', 'compare: [{ key: waiter.keyText, exists: true }],', 'compare: [],'],
    ['test/kit/task/races.slow.test.ts', 'is planned again if a waiter is cancelled meanwhile'],
  ),
  mutant(
    'KT21',
    'the first step of a saga runs before the journal shows it',
    ['kit/task/sagas/steps.ts', 'if (begun === undefined || begun.isFromHistory === true) {', 'if (false) {'],
    ['test/kit/task/saga.slow.test.ts', 'is continued by another worker after a crash in run a'],
  ),
  mutant(
    'KT22',
    'the undo of an unrecorded step commits its writes',
    ['kit/task/running/execution.ts', 'done ? draft : undefined', 'draft'],
    ['test/kit/task/saga.slow.test.ts', 'undoes in reverse, including the step that failed, whose writes are dropped'],
  ),
  mutant(
    'KT23',
    'once reads its record outside the transaction',
    ['kit/task/once.ts', 'tx.get(layout.recordPrefix + id)', 'kv.get(layout.recordPrefix + id)'],
    ['test/kit/task/races.slow.test.ts', 'applies concurrent calls with one id once, and gives each the same result'],
  ),
  mutant(
    'KT24',
    'a task frees its slot although its handler may run again',
    ['kit/task/running/execution.ts', '!canConflict && claim.queueEntry.key', 'claim.queueEntry.key'],
    ['test/kit/task/task.test.ts', 'keeps its slot during a commit that can conflict'],
  ),
  ...taskOperatorMutants,
];
