// The components that the views of the kit share.

import type { VNode } from 'preact';
import { formatBytes } from '../../base/units.js';
import { encodeUtf8, toPrintableLines } from '../text/bytes.js';
import { formatTime, indentJson, pluralize } from '../text/format.js';
import { Badge, Pager, PrintableName } from '../ui/parts.js';
import { linkToTask, type TaskBlocker, type TaskWait, type ValuePreview } from './model.js';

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

interface CursorPagerProps {
  readonly after: string | undefined;
  readonly next: string | undefined;
  readonly onChange: (after: string | undefined) => void;
}

export function CursorPager({ after, next, onChange }: CursorPagerProps): VNode {
  const onBack = after === undefined ? undefined : () => onChange(undefined);
  return <Pager onBack={onBack} onNext={next === undefined ? undefined : () => onChange(next)} />;
}
