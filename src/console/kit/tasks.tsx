// A task queue: its tasks by state, the search for one by its id, and retrying many dead letters at once.

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { route, setParameters } from '../data/route.js';
import { decodeUtf8, encodeUtf8, parseKey, formatKey, toPrintableLines, type ByteString } from '../text/bytes.js';
import { buildJsonCall, type ApiCall } from '../text/curl.js';
import { formatCount, formatTime, pluralize } from '../text/format.js';
import { confirmAction, showToast } from '../ui/action.js';
import { Badge, Card, Form, Notice, PrintableName, LoadResultView, Table, Tabs, WriteButton } from '../ui/parts.js';
import { EmptyList } from './empty-list.js';
import { GroupFilter, GroupLink } from './groups.js';
import { linkToTask, taskTabs, type Task, type TaskTab } from './model.js';
import { BlockerDescription, CursorPager, WaitDescription } from './parts.js';
import { listStepOptions, TaskActions } from './task-actions.js';

interface OverdueHandler {
  readonly id: string;
  readonly sinceMs: number;
}

interface TaskList {
  readonly counts: Readonly<Record<string, number>>;
  /** How many of the ready, delayed and running tasks are stuck. */
  readonly stuck?: Readonly<Partial<Record<TaskTab, number>>> & { readonly isTruncated: boolean };
  readonly overdue?: readonly OverdueHandler[];
  readonly tasks: readonly Task[];
  readonly next?: string;
  readonly isPaused?: boolean;
}

const pageSize = 50;
/** How many dead letters one request examines. More could outlast its timeout. */
const bulkRetryPageSize = 500;

export function Tasks({ prefix }: { readonly prefix: ByteString }): VNode {
  const { parameters } = route.value;
  const state = taskTabs.find((one) => one === parameters['state']) ?? 'dead';
  const { after } = parameters;
  // Blocked tasks are not indexed by group.
  const group = state === 'blocked' ? undefined : parameters['group'];
  const list = useLoad(
    (stop) => getJson<TaskList>('/v1/kit/tasks', { prefix, state, group, after, limit: pageSize }, stop),
    [state, group, after],
    { pollIntervalMs: group === undefined ? 2_000 : 10_000 },
  );
  const { counts = {}, stuck, overdue = [], next, isPaused } = list.data ?? {};
  const describe = (one: TaskTab): string => {
    // A stuck task is listed only under its own tab, so the other tabs do not count it.
    const count = (counts[one] ?? 0) - (stuck?.[one] ?? 0);
    if (one === 'stuck' && stuck?.isTruncated) return `${one} ${formatCount(count)}+`;
    return count > 0 ? `${one} ${formatCount(count)}` : one;
  };
  const find = (field: (name: string) => string): void =>
    void (location.hash = linkToTask(prefix, parseKey(field('id')), state));
  const none = `No ${state === 'dead' ? 'dead letters' : `${state} tasks`}${group === undefined ? '' : ' in this group'}`;
  const summary = list.data && (
    <span class="muted">
      {isPaused && <Badge tone="warn">paused</Badge>} {pluralize(counts['workers'] ?? 0, 'worker')}
    </span>
  );
  return (
    <Card title={`Tasks of ${formatKey(prefix)}`} toolbar={summary}>
      <Form class="inline" onSubmit={find}>
        <input class="grow" type="search" name="id" aria-label="Task id" placeholder="Task id" required />
        <button>Find</button>
      </Form>
      {state !== 'blocked' && <GroupFilter group={group} />}
      {overdue.map((handler) => (
        <OverdueNotice prefix={prefix} state={state} {...handler} />
      ))}
      <Tabs
        label="State"
        options={taskTabs}
        value={state}
        onChange={(chosen) => setParameters({ state: chosen, after: undefined })}
        formatOption={describe}
      />
      {state === 'dead' && group === undefined && Boolean(counts['dead']) && <BulkRetry prefix={prefix} />}
      <LoadResultView result={list}>
        {({ tasks }) =>
          tasks.length === 0 ? (
            <EmptyList
              kind="queue"
              prefix={prefix}
              title={(after ?? next) === undefined ? none : `${none} on this page`}
            >
              {next === undefined ? 'Choose another state above.' : 'The next page may have some.'}
            </EmptyList>
          ) : (
            <Table columnTitles={['Task', 'Attempts', 'Started', 'Details', '']}>
              {tasks.map((task) => (
                <TaskRow key={task.id} prefix={prefix} task={task} />
              ))}
            </Table>
          )
        }
      </LoadResultView>
      <CursorPager after={after} next={next} onChange={(cursor) => setParameters({ after: cursor })} />
    </Card>
  );
}

function OverdueNotice(props: OverdueHandler & { readonly prefix: ByteString; readonly state: TaskTab }): VNode {
  const { prefix, state, id, sinceMs } = props;
  return (
    <Notice tone="warn">
      The handler of{' '}
      <a href={linkToTask(prefix, encodeUtf8(id), state)}>
        <PrintableName text={id} />
      </a>{' '}
      is overdue since {formatTime(sinceMs)}, and counts towards the queue's limit.
    </Notice>
  );
}

function TaskRow({ prefix, task }: { readonly prefix: ByteString; readonly task: Task }): VNode {
  const { id, state, attempts, createdMs, dueMs, waitingFor, error, blockedBy, isCancelling, group, priority } = task;
  const ownDetails = waitingFor ? (
    <WaitDescription wait={waitingFor} />
  ) : (
    error && toPrintableLines(error.message.slice(0, 200))
  );
  return (
    <tr>
      <td>
        <a href={linkToTask(prefix, encodeUtf8(id), state)}>
          <PrintableName text={id} />
        </a>
        {group !== undefined && (
          <div class="muted">
            in <GroupLink prefix={prefix} group={group} state={state} />
          </div>
        )}
        {priority !== undefined && <div class="muted">priority {priority}</div>}
      </td>
      <td>{attempts}</td>
      <td class="nowrap">{formatTime(createdMs)}</td>
      <td class="message">
        {isCancelling && <Badge>cancelling</Badge>}{' '}
        {blockedBy ? <BlockerDescription blocker={blockedBy} /> : ownDetails}
        {dueMs !== undefined && !waitingFor && <div class="muted">Next attempt at {formatTime(dueMs)}</div>}
      </td>
      <td class="actions">
        <TaskActions prefix={prefix} task={task} />
      </td>
    </tr>
  );
}

function BulkRetry({ prefix }: { readonly prefix: ByteString }): VNode {
  const [filter, setFilter] = useState('');
  const [after, setAfter] = useState<string | undefined>(undefined);
  const request = {
    prefix: decodeUtf8(prefix),
    action: 'retry',
    errorContains: filter || undefined,
    after,
    limit: bulkRetryPageSize,
  };
  const buildCall = (steps?: string): ApiCall => buildJsonCall('POST', '/v1/kit/dead-letters', { ...request, steps });
  const onDone = (response: Record<string, unknown>): void => {
    const { changed, refused, next } = response as { changed: number; refused: number; next?: string };
    const refusals =
      refused === 0 ? '' : ` ${formatCount(refused)} stay dead, usually because a saga needs a choice for its steps.`;
    showToast(`Retried ${pluralize(changed, 'dead letter')}.${refusals}${next === undefined ? '' : ' More remain.'}`);
    setAfter(next);
  };
  const retry = (): void =>
    confirmAction({
      title: 'Retry dead letters',
      details: (
        <p>
          Of the {after === undefined ? 'first' : 'next'} {bulkRetryPageSize} dead letters,{' '}
          {filter === '' ? (
            'all'
          ) : (
            <>
              those whose error contains <PrintableName text={filter} />
            </>
          )}{' '}
          run again now.
        </p>
      ),
      call: buildCall(),
      choice: {
        question: 'If a saga has a finished step that follows an undone one:',
        options: [{ label: 'Leave the saga dead', call: buildCall(), isDefault: true }, ...listStepOptions(buildCall)],
      },
      confirmLabel: 'Retry',
      successMessage: '',
      onDone,
    });
  const changeFilter = (text: string): void => {
    setFilter(text);
    setAfter(undefined);
  };
  return (
    <div class="row">
      <input
        aria-label="Error contains"
        placeholder="Only if the error contains…"
        value={filter}
        onInput={(event) => changeFilter(event.currentTarget.value)}
      />
      <WriteButton onClick={retry}>{after === undefined ? 'Retry all' : 'Retry more'}</WriteButton>
    </div>
  );
}
