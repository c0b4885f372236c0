// The buttons that retry, cancel or discard one task, and what their dialogs say.

import type { VNode } from 'preact';
import { getJson } from '../data/api.js';
import { decodeUtf8, encodeUtf8, type ByteString } from '../text/bytes.js';
import { buildJsonCall, type ApiCall } from '../text/curl.js';
import { confirmAction, reportFailure, type Choice } from '../ui/action.js';
import { Notice, PrintableName, WriteButton } from '../ui/parts.js';
import type { Step, Task, TaskState } from './model.js';

const taskActions = {
  retry: { title: 'Retry task', verb: 'Retry', effect: 'runs again now', request: { action: 'retry' } },
  discard: {
    title: 'Discard task',
    verb: 'Discard',
    effect: 'is given up, and its ordering key is released',
    request: { action: 'discard' },
  },
  cancel: {
    title: 'Cancel task',
    verb: 'Cancel task',
    effect: 'will not succeed, and the steps of a saga are undone',
    request: { action: 'cancel' },
  },
  force: {
    title: 'Discard task by force',
    verb: 'Force discard',
    effect:
      'ends now, even if it is running. Its steps are neither undone nor confirmed, its ordering key is released, and its descendants are cancelled',
    request: { action: 'discard', force: true },
  },
} as const;

type TaskAction = keyof typeof taskActions;

function listActions(state: TaskState, offersForce: boolean): TaskAction[] {
  if (['succeeded', 'cancelled', 'discarded'].includes(state)) return [];
  const ordinary: TaskAction[] = state === 'dead' || state === 'stuck' ? ['retry', 'discard'] : ['cancel'];
  return offersForce ? [...ordinary, 'force'] : ordinary;
}

interface TaskActionsProps {
  readonly prefix: ByteString;
  readonly task: Task;
  /** A forced discard is offered only on the task's own page, which shows the steps that it would leave. */
  readonly offersForce?: boolean;
}

export function TaskActions({ prefix, task, offersForce = false }: TaskActionsProps): VNode {
  return (
    <>
      {listActions(task.state, offersForce).map((action) => (
        <WriteButton onClick={() => reportFailure('Cannot read the task', confirmChange(prefix, task.id, action))}>
          {taskActions[action].verb}
        </WriteButton>
      ))}
    </>
  );
}

/** The two ways to retry a saga in which a finished step follows an undone one. */
export function listStepOptions(buildCall: (steps: 'keep' | 'repeat') => ApiCall): Choice['options'] {
  return [
    { label: 'Keep its result', call: buildCall('keep') },
    { label: 'Repeat it under a new id', call: buildCall('repeat') },
  ];
}

async function confirmChange(prefix: ByteString, id: string, action: TaskAction): Promise<void> {
  const { title, verb, effect, request } = taskActions[action];
  const query = { prefix, id: encodeUtf8(id), charactersMax: 0 };
  const { task, stepReports } = await getJson<{ task: Task; stepReports: Step[] }>('/v1/kit/task', query);
  const buildCall = (steps?: string): ApiCall =>
    buildJsonCall('POST', '/v1/kit/task', { prefix: decodeUtf8(prefix), id, ...request, steps });
  const finished = action === 'retry' && task.state === 'dead' ? findFinishedAfterUndone(stepReports) : undefined;
  confirmAction({
    title,
    details: (
      <>
        <p>
          The task <PrintableName text={id} /> {effect}.
        </p>
        {request.action === 'discard' && task.state !== 'dead' && <UnsettledSteps task={task} steps={stepReports} />}
      </>
    ),
    call: buildCall(),
    choice: finished && {
      question: (
        <>
          The step <PrintableName text={finished.name} /> has finished and was not undone, but an earlier step was.
        </>
      ),
      options: listStepOptions(buildCall),
    },
    confirmLabel: verb,
    successMessage: 'The task was changed.',
    isDangerous: action !== 'retry',
  });
}

function findFinishedAfterUndone(steps: readonly Step[]): Step | undefined {
  const undoneAt = steps.findIndex(({ state }) => state === 'undone');
  const hasFinishedWork = ({ state, wait }: Step): boolean =>
    state === 'done' || (state === 'begun' && wait?.children !== undefined);
  return undoneAt < 0 ? undefined : steps.slice(undoneAt).find(hasFinishedWork);
}

function UnsettledSteps({ task, steps }: { readonly task: Task; readonly steps: readonly Step[] }): VNode | null {
  const unsettled = steps.filter(({ state }) => state === 'begun' || state === 'done');
  if (unsettled.length === 0) return null;
  return (
    <Notice tone="bad">
      <span>
        The discard leaves out the {task.decision ?? 'undo'} of these steps, if they have one, and you must then do it
        yourself: <PrintableName text={[...new Set(unsettled.map(({ name }) => name))].join(', ')} />.
      </span>
    </Notice>
  );
}
