// Mutants of the rules that keep a waiting task from missing its wake-up, and a queue within its limits.

import { mutant, type Mutant } from './mutant.js';

export const taskWaitMutants: readonly Mutant[] = [
  mutant(
    'WT1',
    'a suspension does not compare the mailbox',
    ['kit/task/sagas/waits.ts', 'dueMs: wait.untilMs, compare, error }', 'dueMs: wait.untilMs, error }'],
    ['test/kit/task/waiting.slow.test.ts', 'that overtakes a suspension is received'],
  ),
  mutant(
    'WT2',
    'a timeout does not compare the mailbox',
    ['kit/task/sagas/waits.ts', 'undefined, { compare, success: [] })', 'undefined)'],
    ['test/kit/task/waiting.slow.test.ts', 'that overtakes a timeout is received'],
  ),
  mutant(
    'WT3',
    'a send does not compare the record',
    ['kit/task/starting/send.ts', '{ key: recordEntry.keyText, modRevision: recordEntry.modRevision },', ''],
    ['test/kit/task/waiting.slow.test.ts', 'that is overtaken by the suspension wakes the task'],
  ),
  mutant(
    'WT4',
    'a send wakes a task that is already ready',
    ['kit/task/starting/send.ts', 'compare: [{ key, modRevision }], success', 'compare: [], success'],
    ['test/kit/task/waiting.slow.test.ts', 'that is overtaken by another one does not make the task ready twice'],
  ),
  mutant(
    'WT5',
    'a send does not compare the id of its message',
    ['kit/task/starting/send.ts', '{ key: mailbox.messageIdKey(message.id), exists: false },', ''],
    ['test/kit/task/waiting.slow.test.ts', 'that is overtaken by its own repeat is stored once'],
  ),
  mutant(
    'WT6',
    'concurrent sends overfill a mailbox',
    ['kit/task/starting/send.ts', '(sentCountEntry?.version ?? 0) + freeMessageSlots', '1_000_000'],
    ['test/kit/task/waiting.slow.test.ts', 'is refused by a full mailbox, also among concurrent senders'],
  ),
  mutant(
    'WT7',
    'a suspension ignores a request to cancel',
    ['kit/task/attempt/claim.ts', 'noPayload, undefined, move)', 'noPayload, undefined, move, false)'],
    ['test/kit/task/waiting.slow.test.ts', 'does not begin after a cancellation that the worker has not seen'],
  ),
  mutant(
    'WT8',
    'a parent suspends although its last child has ended',
    [
      'kit/task/sagas/children.ts',
      "starts === undefined ? [{ key: mailbox.openChildrenKey, value: { '!=': '0' } }] : []",
      '[] as never[]',
    ],
    ['test/kit/task/waiting.slow.test.ts', 'that end just before their parent suspends again are noticed'],
  ),
  mutant(
    'WT9',
    'a child wakes its parent from a key that the parent has left',
    [
      'kit/task/stored/child-report.ts',
      'compare: [{ key: mailbox.parentWakeKey, modRevision: entry.modRevision }],',
      'compare: [],',
    ],
    ['test/kit/task/waiting.slow.test.ts', 'wake a parent that has suspended again since they read its state'],
  ),
  mutant(
    'WT10',
    'a child wakes a parent that is already ready',
    ['kit/task/stored/child-report.ts', '{ key, value: queueEntryJson },', ''],
    ['test/kit/task/waiting.slow.test.ts', 'do not make a parent ready twice'],
  ),
  mutant(
    'WT11',
    'a child that ends twice counts twice',
    ['kit/task/stored/child-report.ts', 'compare: [{ key, exists: false }],', 'compare: [],'],
    ['test/kit/task/waiting.slow.test.ts', 'that die, are retried and end again count once'],
  ),
  mutant(
    'WT12',
    'a parent is undone while its children run',
    ['kit/task/running/execution.ts', 'await cancelChildren(this.#host.queue, claim);', ''],
    [
      'test/kit/task/waiting.slow.test.ts',
      'are cancelled with their parent, which is undone only after they have ended',
    ],
  ),
  mutant(
    'WT13',
    'an early wake-up begins a sleep anew',
    [
      'kit/task/sagas/waits.ts',
      'untilMs = deadline(sinceMs) } = claim.journal.unfinishedWaitAt(stepIndex) ?? (earlier?.kind === kind ? earlier : {});',
      'untilMs = deadline(sinceMs) } = {} as Partial<TaskWait>;',
    ],
    ['test/kit/task/waiting.slow.test.ts', 'keeps its deadline when it is woken early'],
  ),
  mutant(
    'WT14',
    'a waiting task has no envelope',
    ['kit/task/sagas/steps.ts', 'await claim.ensureEnvelope();', ''],
    ['test/kit/task/releases.e2e.test.ts', 'its children intact, and its cancel reaches the parent'],
  ),
  mutant(
    'WT15',
    'a limited claim does not compare the gate',
    [
      'kit/task/claiming/claim-limiter.ts',
      '[limits, { key: layout.claimGateKey, modRevision: permit.claimGateKeyRevision }]',
      '[limits]',
    ],
    ['test/kit/task/limits.slow.test.ts', 'a claim fails if another worker has taken the last slot since its count'],
  ),
  mutant(
    'WT16',
    'a claim does not compare the limits',
    [
      'kit/task/claiming/claim-limiter.ts',
      'return { compare: [limits], success: [] };',
      'return { compare: [], success: [] };',
    ],
    [
      'test/kit/task/limits.slow.test.ts',
      'a pause holds for a worker that has not seen it yet, and outlasts new limits',
    ],
  ),
];
