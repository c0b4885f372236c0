// Mutants of the rules that let every task end or show why it does not.

import type { Mutant } from './mutant.js';

/** `title` is the end of the title of a test in `file`, and `source` a file in src/kit/task. */
function mutant(
  [id, name]: [string, string],
  [file, title]: [string, string],
  [source, find, replace]: [string, string, string],
): Mutant {
  const test = { file: `test/kit/task/${file}.test.ts`, name: title };
  return { id, name, edits: [{ file: `kit/task/${source}.ts`, find, replace }], test };
}

const ruleMutants: readonly Mutant[] = [
  mutant(
    ['TO1', 'cancel leaves the descendants to the worker of the parent'],
    ['operators.slow', 'reaches all descendants before it returns, without any worker'],
    [
      'cancel',
      'if (!isCancelled || childGroups.length === 0) return isCancelled;',
      'if (!isCancelled || childGroups.length >= 0) return isCancelled;',
    ],
  ),
  mutant(
    ['TO2', 'a parent behind a dead child looks healthy'],
    ['operators.slow', 'names the dead letter that holds the key of its other children'],
    ['blockers', "if (state === 'dead') return 'dead';", ''],
  ),
  mutant(
    ['TO3', 'an overdue handler does not count towards running'],
    ['limits.slow', 'an overdue handler counts as running until it returns'],
    ['claim-limiter', 'runningMax - claimedCount - overdueCount', 'runningMax - claimedCount'],
  ),
  mutant(
    ['TO4', 'a discard does not compare the journal that it has read'],
    ['operators.slow', 'notices a first step that is recorded while it plans'],
    ['discard', '[...end.compare, isJournalUnchanged]', 'end.compare'],
  ),
  mutant(
    ['TO5', 'a late message is received'],
    ['messages.slow', 'that is sent late is treated as such, however late a worker reads it'],
    ['messages', 'note === undefined || note.sentMs <= deadlineMs', 'true'],
  ),
  mutant(
    ['TO6', 'the end of a task deletes its unreceived messages'],
    ['messages.slow', 'that is never received is shown once the task has succeeded'],
    ['mailbox', '{ transaction: { compare, success:', '{ transaction: { compare: [], success:'],
  ),
  mutant(
    ['TO7', 'a retry starts the children of a failed step again'],
    ['messages.slow', 'again only on request (after an undone step: false)'],
    [
      'children',
      'const wait = claim.journal.interruptedWaitAt(stepIndex);',
      'const wait = claim.journal.unfinishedWaitAt(stepIndex);',
    ],
  ),
  mutant(
    ['TO8', 'a schedule follows the clock back to times that have fired'],
    ['schedules', 'from a clock that was behind, and fires no time twice'],
    ['fired-times', 'interval === undefined ? timeMs : nextUnfiredMs(fired, timing, interval[1])', 'timeMs'],
  ),
  mutant(
    ['TO9', 'a child may take the key of an ancestor'],
    ['operators.slow', 'an ancestor in another queue'],
    ['key-cycles', 'if (parent !== undefined) pending.push(parent);', ''],
  ),
  mutant(
    ['TO10', 'a claim that only checks its task uses up a start'],
    ['limits.slow', 'the check of a waiting parent uses up no start and does not call its handler'],
    ['execution', 'claim.wasOnlyChecked = isSuspended;', ''],
  ),
  mutant(
    ['TO11', 'a claim misses the request of an interrupted cancel'],
    ['operators.slow', 'that is interrupted after its first commit still keeps a child from beginning'],
    ['state-change', "state === 'running' || isCancelled", "state === 'running'"],
  ),
  mutant(
    ['TO12', 'cancel does not look below a dead child'],
    ['operators.slow', 'below a dead child'],
    ['cancel', 'isOpen(child) || isDeadSaga(child)', 'isOpen(child)'],
  ),
  mutant(
    ['TO13', 'a temporary failure of a handler is remembered as a mismatch'],
    ['deployments.slow', 'recovers on the same worker from a temporary failure before its steps'],
    ['known-mismatches', 'if (isTemporary || ', 'if ('],
  ),
  mutant(
    ['TO14', 'a corrected clock moves a sleep until a date'],
    ['schedules', 'sleeps until a date while the clock is ahead ends at the right time'],
    ['waits', "typeof duration === 'number' ? { sinceMs", 'duration !== undefined ? { sinceMs'],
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
