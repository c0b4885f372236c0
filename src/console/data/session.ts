// The state of this tab: how it was served, its credentials, and whether it may write. Credentials are kept in
// `sessionStorage` and sent as headers. A cookie would go to every port of the host.

import { effect, signal, type Signal } from '@preact/signals';
import type { Span } from '../text/spans.js';

/** The contents of `config.json`. */
export interface PageConfig {
  readonly nodeId?: string;
  readonly devOrigin?: string;
  readonly nodeOrigin?: string;
  readonly needsSession?: boolean;
  readonly lendsToken?: boolean;
}

export interface CurrentUser {
  readonly isEnabled: boolean;
  readonly user: string;
  readonly roles: readonly string[];
  readonly readable: readonly Span[];
}

/** A signal that survives a reload, unless the browser blocks storage. */
export function persistentSignal(storage: 'sessionStorage' | 'localStorage', name: string): Signal<string> {
  const attempt = <T>(use: (store: Storage) => T): T | undefined => {
    try {
      return use(window[storage]);
    } catch {
      return undefined;
    }
  };
  const state = signal(attempt((store) => store.getItem(name)) ?? '');
  effect(() => {
    const { value } = state;
    attempt((store) => (value === '' ? store.removeItem(name) : store.setItem(name, value)));
  });
  return state;
}

/** The URL that `/v1` is appended to. It has a path behind a proxy that adds one. */
export const pageBaseUrl = new URL('..', location.href).href.slice(0, -1);

export const config = signal<PageConfig>({});
/** Where requests go. It differs from `pageBaseUrl` while `kvorum dev` has stopped or cut off the page's node. */
export const apiBase = signal(pageBaseUrl);
export const token = persistentSignal('sessionStorage', 'kvorum-token');
/** The session of `kvorum console`. */
export const consoleSession = persistentSignal('sessionStorage', 'kvorum-session');
export const currentUser = signal<CurrentUser | undefined>(undefined);
/** Why the node has rejected the credentials. Nothing is loaded until they are replaced. */
export const authRejection = signal<string | undefined>(undefined);
export const isSignInOpen = signal(false);
export const isReadOnly = signal(true);
export const isTabVisible = signal(!document.hidden);

document.addEventListener('visibilitychange', () => (isTabVisible.value = !document.hidden));

/** Whether the user may see and change users, roles and tokens. */
export function isRoot(user: CurrentUser | undefined): boolean {
  return user !== undefined && (!user.isEnabled || user.roles.includes('root'));
}
