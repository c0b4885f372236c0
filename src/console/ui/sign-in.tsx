// Signs in with a password or a token, and signs out.

import { batch } from '@preact/signals';
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { asApiError, fetchJson, send } from '../data/api.js';
import { endIdentity, endIdentityForGood, scopedSignal } from '../data/identity.js';
import { isSignInOpen, authRejection, token } from '../data/session.js';
import { buildJsonCall } from '../text/curl.js';
import { Dialog, Form, Notice, Tabs } from './parts.js';

const signOutFailure = scopedSignal('');

function setToken(text: string): void {
  batch(() => {
    if (text === '') endIdentityForGood();
    else endIdentity();
    token.value = text;
    authRejection.value = undefined;
    isSignInOpen.value = false;
  });
}

/** Ends a password login on the cluster too. The node refuses to do that for any other token, which stays valid. */
export async function signOut(): Promise<void> {
  try {
    await send({ method: 'DELETE', path: '/v1/login' }, { token: token.value });
  } catch (cause) {
    const { isTransient, message } = asApiError(cause);
    if (isTransient) return void (signOutFailure.value = message);
  }
  setToken('');
}

export function SignOutFailure(): VNode | null {
  if (signOutFailure.value === '') return null;
  return (
    <Notice tone="bad">
      <span>Cannot sign out: {signOutFailure.value}. Your login may still be valid, even if this tab forgets it.</span>
      <button onClick={() => void signOut()}>Retry</button>
      <button onClick={() => setToken('')}>Forget the token</button>
    </Notice>
  );
}

async function obtainToken(method: string, field: (name: string) => string): Promise<string> {
  if (method === 'Password') {
    const login = buildJsonCall('POST', '/v1/login', { user: field('user'), password: field('password') });
    return (await fetchJson<{ token: string }>(login, { token: '' })).token;
  }
  const given = field('token').trim();
  // Other characters would make `fetch` fail as if the node were down.
  if (!/^[!-~]+$/.test(given)) throw new Error('a token or a JWT has no spaces, and only ASCII characters');
  await send({ path: '/v1/whoami' }, { token: given });
  return given;
}

export function SignIn(): VNode {
  const [method, setMethod] = useState('Password');
  const [failure, setFailure] = useState('');
  const close = (): void => void (isSignInOpen.value = false);
  const submit = (field: (name: string) => string): void =>
    void obtainToken(method, field).then(setToken, (error) => setFailure(asApiError(error).message));
  return (
    <Dialog title="Sign in" onClose={close}>
      <Form class="narrow" onSubmit={submit}>
        {authRejection.value && <p>{authRejection.value}</p>}
        <Tabs label="Method" options={['Password', 'Token']} value={method} onChange={setMethod} />
        {method === 'Password' ? (
          <>
            <label>
              User
              <input name="user" autocomplete="username" required autofocus />
            </label>
            <label>
              Password
              <input name="password" type="password" autocomplete="current-password" required />
            </label>
          </>
        ) : (
          <label key="token">
            Token
            <input name="token" type="password" autocomplete="off" placeholder="kvt_… or a JWT" required />
          </label>
        )}
        {failure && <Notice tone="bad">Cannot sign in: {failure}.</Notice>}
        <footer>
          {token.value !== '' && (
            <button type="button" class="quiet" onClick={() => setToken('')}>
              Forget the token
            </button>
          )}
          <button type="button" onClick={close}>
            Cancel
          </button>
          <button class="primary">Sign in</button>
        </footer>
      </Form>
    </Dialog>
  );
}
