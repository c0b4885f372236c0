// The components that the views of the kit share.

import type { VNode } from 'preact';
import { decodeUtf8, toPrintableLines, type ByteString } from '../text/bytes.js';
import { buildJsonCall } from '../text/curl.js';
import { formatBytes, formatTime, indentJson, pluralize } from '../text/format.js';
import { confirmAction } from '../ui/action.js';
import { PrintableName, WriteButton } from '../ui/parts.js';
import type { Task, TaskState, TaskWait, ValuePreview } from './model.js';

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

const taskActionTexts = {
  retry: { verb: 'Retry', effect: 'runs again now' },
  discard: { verb: 'Discard', effect: 'is given up, and its ordering key is released' },
  cancel: { verb: 'Cancel task', effect: 'will not succeed, and the steps of a saga are undone' },
} as const;

function listActions(state: TaskState): (keyof typeof taskActionTexts)[] {
  if (state === 'dead' || state === 'stuck') return ['retry', 'discard'];
  return ['succeeded', 'cancelled', 'discarded'].includes(state) ? [] : ['cancel'];
}

export function TaskActions({
  prefix,
  task: { id, state },
}: {
  readonly prefix: ByteString;
  readonly task: Task;
}): VNode {
  const change = (action: keyof typeof taskActionTexts): void =>
    confirmAction({
      title: `${taskActionTexts[action].verb.split(' ')[0]} task`,
      details: (
        <p>
          The task <PrintableName text={id} /> {taskActionTexts[action].effect}.
        </p>
      ),
      call: buildJsonCall('POST', '/v1/kit/task', { prefix: decodeUtf8(prefix), id, action }),
      confirmLabel: taskActionTexts[action].verb,
      successMessage: 'The task was changed.',
      isDangerous: action !== 'retry',
    });
  return (
    <>
      {listActions(state).map((action) => (
        <WriteButton onClick={() => change(action)}>{taskActionTexts[action].verb}</WriteButton>
      ))}
    </>
  );
}
