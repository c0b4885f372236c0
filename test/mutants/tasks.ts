// Mutants of the kit's tasks, sagas and `once`: one for each compare and ordering rule that they rely on.

import { findTestFile } from '../tiers.js';
import type { Edit, Mutant } from './mutant.js';
import { taskOperatorMutants } from './task-operators.js';

/** `test` is a file in test/kit/task and the end of a test's title. */
function mutant(
  id: string,
  name: string,
  test: [file: string, name: string],
  edit: [file: string, find: string, replace: string],
): Mutant {
  const edits: Edit[] = [{ file: `kit/task/${edit[0]}.ts`, find: edit[1], replace: edit[2] }];
  return { id, name, edits, test: { file: findTestFile(`test/kit/task/${test[0]}`), name: test[1] } };
}

export const taskMutants: readonly Mutant[] = [
  mutant(
    'KT1',
    'a start does not compare that its id is free',
    ['races', 'starts a task once'],
    ['starter', 'compare: [{ key, modRevision: replaced?.modRevision ?? 0 }],', 'compare: [],'],
  ),
  mutant(
    'KT2',
    'a start in a transaction does not see an earlier one of the same id',
    ['task', 'is started once per id, and other input is a conflict'],
    ['starter', 'const isRepeat = starts.keys.has(key);', 'const isRepeat = false;'],
  ),
  mutant(
    'KT3',
    'a claim does not compare that the entry is still in its partition',
    ['races', 'of an entry that another worker took does nothing (key undefined)'],
    ['claimer', 'compare: [isQueued], success: claim', 'compare: [], success: claim'],
  ),
  mutant(
    'KT4',
    'an entry that another worker took still waits for its key',
    ['races', 'of an entry that another worker took does nothing (key k)'],
    ['claimer', 'compare: areQueued, success: park', 'compare: [], success: park'],
  ),
  mutant(
    'KT5',
    'a dead worker can claim',
    ['races', 'by a worker that is already dead takes nothing'],
    ['claimer', '{ key: registration, exists: true }, ', ''],
  ),
  mutant(
    'KT6',
    'a claim does not compare that its ordering key is free',
    ['task', 'is kept through a delayed retry and by a dead letter, while other keys go on'],
    ['claimer', 'compare: [...areQueued, { key: counter, exists: false }],', 'compare: areQueued,'],
  ),
  mutant(
    'KT7',
    'a worker compares only that some claim exists',
    ['races', 'that was requeued cannot commit, even while another worker has the task'],
    ['claim', '{ key: claimKey, modRevision: this.revision },', '{ key: claimKey, exists: true },'],
  ),
  mutant(
    'KT8',
    'a finish ignores a request to cancel',
    ['races', 'that the worker has not heard of prevents the finish'],
    ['claim', "const failsIfCancelled = outcome === 'succeeded';", 'const failsIfCancelled = false;'],
  ),
  mutant(
    'KT9',
    'a cancelled task can become a dead letter',
    ['races', 'that the worker has not heard of prevents the dead letter'],
    ['claim', 'success, failsIfCancelled: true }, report', 'success, failsIfCancelled: false }, report'],
  ),
  mutant(
    'KT10',
    'a step commits although the task is cancelled',
    ['races', 'that the worker has not heard of prevents the step'],
    ['claim', 'failsIfCancelled = this.record.decision === undefined', 'failsIfCancelled = false'],
  ),
  mutant(
    'KT11',
    'a cancelled saga can decide to confirm',
    ['races', 'that the worker has not heard of prevents the decision'],
    ['claim', "[write] }, decision === 'confirm');", '[write] }, false);'],
  ),
  mutant(
    'KT12',
    'a step does not compare that it is unrecorded',
    ['races', 'applies the writes of a step once'],
    ['claim', 'const compare = [{ key, exists: false }];', 'const compare: never[] = [];'],
  ),
  mutant(
    'KT13',
    'recovery does not compare the claim that it requeues',
    ['races', 'of a dead worker is requeued once, also if two workers try'],
    ['recovery', 'modRevision: claim.modRevision', 'exists: true'],
  ),
  mutant(
    'KT14',
    'a due task is moved without a compare',
    ['races', 'of a delayed task is not undone by a late move to its partition'],
    ['scheduler', 'compare: [{ key, modRevision }], success', 'compare: [], success'],
  ),
  mutant(
    'KT15',
    'a sweep does not compare the keys that it deletes',
    ['races', 'spares a task that took an expired id by a start'],
    ['sweeper', 'compare: expired.map(({ key }) => ({ key, exists: true })),', 'compare: [],'],
  ),
  mutant(
    'KT16',
    'a handle does not compare where the task is',
    ['races', 'of a ready task that is claimed meanwhile goes through its worker'],
    ['state-change', '{ key: found.location.key, modRevision: found.location.modRevision },', ''],
  ),
  mutant(
    'KT17',
    'a cancel does not compare the record, which holds the decision',
    ['races', 'of a saga that decides to confirm meanwhile is refused'],
    ['state-change', '{ key: layout.recordPrefix + id, modRevision: found.recordRevision },', ''],
  ),
  mutant(
    'KT18',
    'a finish drops its ordering key although a task waits for it',
    ['task', 'is handed on without running the handler again if a waiter arrives during the run'],
    ['moves', "compare: [{ key: counter, value: '1' }],", 'compare: [],'],
  ),
  mutant(
    'KT19',
    'an ordering key is dropped although a waiter arrived after the read',
    ['races', 'is planned again if a waiter arrives meanwhile'],
    ['moves', 'compare: [{ key: counter, modRevision }],', 'compare: [],'],
  ),
  mutant(
    'KT20',
    'an ordering key is handed to a cancelled waiter',
    ['races', 'is planned again if a waiter is cancelled meanwhile'],
    ['moves', 'compare: [{ key: waiter.keyText, exists: true }],', 'compare: [],'],
  ),
  mutant(
    'KT21',
    'the first step of a saga runs before the journal shows it',
    ['saga', 'is continued by another worker after a crash in run a'],
    ['steps', 'if (begun === undefined || begun.isFromHistory === true) {', 'if (false) {'],
  ),
  mutant(
    'KT22',
    'the undo of an unrecorded step commits its writes',
    ['saga', 'undoes in reverse, including the step that failed, whose writes are dropped'],
    ['execution', 'done ? draft : undefined', 'draft'],
  ),
  mutant(
    'KT23',
    'once reads its record outside the transaction',
    ['races', 'applies concurrent calls with one id once, and gives each the same result'],
    ['once', 'tx.get(layout.recordPrefix + id)', 'kv.get(layout.recordPrefix + id)'],
  ),
  mutant(
    'KT24',
    'a task frees its slot although its handler may run again',
    ['task', 'keeps its slot during a commit that can conflict'],
    ['execution', '!canConflict && claim.queueEntry.key', 'claim.queueEntry.key'],
  ),
  ...taskOperatorMutants,
];
