// Mutants of the rules that let every task end or show why it does not.

import { mutant, type Mutant } from './mutant.js';

const ruleMutants: readonly Mutant[] = [
  mutant(
    'TO1',
    'cancel leaves the descendants to the worker of the parent',
    [
      'kit/task/admin/cancel.ts',
      'if (!isCancelled || childGroups.length === 0) return isCancelled;',
      'if (!isCancelled || childGroups.length >= 0) return isCancelled;',
    ],
    ['test/kit/task/operators.slow.test.ts', 'reaches all descendants before it returns, without any worker'],
  ),
  mutant(
    'TO2',
    'a parent behind a dead child looks healthy',
    ['kit/task/admin/blockers.ts', "if (state === 'dead') return 'dead';", ''],
    ['test/kit/task/operators.slow.test.ts', 'names the dead letter that holds the key of its other children'],
  ),
  mutant(
    'TO3',
    'an overdue handler does not count towards running',
    ['kit/task/claiming/claim-limiter.ts', 'running - claimKeys.size - overdueKeys.size', 'running - claimKeys.size'],
    ['test/kit/task/limits.slow.test.ts', 'an overdue handler counts as running until it returns'],
  ),
  mutant(
    'TO4',
    'a discard does not compare the journal that it has read',
    ['kit/task/admin/discard.ts', '[...end.compare, isJournalUnchanged]', 'end.compare'],
    ['test/kit/task/operators.slow.test.ts', 'notices a first step that is recorded while it plans'],
  ),
  mutant(
    'TO5',
    'a late message is received',
    ['kit/task/stored/messages.ts', 'note === undefined || note.sentMs <= deadlineMs', 'true'],
    ['test/kit/task/messages.slow.test.ts', 'that is sent late is treated as such, however late a worker reads it'],
  ),
  mutant(
    'TO6',
    'the end of a task deletes its unreceived messages',
    ['kit/task/stored/mailbox.ts', '{ transaction: { compare, success:', '{ transaction: { compare: [], success:'],
    ['test/kit/task/messages.slow.test.ts', 'that is never received is shown once the task has succeeded'],
  ),
  mutant(
    'TO7',
    'a retry starts the children of a failed step again',
    [
      'kit/task/sagas/children.ts',
      'const wait = claim.journal.interruptedWaitAt(stepIndex);',
      'const wait = claim.journal.unfinishedWaitAt(stepIndex);',
    ],
    ['test/kit/task/messages.slow.test.ts', 'again only on request (after an undone step: false)'],
  ),
  mutant(
    'TO8',
    'a schedule follows the clock back to times that have fired',
    [
      'kit/task/schedules/fired-times.ts',
      'interval === undefined ? timeMs : nextUnfiredMs(fired, timing, interval[1])',
      'timeMs',
    ],
    ['test/kit/task/schedules.test.ts', 'from a clock that was behind, and fires no time twice'],
  ),
  mutant(
    'TO9',
    'a child may take the key of an ancestor',
    ['kit/task/sagas/key-cycles.ts', 'if (parent !== undefined) pending.push(parent);', ''],
    ['test/kit/task/operators.slow.test.ts', 'an ancestor in another queue'],
  ),
  mutant(
    'TO10',
    'a claim that only checks its task uses up a start',
    ['kit/task/running/execution.ts', 'claim.wasOnlyChecked = isSuspended;', ''],
    [
      'test/kit/task/limits.slow.test.ts',
      'the check of a waiting parent uses up no start and does not call its handler',
    ],
  ),
  mutant(
    'TO11',
    'a claim misses the request of an interrupted cancel',
    ['kit/task/stored/state-change.ts', "state === 'running' || isCancelled", "state === 'running'"],
    [
      'test/kit/task/operators.slow.test.ts',
      'that is interrupted after its first commit still keeps a child from beginning',
    ],
  ),
  mutant(
    'TO12',
    'cancel does not look below a dead child',
    ['kit/task/admin/cancel.ts', 'isOpen(child) || isDeadSaga(child)', 'isOpen(child)'],
    ['test/kit/task/operators.slow.test.ts', 'below a dead child'],
  ),
  mutant(
    'TO13',
    'a temporary failure of a handler is remembered as a mismatch',
    ['kit/task/running/known-mismatches.ts', 'if (isTemporary || ', 'if ('],
    ['test/kit/task/deployments.slow.test.ts', 'recovers on the same worker from a temporary failure before its steps'],
  ),
  mutant(
    'TO14',
    'a corrected clock moves a sleep until a date',
    ['kit/task/sagas/waits.ts', "typeof duration === 'number' ? { sinceMs", 'duration !== undefined ? { sinceMs'],
    ['test/kit/task/schedules.test.ts', 'sleeps until a date while the clock is ahead ends at the right time'],
  ),
];

const modelTest = {
  file: 'test/kit/task/model.slow.test.ts',
  name: 'every task ends or shows a true cause, and every call returns the truth',
};

/** The model-based test must find these faults by itself, because each arises where two features meet. */
const modelMutants = ruleMutants
  .filter(({ id }) => ['TO1', 'TO2', 'TO3'].includes(id))
  .map(({ id, name, edits }) => ({
    id: id.replace('TO', 'TOM'),
    name: `in the model, ${name}`,
    edits,
    test: modelTest,
  }));

export const taskOperatorMutants: readonly Mutant[] = [...ruleMutants, ...modelMutants];
