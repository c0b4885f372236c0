// The keys screen: a search field and the tree, beside the selected key or directory.

import type { VNode } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { linkTo, route, setParameters } from '../data/route.js';
import { currentUser } from '../data/session.js';
import { useWatch } from '../data/watch.js';
import { parseKey, formatKey, type ByteString } from '../text/bytes.js';
import { contains, describeSpan, findReadableSpan, type Span } from '../text/spans.js';
import { Badge, EmptyState, Form, Heading, useReveal, WriteButton } from '../ui/parts.js';
import { DirectoryPane } from './directory-pane.js';
import { draftByKey, newKeyDraftId, startNewKey } from './drafts.js';
import { Editor } from './editor.js';
import { KeyPane } from './key-pane.js';
import { Tree } from './tree.js';

const typingDebounceMs = 150;
const emptySelection = { key: undefined, directory: undefined, new: undefined, tab: undefined };

export function KeysScreen(): VNode {
  const readable = currentUser.value?.readable;
  if (readable !== undefined && readable.length > 0) return <KeyBrowser readable={readable} />;
  return (
    <>
      <Heading title="Keys" description="Browse, watch and edit keys." />
      {readable ? (
        <EmptyState title="No readable keys">None of your roles grants read access to a key.</EmptyState>
      ) : (
        <p class="loading">Loading…</p>
      )}
    </>
  );
}

function KeyBrowser({ readable }: { readonly readable: readonly Span[] }): VNode {
  const { prefix: wanted = '', key, directory, near, new: isNew } = route.value.parameters;
  // The one watch must cover the selected key.
  const prefix = key === undefined || key.startsWith(wanted) ? wanted : '';
  const span = findReadableSpan(prefix, readable, key ?? near);
  const isLive = useWatch(span);
  const paneElement = useReveal(isNew ?? key);
  const draft = isNew && draftByKey.value.get(newKeyDraftId);
  let pane = <EmptyState title="No key selected">Choose a key in the tree, or press / to search.</EmptyState>;
  if (draft) pane = <Editor id={newKeyDraftId} draft={draft} currentEntry={null} />;
  else if (key) pane = <KeyPane key={key} name={key} />;
  // An empty prefix would delete every key, with nothing to type as confirmation.
  else if (directory)
    pane = <DirectoryPane key={directory} prefix={directory} onDeleted={() => setParameters(emptySelection)} />;
  return (
    <>
      <Heading title="Keys" description="Browse, watch and edit keys.">
        <Badge tone={isLive ? 'good' : 'warn'}>{isLive ? 'Live' : 'Connecting…'}</Badge>
        <WriteButton kind="primary" onClick={() => startNewKey(directory ?? prefix)}>
          New key
        </WriteButton>
      </Heading>
      <div class="split">
        <section class="card browser" aria-label="Key tree">
          <PrefixField label="Find a key or prefix" prefix={prefix} opensKeyOnEnter />
          <GrantSelector readable={readable} span={span} />
          <UnsavedEdits />
          <Tree prefix={prefix} span={span} />
        </section>
        <section class="card pane" aria-label="Selection" ref={paneElement}>
          {pane}
        </section>
      </div>
    </>
  );
}

/** Sets the parameter `prefix` as the user types. With `opensKeyOnEnter`, Enter opens the text as a key. */
export function PrefixField(props: {
  readonly label: string;
  readonly prefix: ByteString;
  readonly opensKeyOnEnter?: boolean;
}): VNode {
  const { label, prefix, opensKeyOnEnter } = props;
  const [text, setText] = useState(formatKey(prefix));
  // Ordinary effects run after the next paint. A key or the timer could come first and use outdated text.
  useLayoutEffect(() => setText((typed) => (parseKey(typed) === prefix ? typed : formatKey(prefix))), [prefix]);
  useLayoutEffect(() => {
    if (parseKey(text) === prefix) return undefined;
    const timer = setTimeout(
      () => setParameters({ ...emptySelection, prefix: parseKey(text) }, 'replace'),
      typingDebounceMs,
    );
    return () => clearTimeout(timer);
  }, [text, prefix]);
  const submit = (field: (name: string) => string): void => {
    const typed = parseKey(field('prefix'));
    setParameters({ ...emptySelection, prefix: typed, key: opensKeyOnEnter && typed !== '' ? typed : undefined });
  };
  return (
    <Form onSubmit={submit}>
      <input
        type="search"
        name="prefix"
        aria-label={label}
        placeholder={label}
        autocomplete="off"
        spellcheck={false}
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
      />
    </Form>
  );
}

/** A user with grants sees one of their ranges at a time. */
export function GrantSelector({
  readable,
  span,
}: {
  readonly readable: readonly Span[];
  readonly span: Span;
}): VNode | null {
  if (readable[0]?.start === '' && readable[0].end === undefined) return null;
  return (
    <div class="chips" role="group" aria-label="Your grants">
      <span class="muted">Your grants</span>
      {readable.map((one) => (
        <a href={linkTo(route.value.screen, { near: one.start })} aria-current={contains(one, span.start)}>
          {describeSpan(one)}
        </a>
      ))}
    </div>
  );
}

function UnsavedEdits(): VNode | null {
  if (draftByKey.value.size === 0) return null;
  return (
    <div class="chips">
      <span class="muted">Unsaved</span>
      {[...draftByKey.value.keys()].map((id) => (
        <a href={linkTo('keys', id === newKeyDraftId ? { new: 1 } : { key: id })}>
          {id === newKeyDraftId ? 'new key' : formatKey(id)}
        </a>
      ))}
    </div>
  );
}
