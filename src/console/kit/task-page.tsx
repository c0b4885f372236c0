// The page of one task: its state, input, result and error, and the timeline of its steps.

import type { VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { formatDuration } from '../../base/units.js';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { linkTo, route } from '../data/route.js';
import { encodeUtf8, formatKey, toPrintableLines, type ByteString } from '../text/bytes.js';
import { formatTime, pluralize } from '../text/format.js';
import { Badge, Card, PrintableName, Notice, PropertyList, LoadResultView, type Tone } from '../ui/parts.js';
import { linkToTask, type KitError, type Step, type Task, type TaskState, type ValuePreview } from './model.js';
import { GroupLink } from './groups.js';
import { Messages, type TaskMessages } from './messages.js';
import { BlockerDescription, Preview, WaitDescription } from './parts.js';
import { TaskActions } from './task-actions.js';

interface TaskDetails {
  readonly task: Task;
  readonly input?: ValuePreview;
  readonly result?: ValuePreview;
  readonly eventType?: string;
  readonly stepReports: readonly Step[];
  readonly messages?: TaskMessages;
}

const stateTones: Partial<Record<TaskState, Tone>> = {
  dead: 'bad',
  stuck: 'warn',
  running: 'accent',
  succeeded: 'good',
};
const stepTones = { begun: 'accent', done: 'good', confirmed: 'good', undone: 'warn' } as const;

export function TaskPage({ prefix, id }: { readonly prefix: ByteString; readonly id: ByteString }): VNode {
  const details = useLoad((stop) => getJson<TaskDetails>('/v1/kit/task', { prefix, id }, stop), [], {
    pollIntervalMs: 2_000,
  });
  const backLink = useRef<HTMLAnchorElement>(null);
  useLayoutEffect(() => void backLink.current?.scrollIntoView({ block: 'center' }), [details.data === undefined]);
  return (
    <>
      <a ref={backLink} href={linkTo('kit', { kind: 'queue', prefix, state: route.value.parameters['state'] })}>
        ← Tasks of {formatKey(prefix)}
      </a>
      <LoadResultView result={details}>
        {({ task, input, result, eventType, stepReports, messages }) => (
          <>
            <Summary prefix={prefix} task={task} />
            {task.error && task.error.message !== task.blockedBy?.message && (
              <ErrorCard title="Latest error" error={task.error} step={task.failedStep} />
            )}
            {task.undoCause && task.undoCause.message !== task.error?.message && (
              <ErrorCard title="Cause of the undo" error={task.undoCause} step={task.undoCause.step} />
            )}
            {messages && <Messages messages={messages} />}
            {input && (
              <Card title="Input" toolbar={eventType !== undefined && <PrintableName text={eventType} />}>
                <Preview value={input} label="Input value" />
              </Card>
            )}
            {result && (
              <Card title="Result">
                <Preview value={result} label="Result value" />
              </Card>
            )}
            <Timeline task={task} steps={stepReports} />
          </>
        )}
      </LoadResultView>
    </>
  );
}

function Summary({ prefix, task }: { readonly prefix: ByteString; readonly task: Task }): VNode {
  const { id, state, attempts, key, group, priority, dueMs, waitingFor, decision, code, traceparent } = task;
  return (
    <Card
      title={`Task ${formatKey(encodeUtf8(id))}`}
      toolbar={<Badge tone={stateTones[state] ?? 'plain'}>{state}</Badge>}
    >
      <Warnings task={task} />
      {waitingFor && (
        <Notice tone="accent">
          <WaitDescription wait={waitingFor} />
        </Notice>
      )}
      <PropertyList
        properties={{
          Attempts: attempts,
          'Ordering key': key === undefined ? 'None' : <PrintableName text={key} />,
          ...(group !== undefined && { Group: <GroupLink prefix={prefix} group={group} state={state} /> }),
          ...(priority !== undefined && { Priority: priority }),
          'Next attempt': dueMs === undefined || waitingFor ? '–' : formatTime(dueMs),
          'Saga decision': decision ?? '–',
          'Handler version': code ?? '–',
          ...(traceparent !== undefined && { 'Trace id': <code>{traceparent.split('-')[1]}</code> }),
        }}
      />
      <footer>
        <TaskActions prefix={prefix} task={task} offersForce />
      </footer>
    </Card>
  );
}

/** What keeps a task from going on, and what a cancel or discard has left undone. */
function Warnings({ task }: { readonly task: Task }): VNode {
  const { blockedBy, droppedResult, isCancelling, uncancelledQueues = [], skipped } = task;
  return (
    <>
      {blockedBy && (
        <Notice tone="warn">
          <BlockerDescription blocker={blockedBy} />
        </Notice>
      )}
      {droppedResult !== undefined && <Notice tone="warn">The result was not stored: {droppedResult}</Notice>}
      {isCancelling && <Notice tone="accent">The task was cancelled, and has not ended yet.</Notice>}
      {uncancelledQueues.map((prefix) => (
        <Notice tone="warn">
          Its descendants below <PrintableName text={prefix} /> were not cancelled, because access was denied. Its
          workers cancel them.
        </Notice>
      ))}
      {skipped && skipped.count > 0 && (
        <Notice tone="warn">
          The discard left out the {skipped.kind} of {pluralize(skipped.count, 'step')}:
          {skipped.steps.map(({ id }) => (
            <div>
              <PrintableName text={id} />
            </div>
          ))}
        </Notice>
      )}
    </>
  );
}

interface ErrorCardProps {
  readonly title: string;
  readonly error: KitError;
  readonly step: string | undefined;
}

function ErrorCard({ title, error, step }: ErrorCardProps): VNode {
  const describe = ({ name, message, stack = '', cause }: KitError): string =>
    (stack.includes(message) && stack ? stack : `${name}: ${message}\n${stack}`.trimEnd()) +
    (cause ? `\nCaused by ${describe(cause)}` : '');
  return (
    <Card
      title={title}
      toolbar={
        step !== undefined && (
          <span class="muted">
            in step <PrintableName text={step} />
          </span>
        )
      }
    >
      <pre class="unwrapped" tabIndex={0}>
        {toPrintableLines(describe(error))}
      </pre>
    </Card>
  );
}

function Timeline({ task, steps }: { readonly task: Task; readonly steps: readonly Step[] }): VNode {
  const { state, createdMs, endedMs } = task;
  return (
    <Card title="Timeline">
      <ol class="steps" aria-label="Saga steps">
        <li class="plain">
          <span>
            Started <time class="muted">{formatTime(createdMs)}</time>
          </span>
        </li>
        {steps.map((step) => (
          <StepItem
            step={step}
            hasFailed={step.state === 'begun' && step.name === task.failedStep && state !== 'running'}
          />
        ))}
        {endedMs !== undefined && (
          <li class={stateTones[state] ?? 'plain'}>
            <span>
              Ended as {state} <time class="muted">{formatTime(endedMs)}</time>
            </span>
          </li>
        )}
      </ol>
      {endedMs !== undefined && state !== 'dead' && (
        <p class="muted">The input and the steps were deleted when it ended.</p>
      )}
    </Card>
  );
}

function StepItem({ step, hasFailed }: { readonly step: Step; readonly hasFailed: boolean }): VNode {
  const { name, state, result, startedMs, endedMs, settledMs, wait } = step;
  const tone = hasFailed ? 'bad' : stepTones[state];
  const hasTimedOut = wait?.kind === 'receive' && state === 'done' && result === undefined;
  const label = hasFailed ? 'failed' : hasTimedOut ? 'timed out' : wait && state === 'begun' ? 'waiting' : state;
  const elapsedMs = startedMs === undefined || endedMs === undefined ? undefined : Math.max(0, endedMs - startedMs);
  const times = [
    wait?.kind,
    startedMs !== undefined && formatTime(startedMs),
    elapsedMs !== undefined && `took ${formatDuration(elapsedMs)}`,
    settledMs !== undefined && `${state} ${formatTime(settledMs)}`,
  ];
  const { prefix = '', idPrefix = '', count = 0 } = wait?.children ?? {};
  return (
    <li class={tone}>
      <div class="row">
        <PrintableName text={name} />
        <Badge tone={tone}>{label}</Badge>
        <span class="muted">{times.filter(Boolean).join(' · ')}</span>
      </div>
      {count > 0 && (
        <div class="chips">
          {Array.from({ length: count }, (_, index) => (
            <a href={linkToTask(encodeUtf8(prefix), encodeUtf8(idPrefix + index))}>child {index}</a>
          ))}
        </div>
      )}
      {result && <Preview value={result} label="Step result" />}
    </li>
  );
}
