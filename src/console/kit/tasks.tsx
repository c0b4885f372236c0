// A task queue: its tasks by state, the steps of a saga, and retrying or discarding dead letters.

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { decode, encode, showKey, toPrintableLines, type Bytes } from '../text/bytes.js';
import { jsonCall } from '../text/curl.js';
import { formatCount, formatTime, plural } from '../text/format.js';
import { propose } from '../ui/action.js';
import { Badge, Card, Empty, PropertyList, Name, Result, Table, Tabs, WriteButton } from '../ui/parts.js';

export interface KitError {
  readonly name: string;
  readonly message: string;
}

const states = [
  'dead',
  'stuck',
  'running',
  'ready',
  'waiting',
  'delayed',
  'succeeded',
  'cancelled',
  'discarded',
] as const;
type State = (typeof states)[number];

interface Task {
  readonly id: string;
  readonly state: State;
  readonly attempts: number;
  readonly createdMs: number;
  readonly key?: string;
  readonly dueMs?: number;
  readonly decision?: string;
  readonly error?: KitError;
}

interface TaskList {
  readonly counts: Readonly<Record<string, number>>;
  readonly tasks: readonly Task[];
  readonly more: boolean;
}

const actions = {
  retry: { verb: 'Retry', effect: 'runs again now' },
  discard: { verb: 'Discard', effect: 'is given up, and its ordering key is released' },
  cancel: { verb: 'Cancel task', effect: 'will not succeed, and the steps of a saga are undone' },
} as const;

function actionsFor(state: State): (keyof typeof actions)[] {
  if (state === 'dead' || state === 'stuck') return ['retry', 'discard'];
  return ['succeeded', 'cancelled', 'discarded'].includes(state) ? [] : ['cancel'];
}

export function Tasks({ prefix }: { readonly prefix: Bytes }): VNode {
  const [state, setState] = useState<State>('dead');
  const [opened, open] = useState<string | undefined>(undefined);
  const list = useLoad((stop) => getJson<TaskList>('/v1/kit/tasks', { prefix, state }, stop), [state], {
    everyMs: 2_000,
    keepsPrevious: true,
  });
  const counts = list.data?.counts ?? {};
  const describe = (one: State): string => (counts[one] ? `${one} ${formatCount(counts[one])}` : one);
  return (
    <>
      <Card
        title={`Tasks of ${showKey(prefix)}`}
        tools={<span class="muted">{plural(counts['workers'] ?? 0, 'worker')}</span>}
      >
        <Tabs label="State" options={states} value={state} onChange={setState} describe={describe} />
        <Result of={list}>
          {({ tasks, more }) =>
            tasks.length === 0 && !more ? (
              <Empty title={state === 'dead' ? 'No dead letters' : `No ${state} tasks`}>
                Choose another state above.
              </Empty>
            ) : (
              <Table head={['Task', 'Attempts', 'Started', 'Latest error', '']}>
                {tasks.map((task) => (
                  <TaskRow key={task.id} prefix={prefix} task={task} onOpen={() => open(task.id)} />
                ))}
              </Table>
            )
          }
        </Result>
        {list.data?.more && (
          <p class="muted">
            This list may be incomplete. Run <code>kvorum task list</code> to see all tasks.
          </p>
        )}
      </Card>
      {opened !== undefined && <TaskDetails prefix={prefix} id={opened} />}
    </>
  );
}

function TaskRow({
  prefix,
  task,
  onOpen,
}: {
  readonly prefix: Bytes;
  readonly task: Task;
  readonly onOpen: () => void;
}): VNode {
  const { id, state, attempts, createdMs, error } = task;
  const change = (action: keyof typeof actions): void =>
    propose({
      title: `${actions[action].verb.split(' ')[0]} task`,
      details: (
        <p>
          The task <Name text={id} /> {actions[action].effect}.
        </p>
      ),
      call: jsonCall('POST', '/v1/kit/task', { prefix: decode(prefix), id, action }),
      confirmLabel: actions[action].verb,
      successMessage: 'The task was changed.',
      isDangerous: action !== 'retry',
    });
  return (
    <tr>
      <td>
        <button class="link" onClick={onOpen}>
          <Name text={id} />
        </button>
      </td>
      <td>{attempts}</td>
      <td class="nowrap">{formatTime(createdMs)}</td>
      <td>{error && toPrintableLines(error.message)}</td>
      <td class="actions">
        {actionsFor(state).map((action) => (
          <WriteButton onClick={() => change(action)}>{actions[action].verb}</WriteButton>
        ))}
      </td>
    </tr>
  );
}

const stepLabels: Readonly<Record<string, string>> = { run: 'ran', undo: 'undone', confirm: 'confirmed' };

function TaskDetails({ prefix, id }: { readonly prefix: Bytes; readonly id: string }): VNode {
  type Details = { task: Task; steps: { kind: string; step?: number; name?: string }[] };
  const details = useLoad((stop) => getJson<Details>('/v1/kit/task', { prefix, id: encode(id) }, stop), [id], {
    everyMs: 2_000,
  });
  return (
    <Card title={`Task ${showKey(encode(id))}`}>
      <Result of={details}>
        {({ task, steps }) => (
          <>
            <PropertyList
              facts={{
                State: task.state,
                'Ordering key': task.key === undefined ? 'None' : <Name text={task.key} />,
                'Next attempt': task.dueMs === undefined ? '–' : formatTime(task.dueMs),
                'Saga decision': task.decision ?? '–',
              }}
            />
            {steps.length === 0 && (
              <p class="muted">No saga steps are recorded. A saga's steps are kept until it ends.</p>
            )}
            <ol class="steps" aria-label="Saga steps">
              {steps
                .filter(({ kind }) => kind in stepLabels)
                .map(({ kind, step, name }) => (
                  <li>
                    <Name text={name ?? steps.find((one) => one.step === step)?.name ?? `step ${step}`} />{' '}
                    <Badge tone={kind === 'undo' ? 'warn' : 'good'}>{stepLabels[kind]}</Badge>
                  </li>
                ))}
            </ol>
          </>
        )}
      </Result>
    </Card>
  );
}
