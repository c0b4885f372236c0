// Mutants of the groups of tasks.

import { mutant, type Mutant } from './mutant.js';

const groups = 'test/kit/task/groups.slow.test.ts';

export const taskGroupMutants: readonly Mutant[] = [
  mutant(
    'GRP1',
    "a claim does not compare its group's limits",
    ['kit/task/claiming/claim-steps.ts', 'if (queueEntry.group !== undefined)', "if (queueEntry.group === '')"],
    [groups, 'a turn that was written before a pause cannot be taken after it'],
  ),
  mutant(
    'GRP2',
    'a task with a group overtakes an earlier one with its ordering key',
    ['kit/task/groups/intake.ts', '!isInTransit(task) || isBehindPassed ||', '!isInTransit(task) ||'],
    [groups, 'an ordering key outranks groups and priorities'],
  ),
  mutant(
    'GRP3',
    'a new dispatcher forgets the recent claims of the groups',
    ['kit/task/groups/dispatch-state.ts', 'for (const entry of starts)', 'for (const entry of starts.slice(0, 0))'],
    [groups, 'a rate holds for each group while dispatchers come and go, and leaves no key'],
  ),
  mutant(
    'GRP4',
    'a purge drops the undos of a saga',
    ['kit/task/admin/group-removal.ts', 'if (step !== undefined || (queueEntry', 'if ((queueEntry'],
    ['test/kit/task/tenants.slow.test.ts', 'a purge refuses to drop the undo of a saga that no worker runs'],
  ),
];
