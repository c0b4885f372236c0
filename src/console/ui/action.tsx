// Every write is proposed here. A dialog shows what will change and the same request as a curl command, sends it
// once on confirmation, and says whether it took effect.

import { signal } from '@preact/signals';
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { ApiError, asApiError, curlCommand, fetchJson } from '../data/api.js';
import { reloadAll } from '../data/load.js';
import { isReadOnly } from '../data/session.js';
import { toPrintableLines } from '../text/bytes.js';
import type { ApiCall } from '../text/curl.js';
import { Dialog, Form, Notice } from './parts.js';

export interface Action {
  readonly title: string;
  readonly details: ComponentChildren;
  readonly call: ApiCall;
  /** The label of the confirming button. */
  readonly confirmLabel: string;
  /** Shown after success. */
  readonly successMessage: string;
  /** Replaces the usual explanation of a failed condition. */
  readonly conflictMessage?: string | undefined;
  readonly isDangerous?: boolean;
  /** The user must type this text to confirm. */
  readonly confirmationText?: string;
  readonly onDone?: (response: Record<string, unknown>) => void;
}

const pendingAction = signal<Action | undefined>(undefined);
/** Gives each action a dialog of its own, also when it replaces one that is open. */
let actionDialogKey = 0;
const toast = signal('');
let toastTimer: number | undefined;

export function confirmAction(action: Action): void {
  actionDialogKey++;
  pendingAction.value = action;
}

export function showToast(text: string): void {
  toast.value = text;
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => (toast.value = ''), 4_000);
}

export function ActionOverlay(): VNode {
  return (
    <>
      {pendingAction.value && <ConfirmationDialog key={actionDialogKey} action={pendingAction.value} />}
      <div class="toast" role="status">
        {toast.value}
      </div>
    </>
  );
}

/** Browsers offer no clipboard on a plain HTTP page of another machine, so the command is also shown. */
export function CurlButton({ call }: { readonly call: ApiCall }): VNode {
  const [shown, setShown] = useState<ApiCall | undefined>(undefined);
  const copy = (): void => {
    setShown(call);
    if (isSecureContext) navigator.clipboard.writeText(curlCommand(call)).catch(() => undefined);
  };
  return (
    <>
      <button type="button" class="quiet" onClick={copy}>
        Copy as curl
      </button>
      {shown && <textarea class="curl" aria-label="curl command" readOnly rows={3} value={curlCommand(shown)} />}
    </>
  );
}

const defaultConflictMessage = 'another write came first, so nothing was changed. Close this to compare the versions.';
const retryConflictMessage =
  'the data has changed, possibly by your earlier attempt. Close this to see what is stored.';

function ConfirmationDialog({ action }: { readonly action: Action }): VNode {
  const [typed, setTyped] = useState('');
  const [state, setState] = useState<'ready' | 'sending' | 'conflict' | ApiError>('ready');
  const [wasUncertain, setWasUncertain] = useState(false);
  const close = (): void => {
    if (pendingAction.value === action) pendingAction.value = undefined;
  };
  const confirm = async (): Promise<void> => {
    setState('sending');
    try {
      const response = await fetchJson<Record<string, unknown>>(action.call);
      if (response['succeeded'] === false) throw new ApiError('another write came first', 412);
      close();
      showToast(action.successMessage);
      action.onDone?.(response);
    } catch (cause) {
      const error = asApiError(cause);
      if (error.isOutcomeUnknown) setWasUncertain(true);
      setState(error.status === 412 ? 'conflict' : error);
      if (pendingAction.value !== action) showToast(`${action.title}: ${describeFailure(error)}`);
    } finally {
      reloadAll();
    }
  };
  const isBlocked = state === 'sending' || state === 'conflict' || typed !== (action.confirmationText ?? '');
  return (
    <Dialog title={action.title} onClose={close}>
      <Form onSubmit={() => void confirm()}>
        {action.details}
        {action.confirmationText !== undefined && (
          <label>
            <span>
              Type <code>{action.confirmationText}</code> to confirm
            </span>
            <input value={typed} onInput={(event) => setTyped(event.currentTarget.value)} />
          </label>
        )}
        {state === 'conflict' && (
          <Notice tone="bad">
            Conflict: {wasUncertain ? retryConflictMessage : (action.conflictMessage ?? defaultConflictMessage)}
          </Notice>
        )}
        {typeof state === 'object' && <Notice tone="bad">{describeFailure(state)}</Notice>}
        <footer>
          <CurlButton call={action.call} />
          <button type="button" onClick={close}>
            {state === 'ready' ? 'Cancel' : 'Close'}
          </button>
          <button class={action.isDangerous ? 'primary danger' : 'primary'} disabled={isBlocked || isReadOnly.value}>
            {state === 'sending' ? 'Sending…' : action.confirmLabel}
          </button>
        </footer>
      </Form>
    </Dialog>
  );
}

function describeFailure(error: ApiError): string {
  const outcome = error.isOutcomeUnknown ? 'The change may or may not have been applied' : 'Nothing was changed';
  return `${outcome}: ${toPrintableLines(error.message)}.`;
}
