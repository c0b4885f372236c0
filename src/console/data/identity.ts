// Ties what the page holds to one user, with one set of rights, on one cluster. When any of these changes, or the
// credentials are rejected, the page's requests are aborted, its data is dropped and it becomes read-only.

import { batch, signal, type Signal } from '@preact/signals';
import { clearParameters } from './route.js';
import { currentUser, isReadOnly, type CurrentUser } from './session.js';

interface DraftHolder {
  hide(): void;
  /** Without a user, the hidden draft is dropped. */
  reveal(user: CurrentUser | undefined): void;
}

/** Counts how often the data was dropped. The screens are keyed by it, so the state of their components goes too. */
export const identityNumber = signal(0);

let requests = new AbortController();
let lastUserName: string | undefined;
let lastClusterId: string | undefined;
const resets: (() => void)[] = [];
const draftHolders: DraftHolder[] = [];

/** Aborts when the identity ends. */
export function identitySignal(): AbortSignal {
  return requests.signal;
}

/** State outside the components, which returns to `initial` when the identity ends. */
export function scopedSignal<T>(initial: T): Signal<T> {
  const state = signal(initial);
  resets.push(() => (state.value = initial));
  return state;
}

/**
 * Unsaved text. It leaves the page when the identity ends, and the part that `restrict` allows returns if the next
 * identity is the same user on the same cluster. An expired login therefore costs no work.
 */
export function draftSignal<T>(initial: T, restrict: (draft: T, user: CurrentUser) => T): Signal<T> {
  const state = signal(initial);
  let hidden = initial;
  draftHolders.push({
    hide() {
      if (state.peek() !== initial) [hidden, state.value] = [state.peek(), initial];
    },
    reveal(user) {
      if (user !== undefined && hidden !== initial) state.value = restrict(hidden, user);
      hidden = initial;
    },
  });
  return state;
}

export function endIdentity(): void {
  requests.abort();
  requests = new AbortController();
  batch(() => {
    for (const reset of resets) reset();
    for (const holder of draftHolders) holder.hide();
    currentUser.value = undefined;
    isReadOnly.value = true;
    identityNumber.value++;
  });
}

/** Also drops the drafts, and the names of keys in the address. */
export function endIdentityForGood(): void {
  batch(() => {
    endIdentity();
    for (const holder of draftHolders) holder.reveal(undefined);
    clearParameters();
  });
  lastUserName = undefined;
}

export function recordUser(user: CurrentUser): void {
  const known = currentUser.peek();
  if (JSON.stringify(known) === JSON.stringify(user)) return;
  batch(() => {
    if (lastUserName !== undefined && lastUserName !== user.user) endIdentityForGood();
    else if (known !== undefined) endIdentity();
    for (const holder of draftHolders) holder.reveal(user);
    currentUser.value = user;
  });
  lastUserName = user.user;
}

/** Another cluster can take over the address, as after `kvorum dev` is started with an empty directory. */
export function recordCluster(clusterId: string): void {
  if (lastClusterId !== undefined && lastClusterId !== clusterId) endIdentityForGood();
  lastClusterId = clusterId;
}
