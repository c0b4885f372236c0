// Signs in with a password or a token, and signs out.

import { batch } from '@preact/signals';
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { asApiError, fetchJson, send } from '../data/api.js';
import { isSignInOpen, authRejection, token } from '../data/session.js';
import { buildJsonCall } from '../text/curl.js';
import { Dialog, Form, Notice, Tabs } from './parts.js';

function setToken(text: string): void {
  batch(() => {
    token.value = text;
    authRejection.value = undefined;
    isSignInOpen.value = false;
  });
}

/** Ends a password login on the cluster too. The node refuses to do that for any other token, which stays valid. */
export async function signOut(): Promise<void> {
  await send({ method: 'DELETE', path: '/v1/login' }, { token: token.value }).catch(() => undefined);
  token.value = '';
  // No data of the previous user may stay on the page.
  location.reload();
}

async function obtainToken(method: string, field: (name: string) => string): Promise<string> {
  if (method === 'Password') {
    const login = buildJsonCall('POST', '/v1/login', { user: field('user'), password: field('password') });
    return (await fetchJson<{ token: string }>(login, { token: '' })).token;
  }
  const given = field('token').trim();
  if (!/^kvt_\w+$/.test(given)) throw new Error('a token starts with kvt_, and has only letters, digits and _');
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
            <input name="token" type="password" autocomplete="off" placeholder="kvt_…" required />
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
