// Mutants of the rules that keep tasks and sagas right under deployments, rollbacks, outages and wrong clocks.

import { mutant, type Mutant } from './mutant.js';

export const taskDeploymentMutants: readonly Mutant[] = [
  mutant(
    'TD1',
    'a dead letter forgets its finished steps',
    [
      'kit/task/attempt/claim.ts',
      "const isKept = steps.some(({ state }) => state !== 'undone');",
      'const isKept = false;',
    ],
    ['test/kit/task/deployments.slow.test.ts', 'with the steps ab (undefined) gives new ids only to undone steps'],
  ),
  mutant(
    'TD2',
    'only the first step is journaled before it runs',
    ['kit/task/sagas/steps.ts', 'if (begun === undefined || begun.isFromHistory === true) {', 'if (index === 0) {'],
    ['test/kit/task/deployments.slow.test.ts', 'waits for its code, and undoes nothing, after an inserted step'],
  ),
  mutant(
    'TD3',
    'a handler that does not fit a saga undoes it',
    ['kit/task/running/execution.ts', 'if (!steps.hasReachedRequiredSteps) throw toMismatchUnlessRetry(error);', ''],
    ['test/kit/task/deployments.slow.test.ts', 'waits for its code, and undoes nothing, after a handler that throws'],
  ),
  mutant(
    'TD4',
    'a kept step can move to another index',
    ['kit/task/stored/journal.ts', 'this.#inheritedStepCount = index + 1;', ''],
    ['test/kit/task/deployments.slow.test.ts', 'waits if an undone step before a kept one was removed'],
  ),
  mutant(
    'TD5',
    'a retry does not ask about a step that follows an undone one',
    [
      'kit/task/admin/admin.ts',
      'if (index < 0) return undefined;',
      'if (index < 0 || choice === undefined) return undefined;',
    ],
    ['test/kit/task/deployments.slow.test.ts', 'with the steps aBcd (keep) gives new ids only to undone steps'],
  ),
  mutant(
    'TD6',
    'a worker runs a journal of a later release',
    ['kit/task/stored/journal.ts', 'else this.hasUnknownEntry = true;', ''],
    [
      'test/kit/task/deployments.slow.test.ts',
      'of a later kind of journal entry is left as it is, even if it is cancelled',
    ],
  ),
  mutant(
    'TD7',
    'a reused id generates the ids of the earlier task',
    ['kit/task/attempt/run.ts', 'if (nonce === undefined)', 'if (true)'],
    [
      'test/kit/task/deployments.slow.test.ts',
      'a task whose id is reused generates new ids, and the same ones in each attempt',
    ],
  ),
  mutant(
    'TD8',
    'an outage counts against the tasks',
    ['kit/task/worker/session.ts', 'isLeaseLost && stalls.hasStalled', 'isLeaseLost'],
    ['test/kit/task/deployments.slow.test.ts', 'of the cluster costs no attempt and no parallelism'],
  ),
  mutant(
    'TD9',
    'a task that blocks its process never runs out of attempts',
    ['kit/task/worker/session.ts', 'isLeaseLost && stalls.hasStalled', 'false'],
    ['test/kit/task/deployments.slow.test.ts', 'is not assumed when the process itself has stalled'],
  ),
  mutant(
    'TD10',
    'a closing client revokes the lease before the tasks are back',
    ['kit/task/worker/session.ts', 'deferRevokeUntil(lease, waitForAbort(this.#stopRetriesController.signal));', ''],
    [
      'test/kit/task/deployments.slow.test.ts',
      'a client gives the tasks of its workers back without counting an attempt',
    ],
  ),
  mutant(
    'TD11',
    'a process goes by its own wrong clock',
    ['kit/common/cluster-clock.ts', 'isRight ? 0 : lowMs', '0'],
    ['test/kit/task/deployments.slow.test.ts', 'a clock that is wrong by 1 days moves no timer and expires no id'],
  ),
  mutant(
    'TD12',
    'a busy key parks tasks that have left their partition',
    [
      'kit/task/claiming/claim-steps.ts',
      '[isQueued, ...queuedBehind.map((entry) => ({ key: entry.key, exists: true }))]',
      '[isQueued]',
    ],
    [
      'test/kit/task/races.slow.test.ts',
      'a task that has left its partition does not join the waiters of its ordering key',
    ],
  ),
  mutant(
    'TD13',
    'a worker of 0.2.0 can continue a task with a higher code',
    ['kit/task/running/execution.ts', 'if (claim.codeVersion > 1) await claim.ensureEnvelope();', ''],
    ['test/kit/task/releases.e2e.test.ts', 'a task that has used a code waits for a current worker'],
  ),
  mutant(
    'RK1',
    'a retried saga ends without the steps that follow a kept one',
    ['kit/task/stored/journal.ts', 'this.#steps.slice(count).some(', 'this.#steps.slice(count, count + 1).some('],
    [
      'test/kit/task/deployments.slow.test.ts',
      'waits if the handler throws before a kept step that a begun one follows',
    ],
  ),
];
