// The key tree. Each open directory loads one page of its own children, and reloads it when a key below changes.

import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { readTreeChildren, type TreeChild } from '../data/entries.js';
import { useLoad } from '../data/load.js';
import { route, setParameters } from '../data/route.js';
import { formatKey, toPrintable, type ByteString } from '../text/bytes.js';
import type { Span } from '../text/spans.js';
import { EmptyState, LoadResultView } from '../ui/parts.js';

const pageSize = 100;

const expandedPrefixes = signal<ReadonlySet<ByteString>>(new Set());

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
  // The matches of a prefix that ends inside a name are shown as whole keys.
  const nameAt = prefix.endsWith('/') ? prefix.length : 0;
  return (
    <LoadResultView result={level}>
      {({ children, more }) => (
        <ul>
          {after !== undefined && <PageLink label="Previous page" onClick={() => setPages(pages.slice(0, -1))} />}
          {children.map((child) => (
            <li key={child.key}>
              <TreeRow child={child} name={formatKey(child.key.slice(nameAt) || child.key)} />
              {child.isDirectory && expandedPrefixes.value.has(child.key) && (
                <TreeLevel prefix={child.key} span={span} />
              )}
            </li>
          ))}
          {more && <PageLink label="Next page" onClick={() => setPages([...pages, children.at(-1)?.key ?? ''])} />}
          {isRoot && children.length === 0 && (
            <EmptyState title={prefix === '' ? 'No keys yet' : 'No key has this prefix'}>
              Keys appear here as soon as a client writes them.
            </EmptyState>
          )}
        </ul>
      )}
    </LoadResultView>
  );
}

function PageLink({ label, onClick }: { readonly label: string; readonly onClick: () => void }): VNode {
  return (
    <li>
      <button class="page" onClick={onClick}>
        {label}
      </button>
    </li>
  );
}

function TreeRow({ child, name }: { readonly child: TreeChild; readonly name: string }): VNode {
  const { key, isDirectory, modRevision, previewBase64 = '' } = child;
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
      <span class="name">{name}</span>{' '}
      {!isDirectory && (
        <span key={modRevision} class={modRevision === firstRevision.current ? 'preview' : 'preview changed'}>
          {toPrintable(atob(previewBase64).replace(/\r?\n[ \t]*/g, ' '))}
        </span>
      )}
    </button>
  );
}
