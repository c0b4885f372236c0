// Mutants of the rules that keep tasks and sagas right under deployments, rollbacks, outages and wrong clocks.

import type { Mutant } from './mutant.js';

/** `title` is the end of the title of a test in `file`, and `source` a file below src/kit. */
function mutant(
  [id, name]: [string, string],
  title: string,
  [source, find, replace]: [string, string, string],
  file = 'deployments.slow',
): Mutant {
  const test = { file: `test/kit/task/${file}.test.ts`, name: title };
  return { id, name, edits: [{ file: `kit/${source}.ts`, find, replace }], test };
}

export const taskDeploymentMutants: readonly Mutant[] = [
  mutant(
    ['TD1', 'a dead letter forgets its finished steps'],
    'with the steps ab (undefined) gives new ids only to undone steps',
    ['task/claim', "const isKept = steps.some(({ state }) => state !== 'undone');", 'const isKept = false;'],
  ),
  mutant(
    ['TD2', 'only the first step is journaled before it runs'],
    'waits for its code, and undoes nothing, after an inserted step',
    ['task/steps', 'if (begun === undefined || begun.isFromHistory === true) {', 'if (index === 0) {'],
  ),
  mutant(
    ['TD3', 'a handler that does not fit a saga undoes it'],
    'waits for its code, and undoes nothing, after a handler that throws',
    ['task/execution', 'if (!steps.hasReachedRequiredSteps) throw toMismatchUnlessRetry(error);', ''],
  ),
  mutant(['TD4', 'a kept step can move to another index'], 'waits if an undone step before a kept one was removed', [
    'task/journal',
    'this.#inheritedStepCount = index + 1;',
    '',
  ]),
  mutant(
    ['TD5', 'a retry does not ask about a step that follows an undone one'],
    'with the steps aBcd (keep) gives new ids only to undone steps',
    ['task/admin', 'if (index < 0) return undefined;', 'if (index < 0 || choice === undefined) return undefined;'],
  ),
  mutant(
    ['TD6', 'a worker runs a journal of a later release'],
    'of a later kind of journal entry is left as it is, even if it is cancelled',
    ['task/journal', 'else this.hasUnknownEntry = true;', ''],
  ),
  mutant(
    ['TD7', 'a reused id generates the ids of the earlier task'],
    'a task whose id is reused generates new ids, and the same ones in each attempt',
    ['task/run', 'if (nonce === undefined)', 'if (true)'],
  ),
  mutant(['TD8', 'an outage counts against the tasks'], 'of the cluster costs no attempt and no parallelism', [
    'task/session',
    'isLeaseLost && stalls.hasStalled',
    'isLeaseLost',
  ]),
  mutant(
    ['TD9', 'a task that blocks its process never runs out of attempts'],
    'is not assumed when the process itself has stalled',
    ['task/session', 'isLeaseLost && stalls.hasStalled', 'false'],
  ),
  mutant(
    ['TD10', 'a closing client revokes the lease before the tasks are back'],
    'a client gives the tasks of its workers back without counting an attempt',
    ['task/session', 'deferRevokeUntil(lease, waitForAbort(this.#stopRetriesController.signal));', ''],
  ),
  mutant(
    ['TD11', 'a process goes by its own wrong clock'],
    'a clock that is wrong by 1 days moves no timer and expires no id',
    ['common/cluster-clock', 'isRight ? 0 : lowMs', '0'],
  ),
  mutant(
    ['TD12', 'a busy key parks tasks that have left their partition'],
    'a task that has left its partition does not join the waiters of its ordering key',
    ['task/claimer', '[isQueued, ...queuedBehind.map((entry) => ({ key: entry.key, exists: true }))]', '[isQueued]'],
    'races.slow',
  ),
  mutant(
    ['TD13', 'a worker of 0.2.0 can continue a task with a higher code'],
    'a task that has used a code waits for a current worker',
    ['task/execution', 'if (claim.codeVersion > 1) await claim.ensureEnvelope();', ''],
    'releases.e2e',
  ),
  mutant(
    ['RK1', 'a retried saga ends without the steps that follow a kept one'],
    'waits if the handler throws before a kept step that a begun one follows',
    ['task/journal', 'this.#steps.slice(count).some(', 'this.#steps.slice(count, count + 1).some('],
  ),
];
