// Formats the output of `kvorum task show`. Ids, names, values and errors come from applications, so each is escaped
// and cannot begin a line of its own.

import { escapeControls } from '../../../base/escapes.js';
import type { LeaseOwner } from '../../../client/usage/inspection.js';
import type { ErrorDetails } from '../../../kit/common/errors.js';
import type { TaskDetails, TaskStatus, TaskWait, ValuePreview } from '../../../kit/task/types.js';
import { describeOwner } from '../../lease-owners.js';
import { formatError, formatTime } from './shared.js';

type Field = readonly [label: string, value: string | number | undefined];

const labelWidth = 13;

export function formatTaskDetails(task: TaskDetails, workerOwner?: LeaseOwner): string[] {
  const time = (timeMs: number | undefined): string | undefined =>
    timeMs === undefined ? undefined : formatTime(timeMs);
  const fields: Field[] = [
    ['id', task.id],
    ['state', task.isCancelling === true ? `${task.state} (cancelling)` : task.state],
    ['blocked', task.blockedBy?.message],
    ['  queue', task.blockedBy?.prefix],
    ['  task', task.blockedBy?.id],
    ['attempts', task.attempts],
    ['ordering key', task.key],
    ['group', task.group],
    ['priority', task.priority],
    ['code', task.code],
    ['trace id', task.traceparent?.split('-')[1]],
    ['created', time(task.createdMs)],
    ['due', time(task.dueMs)],
    ['waits for', formatWait(task.waitingFor)],
    ['ended', time(task.endedMs)],
    ['worker', task.worker],
    ['  owner', workerOwner && describeOwner(workerOwner)],
    ['decision', task.decision],
    ['event type', task.eventType],
    ['input', formatValue(task.input)],
    ['result', task.droppedResult === undefined ? formatValue(task.result) : `not stored: ${task.droppedResult}`],
    ...task.steps.flatMap(({ name, id, state, result }, index): Field[] => [
      [`step ${index + 1}`, `${name}: ${state}`],
      ['  id', id],
      ['  result', formatValue(result)],
    ]),
    ...messageFields(task.messages),
    ...describeLeftovers(task).map((text): Field => ['left out', text]),
    ['failed step', task.failedStep],
    ...errorFields('error', task.error?.message === task.blockedBy?.message ? undefined : task.error),
    ['undo began at', task.undoCause?.step],
    ...errorFields('undo cause', task.undoCause),
  ];
  return fields.flatMap(([label, value]) =>
    value === undefined ? [] : [`${label.padEnd(labelWidth)} ${escapeControls(String(value))}`],
  );
}

/** What a cancel or discard has left undone. */
export function describeLeftovers({ skipped, uncancelledQueues = [] }: TaskStatus): string[] {
  const leftovers = uncancelledQueues.map(
    (prefix) =>
      `the descendants below ${prefix} were not cancelled, because access was denied; the task's workers cancel them`,
  );
  if (skipped === undefined || skipped.count === 0) return leftovers;
  const { kind, count, steps } = skipped;
  const names = steps.map(({ name, id }) => `${name} (${id})`).join(', ');
  const rest = count > steps.length ? ` and ${count - steps.length} more` : '';
  return [`these steps were not ${kind === 'undo' ? 'undone' : 'confirmed'}: ${names}${rest}`, ...leftovers];
}

function messageFields(messages: TaskDetails['messages']): Field[] {
  if (messages === undefined) return [];
  return [
    ['messages', `${messages.unreceived} unreceived, ${messages.rejected} rejected`],
    ...messages.excerpts.flatMap(({ name, state, id, sentMs, issue, data }): Field[] => [
      ['message', `${name}: ${state}`],
      ['  id', id],
      ['  sent', sentMs === undefined ? undefined : formatTime(sentMs)],
      ['  issue', issue],
      ['  data', formatValue(data)],
    ]),
  ];
}

function formatWait(wait: TaskWait | undefined): string | undefined {
  if (wait === undefined) return undefined;
  const { kind, name, children } = wait;
  if (children === undefined) return `${kind === 'sleep' ? 'the end of the sleep' : 'a message'} ${name}`;
  const { count, prefix, idPrefix } = children;
  return `the children of ${name}: ${idPrefix}0 to ${idPrefix}${count - 1} below ${prefix}`;
}

function formatValue(value: ValuePreview | undefined): string | undefined {
  if (value === undefined) return undefined;
  const { format, text, isTruncated, bytes, version } = value;
  const notes = [
    ...(format === 'json' ? [] : [format]),
    ...(version === 1 ? [] : [`version ${version}`]),
    ...(isTruncated ? [`cut short, ${bytes} bytes in all`] : []),
  ];
  return notes.length === 0 ? text : `${text} (${notes.join(', ')})`;
}

function errorFields(label: string, error: ErrorDetails | undefined): Field[] {
  if (error === undefined) return [];
  const lines = error.stack?.split('\n') ?? [];
  // A stack from V8 repeats the message before its frames.
  const firstFrame = lines.findIndex((line) => /^ +at /.test(line));
  const frames = firstFrame < 0 ? [] : lines.slice(firstFrame);
  return [
    [label, formatError(error)],
    ...frames.map((line): Field => ['', `  ${line.trim()}`]),
    ...errorFields('caused by', error.cause),
  ];
}
