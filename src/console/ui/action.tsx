// Every write is proposed here. A dialog shows what will change and the same request as a curl command, sends it
// once on confirmation, and says whether it took effect.

import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { ApiError, asApiError, curlCommand, fetchJson } from '../data/api.js';
import { scopedSignal } from '../data/identity.js';
import { reloadAll } from '../data/load.js';
import { isReadOnly } from '../data/session.js';
import { toPrintableLines } from '../text/bytes.js';
import type { ApiCall } from '../text/curl.js';
import { Dialog, Form, Notice } from './parts.js';

/** A question that the user must answer before confirming. The chosen call replaces that of the action. */
export interface Choice {
  readonly question: ComponentChildren;
  readonly options: readonly { readonly label: string; readonly call: ApiCall; readonly isDefault?: boolean }[];
}

export interface Action {
  readonly title: string;
  readonly details: ComponentChildren;
  readonly call: ApiCall;
  readonly choice?: Choice | undefined;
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

const pendingAction = scopedSignal<Action | undefined>(undefined);
/** Gives each action a dialog of its own, also when it replaces one that is open. */
let actionDialogKey = 0;
const toast = scopedSignal('');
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

/** For the reads that prepare a dialog. */
export function reportFailure(title: string, work: Promise<void>): void {
  work.catch((error: unknown) => showToast(`${title}: ${toPrintableLines(asApiError(error).message)}`));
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
  const [isShown, setShown] = useState(false);
  const copy = (): void => {
    setShown(true);
    if (isSecureContext) navigator.clipboard.writeText(curlCommand(call)).catch(() => undefined);
  };
  return (
    <>
      <button type="button" class="quiet" onClick={copy}>
        Copy as curl
      </button>
      {isShown && <textarea class="curl" aria-label="curl command" readOnly rows={3} value={curlCommand(call)} />}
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
  const [chosen, choose] = useState(action.choice?.options.find(({ isDefault }) => isDefault)?.call);
  const call = chosen ?? action.call;
  const close = (): void => {
    if (pendingAction.value === action) pendingAction.value = undefined;
  };
  const confirm = async (): Promise<void> => {
    setState('sending');
    try {
      const response = await fetchJson<Record<string, unknown>>(call);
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
  const isAnswered = typed === (action.confirmationText ?? '') && (action.choice === undefined || chosen !== undefined);
  const isBlocked = state === 'sending' || state === 'conflict' || !isAnswered;
  return (
    <Dialog title={action.title} onClose={close}>
      <Form onSubmit={() => void confirm()}>
        {action.details}
        {action.choice && <ChoiceField choice={action.choice} chosen={chosen} onChange={choose} />}
        {action.confirmationText !== undefined && <TypedField text={action.confirmationText} onInput={setTyped} />}
        {state === 'conflict' && (
          <Notice tone="bad">
            Conflict: {wasUncertain ? retryConflictMessage : (action.conflictMessage ?? defaultConflictMessage)}
          </Notice>
        )}
        {typeof state === 'object' && <Notice tone="bad">{describeFailure(state)}</Notice>}
        <footer>
          <CurlButton call={call} />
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

function TypedField({ text, onInput }: { readonly text: string; readonly onInput: (typed: string) => void }): VNode {
  return (
    <label>
      <span>
        Type <code>{text}</code> to confirm
      </span>
      <input onInput={(event) => onInput(event.currentTarget.value)} />
    </label>
  );
}

function ChoiceField(props: {
  readonly choice: Choice;
  readonly chosen: ApiCall | undefined;
  readonly onChange: (call: ApiCall) => void;
}): VNode {
  return (
    <fieldset>
      <legend>{props.choice.question}</legend>
      {props.choice.options.map(({ label, call }) => (
        <label>
          <input type="radio" name="choice" checked={call === props.chosen} onChange={() => props.onChange(call)} />
          {label}
        </label>
      ))}
    </fieldset>
  );
}

function describeFailure(error: ApiError): string {
  const outcome = error.isOutcomeUnknown ? 'The change may or may not have been applied' : 'Nothing was changed';
  return `${outcome}: ${toPrintableLines(error.message)}.`;
}
