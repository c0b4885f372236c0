// Mutants of the rules that keep a waiting task from missing its wake-up, and a queue within its limits.

import type { Mutant } from './mutant.js';

/** `title` is the end of the title of a test in `file`, and `source` a file in src/kit/task. */
function mutant(
  [id, name]: [string, string],
  title: string,
  [source, find, replace]: [string, string, string],
  file = 'waiting.slow',
): Mutant {
  const test = { file: `test/kit/task/${file}.test.ts`, name: title };
  return { id, name, edits: [{ file: `kit/task/${source}.ts`, find, replace }], test };
}

export const taskWaitMutants: readonly Mutant[] = [
  mutant(['WT1', 'a suspension does not compare the mailbox'], 'that overtakes a suspension is received', [
    'waits',
    'dueMs: wait.untilMs, compare, error }',
    'dueMs: wait.untilMs, error }',
  ]),
  mutant(['WT2', 'a timeout does not compare the mailbox'], 'that overtakes a timeout is received', [
    'waits',
    'undefined, { compare, success: [] })',
    'undefined)',
  ]),
  mutant(['WT3', 'a send does not compare the record'], 'that is overtaken by the suspension wakes the task', [
    'send',
    '{ key: recordEntry.keyText, modRevision: recordEntry.modRevision },',
    '',
  ]),
  mutant(
    ['WT4', 'a send wakes a task that is already ready'],
    'that is overtaken by another one does not make the task ready twice',
    ['send', 'compare: [{ key, modRevision }], success', 'compare: [], success'],
  ),
  mutant(
    ['WT5', 'a send does not compare the id of its message'],
    'that is overtaken by its own repeat is stored once',
    ['send', '{ key: mailbox.messageIdKey(message.id), exists: false },', ''],
  ),
  mutant(
    ['WT6', 'concurrent sends overfill a mailbox'],
    'is refused by a full mailbox, also among concurrent senders',
    ['send', '(sentCountEntry?.version ?? 0) + freeMessageSlots', '1_000_000'],
  ),
  mutant(
    ['WT7', 'a suspension ignores a request to cancel'],
    'does not begin after a cancellation that the worker has not seen',
    ['claim', 'noPayload, undefined, move)', 'noPayload, undefined, move, false)'],
  ),
  mutant(
    ['WT8', 'a parent suspends although its last child has ended'],
    'that end just before their parent suspends again are noticed',
    [
      'children',
      "starts === undefined ? [{ key: mailbox.openChildrenKey, value: { '!=': '0' } }] : []",
      '[] as never[]',
    ],
  ),
  mutant(
    ['WT9', 'a child wakes its parent from a key that the parent has left'],
    'wake a parent that has suspended again since they read its state',
    ['child-report', 'compare: [{ key: mailbox.parentWakeKey, modRevision: entry.modRevision }],', 'compare: [],'],
  ),
  mutant(['WT10', 'a child wakes a parent that is already ready'], 'do not make a parent ready twice', [
    'child-report',
    '{ key, value: queueEntryJson },',
    '',
  ]),
  mutant(['WT11', 'a child that ends twice counts twice'], 'that die, are retried and end again count once', [
    'child-report',
    'compare: [{ key, exists: false }],',
    'compare: [],',
  ]),
  mutant(
    ['WT12', 'a parent is undone while its children run'],
    'are cancelled with their parent, which is undone only after they have ended',
    ['execution', 'await cancelChildren(this.#host.queue, claim);', ''],
  ),
  mutant(['WT13', 'an early wake-up begins a sleep anew'], 'keeps its deadline when it is woken early', [
    'waits',
    'untilMs = deadline(sinceMs) } = claim.journal.unfinishedWaitAt(stepIndex) ?? (earlier?.kind === kind ? earlier : {});',
    'untilMs = deadline(sinceMs) } = {} as Partial<TaskWait>;',
  ]),
  mutant(
    ['WT14', 'a waiting task has no envelope'],
    'its children intact, and its cancel reaches the parent',
    ['steps', 'await claim.ensureEnvelope();', ''],
    'releases.e2e',
  ),
  mutant(
    ['WT15', 'a limited claim does not compare the gate'],
    'a claim fails if another worker has taken the last slot since its count',
    ['claim-limiter', '[limits, { key: layout.claimGateKey, modRevision: permit.claimGateKeyRevision }]', '[limits]'],
    'limits.slow',
  ),
  mutant(
    ['WT16', 'a claim does not compare the limits'],
    'a pause holds for a worker that has not seen it yet, and outlasts new limits',
    ['claim-limiter', 'return { compare: [limits], success: [] };', 'return { compare: [], success: [] };'],
    'limits.slow',
  ),
];
