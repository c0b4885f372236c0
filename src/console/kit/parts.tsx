// The components that the views of the kit share.

import type { VNode } from 'preact';
import { formatBytes } from '../../base/units.js';
import { decodeUtf8, encodeUtf8, toPrintableLines, type ByteString } from '../text/bytes.js';
import { buildJsonCall } from '../text/curl.js';
import { formatTime, indentJson, pluralize } from '../text/format.js';
import { confirmAction } from '../ui/action.js';
import { Badge, PrintableName, WriteButton } from '../ui/parts.js';
import { linkToTask, type Task, type TaskBlocker, type TaskState, type TaskWait, type ValuePreview } from './model.js';

export function Preview({ value, label }: { readonly value: ValuePreview; readonly label: string }): VNode {
  const { format, text, isTruncated, bytes, version } = value;
  const notes = [
    version > 1 && `schema version ${version}`,
    format === 'msgpack' && 'MessagePack, shown as JSON',
    format === 'base64' && 'bytes, shown as base64',
    isTruncated && `the beginning of ${formatBytes(bytes)}`,
  ].filter(Boolean);
  return (
    <>
      <pre role="region" aria-label={label} tabIndex={0}>
        {toPrintableLines(indentJson(text) ?? text)}
        {isTruncated && '…'}
      </pre>
      {notes.length > 0 && <p class="muted">{notes.join(' · ')}</p>}
    </>
  );
}

export function WaitDescription({ wait }: { readonly wait: TaskWait }): VNode {
  const { kind, name, untilMs, children } = wait;
  const subject = {
    sleep: 'Sleeps in',
    receive: 'Waits for the message',
    children: `Waits for ${pluralize(children?.count ?? 0, 'child task')} of`,
  }[kind];
  return (
    <span>
      {subject} <PrintableName text={name} />
      {untilMs !== undefined && ` until ${formatTime(untilMs)}`}
    </span>
  );
}

export function BlockerDescription({ blocker }: { readonly blocker: TaskBlocker }): VNode {
  const { prefix, id, via, message } = blocker;
  return (
    <span>
      <Badge tone="warn">blocked</Badge> {toPrintableLines(message)}.{' '}
      {via !== undefined && <a href={linkToTask(encodeUtf8(prefix), encodeUtf8(id))}>Open the blocking task</a>}
    </span>
  );
}

interface PagerProps {
  readonly after: string | undefined;
  readonly next: string | undefined;
  readonly onChange: (after: string | undefined) => void;
}

export function Pager({ after, next, onChange }: PagerProps): VNode {
  return (
    <footer>
      {after !== undefined && <button onClick={() => onChange(undefined)}>First page</button>}
      {next !== undefined && <button onClick={() => onChange(next)}>Next page</button>}
    </footer>
  );
}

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

export function TaskActions({ prefix, task: { id, state }, offersForce = false }: TaskActionsProps): VNode {
  const change = (action: TaskAction): void => {
    const { title, verb, effect, request } = taskActions[action];
    confirmAction({
      title,
      details: (
        <p>
          The task <PrintableName text={id} /> {effect}.
        </p>
      ),
      call: buildJsonCall('POST', '/v1/kit/task', { prefix: decodeUtf8(prefix), id, ...request }),
      confirmLabel: verb,
      successMessage: 'The task was changed.',
      isDangerous: action !== 'retry',
    });
  };
  return (
    <>
      {listActions(state, offersForce).map((action) => (
        <WriteButton onClick={() => change(action)}>{taskActions[action].verb}</WriteButton>
      ))}
    </>
  );
}
