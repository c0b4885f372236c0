// Unsaved edits. They live outside the components, so navigation, a lost node or a new sign-in cannot lose them.

import { signal } from '@preact/signals';
import type { Entry } from '../data/entries.js';
import { setParameters } from '../data/route.js';
import { parseHex, showKey, toHex, type Bytes } from '../text/bytes.js';
import { fromEditable, plainLayout, toEditable, type Editable } from '../text/editable.js';

export interface Draft extends Editable {
  /** The key, as it is typed. */
  readonly name: string;
  readonly format: 'Text' | 'Hex';
  /** The entry that the edit started from; `null` for a new key. */
  readonly base: Entry | null;
}

/** The draft of a key that does not exist yet. No key is empty. */
export const newKeyId = '';

/** By key. */
export const drafts = signal<ReadonlyMap<Bytes, Draft>>(new Map());

addEventListener('beforeunload', (event) => drafts.value.size > 0 && event.preventDefault());

export function setDraft(id: Bytes, draft: Draft | undefined): void {
  const next = new Map(drafts.value);
  if (draft === undefined) next.delete(id);
  else next.set(id, draft);
  drafts.value = next;
}

/** The dialog can be closed while a save is in flight. Text that was typed after that must stay. */
export function dropSavedDraft(id: Bytes, saved: Draft): boolean {
  const isUnchanged = drafts.value.get(id) === saved;
  if (isUnchanged) setDraft(id, undefined);
  return isUnchanged;
}

export function startEdit(base: Entry): void {
  const editable = toEditable(base.value);
  const content = editable ?? { text: toHex(base.value), layout: plainLayout };
  setDraft(base.key, { name: showKey(base.key), ...content, format: editable ? 'Text' : 'Hex', base });
}

export function startNewKey(name: Bytes): void {
  if (!drafts.value.has(newKeyId))
    setDraft(newKeyId, { name: showKey(name), text: '', layout: plainLayout, format: 'Text', base: null });
  setParameters({ new: 1, key: undefined });
}

/** `undefined` if the text is not valid hex. */
export function parseDraft(draft: Draft): Bytes | undefined {
  return draft.format === 'Hex' ? parseHex(draft.text) : fromEditable(draft);
}
