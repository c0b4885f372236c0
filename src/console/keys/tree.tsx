// The key tree. Each open directory loads one page of its own children, and reloads it when a key below changes.

import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { readTreeChildren, type TreeChild } from '../data/entries.js';
import { scopedSignal } from '../data/identity.js';
import { useLoad } from '../data/load.js';
import { route, setParameters } from '../data/route.js';
import { dropCutCharacter, formatKey, toPrintable, type ByteString } from '../text/bytes.js';
import { dropSharedBeginning } from '../text/format.js';
import type { Span } from '../text/spans.js';
import { EmptyState, LoadResultView, Pager } from '../ui/parts.js';

const pageSize = 100;

const expandedPrefixes = scopedSignal<ReadonlySet<ByteString>>(new Set());

function setExpanded(directories: readonly ByteString[], isOpen: boolean): void {
  const others = [...expandedPrefixes.peek()].filter((one) => !directories.includes(one));
  expandedPrefixes.value = new Set(isOpen ? [...others, ...directories] : others);
}

interface TreeLevelProps {
  readonly prefix: ByteString;
  readonly span: Span;
}

export function Tree({ prefix, span }: TreeLevelProps): VNode {
  const { key = '' } = route.value.parameters;
  // Opens the path to the selected key, or to the start of the user's grant.
  const path = key || span.start;
  useEffect(
    () =>
      setExpanded(
        [...path.matchAll(/\//g)].slice(0, 16).map(({ index }) => path.slice(0, index + 1)),
        true,
      ),
    [path],
  );
  return (
    <div class="tree" onKeyDown={moveFocus}>
      <TreeLevel key={JSON.stringify([prefix, span])} prefix={prefix} span={span} isRoot />
    </div>
  );
}

function moveFocus(event: KeyboardEvent): void {
  const rows = [...(event.currentTarget as Element).querySelectorAll('button')];
  const at = rows.indexOf(event.target as HTMLButtonElement);
  const isOpen = rows[at]?.getAttribute('aria-expanded');
  const target = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: rows.length - 1 }[event.key];
  if (target !== undefined) rows[target]?.focus();
  else if (event.key === (isOpen === 'true' ? 'ArrowLeft' : 'ArrowRight')) rows[at]?.click();
  else return;
  event.preventDefault();
}

function TreeLevel({ prefix, span, isRoot }: TreeLevelProps & { readonly isRoot?: boolean }): VNode {
  // The last child of each earlier page.
  const [pages, setPages] = useState<readonly ByteString[]>([]);
  const after = pages.at(-1);
  const level = useLoad((stop) => readTreeChildren({ prefix, ...span, after, limit: pageSize }, stop), [after], {
    dependsOnKey: (key) => key.startsWith(prefix),
  });
  const { children = [], more = false } = level.data ?? {};
  const goBack = after === undefined ? undefined : () => setPages(pages.slice(0, -1));
  const isPageGone = level.data?.children.length === 0 && after !== undefined;
  useEffect(() => (isPageGone ? goBack?.() : undefined), [isPageGone]);
  // The matches of a prefix that ends inside a name are shown as whole keys.
  const nameAt = prefix.endsWith('/') ? prefix.length : 0;
  const names = dropSharedBeginning(children.map(({ key }) => formatKey(key.slice(nameAt) || key)));
  return (
    <ul>
      <LoadResultView result={level}>
        {() => (
          <>
            {children.map((child, at) => (
              <li key={child.key}>
                <TreeRow child={child} name={names[at] ?? ''} />
                {child.isDirectory && expandedPrefixes.value.has(child.key) && (
                  <TreeLevel prefix={child.key} span={span} />
                )}
              </li>
            ))}
            {isRoot && children.length === 0 && after === undefined && (
              <EmptyState title={prefix === '' ? 'No keys yet' : 'No key has this prefix'}>
                Keys appear here as soon as a client writes them.
              </EmptyState>
            )}
          </>
        )}
      </LoadResultView>
      <li>
        <Pager
          backLabel="Previous page"
          onBack={goBack}
          onNext={more ? () => setPages([...pages, children.at(-1)?.key ?? '']) : undefined}
        />
      </li>
    </ul>
  );
}

function TreeRow({ child, name }: { readonly child: TreeChild; readonly name: string }): VNode {
  const { key, isDirectory, modRevision, previewBase64 = '', valueBytes = 0 } = child;
  const bytes = atob(previewBase64);
  const preview = bytes.length < valueBytes ? dropCutCharacter(bytes) : bytes;
  const firstRevision = useRef(modRevision);
  const { key: selectedKey, directory } = route.value.parameters;
  const isOpen = isDirectory ? expandedPrefixes.value.has(key) : undefined;
  const select = (): void => {
    if (isDirectory) setExpanded([key], !isOpen);
    setParameters({
      key: undefined,
      directory: undefined,
      new: undefined,
      [isDirectory ? 'directory' : 'key']: key,
    });
  };
  return (
    <button aria-expanded={isOpen} aria-current={key === (isDirectory ? directory : selectedKey)} onClick={select}>
      <span class="name" title={formatKey(key)}>
        {name}
      </span>{' '}
      {!isDirectory && (
        <span key={modRevision} class={modRevision === firstRevision.current ? 'preview' : 'preview changed'}>
          {toPrintable(preview.replace(/\r?\n[ \t]*/g, ' '))}
        </span>
      )}
    </button>
  );
}
