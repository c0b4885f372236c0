// Edits a value. Saving shows the difference first, and is always a compare-and-swap. If another client has
// written meanwhile, both versions are shown.

import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Entry } from '../data/entries.js';
import { setParameters } from '../data/route.js';
import { parseKey, formatKey, toHex, type ByteString } from '../text/bytes.js';
import { describeLayout, findJsonError, plainLayout, toEditable } from '../text/editable.js';
import { formatCount } from '../text/format.js';
import { Badge, Notice, Tabs, WriteButton } from '../ui/parts.js';
import { DiffView, ValueView } from '../ui/values.js';
import { dropSavedDraft, newKeyDraftId, setDraft, parseDraft, type Draft } from './drafts.js';
import { confirmPut } from './indexed-writes.js';

interface EditorProps {
  readonly id: ByteString;
  readonly draft: Draft;
  /** The entry as it is stored; `undefined` while that is not known. */
  readonly currentEntry: Entry | null | undefined;
}

const valueBytesMax = 1_048_576;
const notHexMessage = 'The text is not hex: write each byte as two digits from 0 to f.';

export function Editor({ id, draft, currentEntry = draft.baseEntry }: EditorProps): VNode {
  const [problem, setProblem] = useState<string | undefined>(undefined);
  const form = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => form.current?.querySelector<HTMLElement>('input, textarea')?.focus(), []);
  const hasConflict = currentEntry?.modRevision !== draft.baseEntry?.modRevision;
  const layoutName = describeLayout(draft.layout);
  const review = (): void => setProblem(confirmSave(id, draft, currentEntry));
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key !== 'Enter' || !(event.ctrlKey || event.metaKey)) return;
    // The dialog takes the focus, and the key must not press its first button.
    event.preventDefault();
    review();
  };
  return (
    <div class="editor" ref={form} onKeyDown={onKeyDown}>
      {id === newKeyDraftId && (
        <label>
          New key
          <input
            class="key"
            value={draft.keyText}
            spellcheck={false}
            onInput={(event) => setDraft(id, { ...draft, keyText: event.currentTarget.value })}
          />
        </label>
      )}
      {hasConflict && <Conflict draft={draft} current={currentEntry} />}
      <div class="columns">
        <div class="value">
          <div class="row">
            <Tabs
              label="Format"
              options={['Text', 'Hex'] as const}
              value={draft.format}
              onChange={(format) => setProblem(switchFormat(id, draft, format))}
            />
            <span class="muted">Your version</span>
            {layoutName && <Badge>{layoutName}</Badge>}
          </div>
          <textarea
            aria-label="Your version"
            spellcheck={false}
            value={draft.text}
            onInput={(event) => setDraft(id, { ...draft, text: event.currentTarget.value })}
          />
        </div>
        {hasConflict && currentEntry && <ValueView label="Stored version" value={currentEntry.value} />}
      </div>
      {problem && <Notice tone="bad">{problem}</Notice>}
      <footer>
        <button onClick={() => setDraft(id, undefined)}>Discard</button>
        <WriteButton kind="primary" onClick={review}>
          {hasConflict ? 'Review and overwrite' : 'Review and save'}
        </WriteButton>
      </footer>
    </div>
  );
}

function Conflict({ draft, current }: { readonly draft: Draft; readonly current: Entry | null }): VNode {
  if (current === null)
    return <Notice tone="warn">This key was deleted while you were editing. Saving creates it again.</Notice>;
  if (current.value === parseDraft(draft)) return <Notice tone="good">The key already has your value.</Notice>;
  return (
    <Notice tone="warn">
      This key was {draft.baseEntry ? 'changed' : 'created'} at revision {formatCount(current.modRevision)} while you
      were editing. Compare the two versions before you overwrite it.
    </Notice>
  );
}

function OverwrittenChange(props: { readonly old: Entry | null; readonly current: Entry | null }): VNode | null {
  const { old, current } = props;
  if (old?.modRevision === current?.modRevision) return null;
  if (current === null) return <Notice tone="warn">Another client has deleted this key. This creates it again.</Notice>;
  return (
    <Notice tone="bad">
      This overwrites a conflicting change that another client made at revision {formatCount(current.modRevision)}. The
      difference below starts from that client's version.
    </Notice>
  );
}

/** A write keeps only the current lease, so a lock or a registration that is written back would never expire. */
function LeaseWarning(props: { readonly old: Entry | null; readonly current: Entry | null }): VNode | null {
  if (!props.old?.leaseId || props.current?.leaseId) return null;
  return <Notice tone="warn">This key had a lease. It is written without one, so it will not expire.</Notice>;
}

/** Returns the reason if the text cannot be converted. */
function switchFormat(id: ByteString, draft: Draft, format: Draft['format']): string | undefined {
  const value = parseDraft(draft);
  if (value === undefined) return notHexMessage;
  const content = format === 'Hex' ? { text: toHex(value), layout: plainLayout } : toEditable(value);
  if (content === undefined) {
    return 'This value has control characters or mixed line ends, or is not UTF-8, so it can be edited only as hex.';
  }
  setDraft(id, { ...draft, ...content, format });
  return undefined;
}

/** Returns the reason if the draft cannot be saved. */
function confirmSave(id: ByteString, draft: Draft, base: Entry | null): string | undefined {
  const [key, value] = [id === newKeyDraftId ? parseKey(draft.keyText) : id, parseDraft(draft)];
  if (key === '') return 'The key must not be empty.';
  if (value === undefined) return notHexMessage;
  if (value.length > valueBytesMax)
    return `The value has ${formatCount(value.length)} bytes, over the limit of ${formatCount(valueBytesMax)}.`;
  const condition = base === null ? 'it does not exist' : `it is still at revision ${formatCount(base.modRevision)}`;
  const jsonError = findJsonError((base ?? draft.baseEntry)?.value, value);
  const action = {
    title: 'Save key',
    details: (
      <>
        <p>
          Writes <code>{formatKey(key)}</code> if {condition}.
        </p>
        <OverwrittenChange old={draft.baseEntry} current={base} />
        <LeaseWarning old={draft.baseEntry} current={base} />
        {jsonError && (
          <Notice tone="bad">This is not valid JSON, so programs that read the key may fail: {jsonError}.</Notice>
        )}
        <DiffView before={base?.value} after={value} />
      </>
    ),
    confirmLabel: jsonError ? 'Save anyway' : 'Save',
    isDangerous: jsonError !== undefined,
    successMessage: 'The key was saved.',
    conflictMessage:
      id === newKeyDraftId ? 'this key already exists. Choose another name, or edit that key.' : undefined,
    onDone: () => {
      if (dropSavedDraft(id, draft) && id === newKeyDraftId) setParameters({ key, new: undefined });
    },
  };
  confirmPut(action, key, value, base);
  return undefined;
}
