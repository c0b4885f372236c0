// Unsaved edits. They live outside the components, so navigation or a lost node cannot lose them.

import type { Entry } from '../data/entries.js';
import { draftSignal } from '../data/identity.js';
import { setParameters } from '../data/route.js';
import { parseHex, formatKey, toHex, type ByteString } from '../text/bytes.js';
import { fromEditable, plainLayout, toEditable, type EditableText } from '../text/editable.js';
import { contains } from '../text/spans.js';

export interface Draft extends EditableText {
  /** The key, as it is typed. */
  readonly keyText: string;
  readonly format: 'Text' | 'Hex';
  /** The entry that the edit started from; `null` for a new key. */
  readonly baseEntry: Entry | null;
}

/** The draft whose key is still being typed. No key is empty. */
export const newKeyDraftId = '';

/** By key. */
export const draftByKey = draftSignal<ReadonlyMap<ByteString, Draft>>(
  new Map(),
  (drafts, { readable }) =>
    new Map([...drafts].filter(([key, { baseEntry }]) => !baseEntry || readable.some((span) => contains(span, key)))),
);

addEventListener('beforeunload', (event) => draftByKey.value.size > 0 && event.preventDefault());

export function setDraft(id: ByteString, draft: Draft | undefined): void {
  const next = new Map(draftByKey.value);
  if (draft === undefined) next.delete(id);
  else next.set(id, draft);
  draftByKey.value = next;
}

/** The dialog can be closed while a save is in flight. Text that was typed after that must stay. */
export function dropSavedDraft(id: ByteString, saved: Draft): boolean {
  const isUnchanged = draftByKey.value.get(id) === saved;
  if (isUnchanged) setDraft(id, undefined);
  return isUnchanged;
}

export function startEdit(baseEntry: Entry): void {
  const editable = toEditable(baseEntry.value);
  const content = editable ?? { text: toHex(baseEntry.value), layout: plainLayout };
  setDraft(baseEntry.key, {
    keyText: formatKey(baseEntry.key),
    ...content,
    format: editable ? 'Text' : 'Hex',
    baseEntry,
  });
}

/** Starts the draft of a key that does not exist. */
export function startCreation(key: ByteString, id: ByteString = key): void {
  setDraft(id, { keyText: formatKey(key), text: '', layout: plainLayout, format: 'Text', baseEntry: null });
}

/** Opens the editor that also asks for the key. An earlier draft stays if it has a value. */
export function startNewKey(prefix: ByteString): void {
  if (!draftByKey.value.get(newKeyDraftId)?.text) startCreation(prefix, newKeyDraftId);
  setParameters({ new: 1, key: undefined });
}

/** `undefined` if the text is not valid hex. */
export function parseDraft(draft: Draft): ByteString | undefined {
  return draft.format === 'Hex' ? parseHex(draft.text) : fromEditable(draft);
}
