// The small components that all screens share.

import type { ComponentChildren, RefObject, VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { LoadResult } from '../data/load.js';
import { isReadOnly } from '../data/session.js';
import { encodeUtf8, formatKey, toPrintableLines } from '../text/bytes.js';

export type Tone = 'good' | 'warn' | 'bad' | 'accent' | 'plain';

interface ParentProps {
  readonly children?: ComponentChildren;
}

export function Badge({ tone = 'plain', children }: ParentProps & { readonly tone?: Tone }): VNode {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Notice({ tone, children }: ParentProps & { readonly tone: Tone }): VNode {
  return (
    <div class={`notice ${tone}`} role={tone === 'bad' ? 'alert' : 'status'}>
      {children}
    </div>
  );
}

/** A name that the API returns as text. */
export function PrintableName({ text }: { readonly text: string }): VNode {
  return <code>{formatKey(encodeUtf8(text))}</code>;
}

export function EmptyState({ title, children }: ParentProps & { readonly title: string }): VNode {
  return (
    <div class="empty">
      <strong>{title}</strong>
      <p>{children}</p>
    </div>
  );
}

export function Heading({
  title,
  description,
  children,
}: ParentProps & { readonly title: string; readonly description: string }): VNode {
  return (
    <header class="heading">
      <div>
        <h1>{title}</h1>
        <p>{description}</p>
      </div>
      {children}
    </header>
  );
}

export function Card(props: ParentProps & { readonly title: string; readonly toolbar?: ComponentChildren }): VNode {
  return (
    <section class="card" aria-label={props.title}>
      <header>
        <h2>{props.title}</h2>
        {props.toolbar}
      </header>
      {props.children}
    </section>
  );
}

export function Table({ columnTitles, children }: ParentProps & { readonly columnTitles: readonly string[] }): VNode {
  // On a narrow screen each row becomes a list, whose labels the style sheet takes from these variables.
  const labels = Object.fromEntries(columnTitles.map((name, at) => [`--label-${at + 1}`, JSON.stringify(name)]));
  return (
    <div class="scroll">
      <table style={labels}>
        <thead>
          <tr>
            {columnTitles.map((name) => (
              <th>{name}</th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}

export function PropertyList({
  properties,
}: {
  readonly properties: Readonly<Record<string, ComponentChildren>>;
}): VNode {
  return (
    <dl class="facts">
      {Object.entries(properties).map(([name, fact]) => (
        <div>
          <dt>{name}</dt>
          <dd>{fact}</dd>
        </div>
      ))}
    </dl>
  );
}

/** Shows the result's error above its last good data. */
export function LoadResultView<T>(props: {
  readonly result: LoadResult<T>;
  readonly children: (data: T) => ComponentChildren;
}): VNode {
  const { data, error } = props.result;
  // A banner above the screen reports a lost connection.
  const isReported = data !== undefined && error?.status === 0;
  return (
    <>
      {error && !isReported && (
        <Notice tone="bad">
          Cannot load this: {toPrintableLines(error.message)}.{error.isTransient && ' Retrying…'}
        </Notice>
      )}
      {data === undefined ? !error && <p class="loading">Loading…</p> : props.children(data)}
    </>
  );
}

interface PagerProps {
  /** `undefined` on the first page. */
  readonly onBack: (() => void) | undefined;
  /** `undefined` on the last page, and while a page is loaded. */
  readonly onNext: (() => void) | undefined;
  readonly backLabel?: string;
  readonly nextLabel?: string;
}

/** Its buttons stay once they have appeared, because a button that is removed or disabled loses the focus. */
export function Pager({ onBack, onNext, backLabel = 'First page', nextLabel = 'Next page' }: PagerProps): VNode | null {
  const hasPages = useRef(false);
  hasPages.current ||= onBack !== undefined || onNext !== undefined;
  if (!hasPages.current) return null;
  return (
    <div class="pager">
      <button aria-disabled={onBack === undefined} onClick={onBack}>
        {backLabel}
      </button>
      <button aria-disabled={onNext === undefined} onClick={onNext}>
        {nextLabel}
      </button>
    </div>
  );
}

/** Scrolls the element into view whenever `shown` changes to a value, unless its top is well within the window. */
export function useReveal<Target extends HTMLElement>(shown: string | undefined): RefObject<Target | null> {
  const element = useRef<Target>(null);
  useLayoutEffect(() => {
    const top = element.current?.getBoundingClientRect().top ?? 0;
    if (shown && (top < 0 || top > innerHeight / 2)) element.current?.scrollIntoView();
  }, [shown]);
  return element;
}

interface TabsProps<Option> {
  readonly label: string;
  readonly options: readonly Option[];
  readonly value: Option | undefined;
  readonly onChange: (option: Option) => void;
  readonly formatOption?: (option: Option) => string;
}

export function Tabs<Option extends string>({
  label,
  options,
  value,
  onChange,
  formatOption,
}: TabsProps<Option>): VNode {
  return (
    <div class="tabs" role="group" aria-label={label}>
      {options.map((option) => (
        <button type="button" aria-pressed={option === value} onClick={() => onChange(option)}>
          {formatOption?.(option) ?? option}
        </button>
      ))}
    </div>
  );
}

/** A button that leads to a write. It is disabled while the console is read-only. */
export function WriteButton(
  props: ParentProps & { readonly onClick: () => void; readonly kind?: 'primary' | 'danger' },
): VNode {
  const title = isReadOnly.value ? 'The console is read-only. Turn on "Allow changes" first.' : undefined;
  return (
    <button type="button" class={props.kind} disabled={isReadOnly.value} title={title} onClick={props.onClick}>
      {props.children}
    </button>
  );
}

interface FormProps extends ParentProps {
  readonly class?: string;
  /** Receives the text of the form's fields, by name. */
  readonly onSubmit: (field: (name: string) => string) => void;
}

export function Form({ class: kind, onSubmit, children }: FormProps): VNode {
  const submit = (event: Event): void => {
    event.preventDefault();
    const data = new FormData(event.currentTarget as HTMLFormElement);
    onSubmit((name) => (data.get(name) as string | null) ?? '');
  };
  return (
    <form class={kind} onSubmit={submit}>
      {children}
    </form>
  );
}

/** Covers the screen without replacing it, so text that was typed there stays. */
export function Dialog({
  title,
  onClose,
  children,
}: ParentProps & { readonly title: string; readonly onClose: () => void }): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    dialog.current?.showModal();
    const restoreFocus = (): void => {
      // The user may already be typing in another field.
      if (document.activeElement === document.body) opener?.focus();
    };
    return () => void setTimeout(restoreFocus);
  }, []);
  return (
    <dialog ref={dialog} aria-label={title} onClose={onClose}>
      <h2>{title}</h2>
      {children}
    </dialog>
  );
}
