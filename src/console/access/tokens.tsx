// Lists, creates and revokes access tokens.

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { formatDuration } from '../../base/units.js';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { isReadOnly, token as ownToken } from '../data/session.js';
import { toPrintableLines } from '../text/bytes.js';
import { buildJsonCall } from '../text/curl.js';
import { formatTime } from '../text/format.js';
import { confirmAction } from '../ui/action.js';
import { Card, Form, PrintableName, Notice, LoadResultView, Table, useReveal, WriteButton } from '../ui/parts.js';
import type { Token } from './model.js';

const dayMs = 86_400_000;

export function Tokens(): VNode {
  const loaded = useLoad((stop) => getJson<{ tokens: Token[] }>('/v1/access/tokens', {}, stop), [], {
    pollIntervalMs: 5_000,
  });
  return (
    <Card title="Tokens">
      <LoadResultView result={loaded}>
        {({ tokens }) =>
          tokens.length === 0 ? (
            <p class="muted">No tokens.</p>
          ) : (
            <Table columnTitles={['ID', 'User', 'Note', 'Created', 'Expires', '']}>
              {tokens.map((token) => (
                <TokenRow key={token.id} token={token} />
              ))}
            </Table>
          )
        }
      </LoadResultView>
      <NewTokenForm />
    </Card>
  );
}

function TokenRow({ token: { id, user, note, isLogin, createdMs, expiresMs } }: { readonly token: Token }): VNode {
  const revoke = (): void =>
    confirmAction({
      title: 'Revoke token',
      details: (
        <p>
          This deletes the token <PrintableName text={id} /> for good, and closes every connection of {user} that uses
          it.
          {ownToken.value.includes(id) && ' You are signed in with this token, so you will be signed out.'}
        </p>
      ),
      call: { method: 'DELETE', path: `/v1/access/tokens/${id}` },
      confirmLabel: 'Revoke',
      successMessage: 'The token was revoked.',
      isDangerous: true,
    });
  return (
    <tr>
      <td>
        <PrintableName text={id} />
      </td>
      <td>{user}</td>
      <td>{isLogin ? <span class="muted">password login</span> : toPrintableLines(note)}</td>
      <td>{formatTime(createdMs)}</td>
      <td>{expiresMs === undefined ? 'Never' : formatTime(expiresMs)}</td>
      <td class="actions">
        <WriteButton kind="danger" onClick={revoke}>
          Revoke
        </WriteButton>
      </td>
    </tr>
  );
}

function NewTokenForm(): VNode {
  const [secret, setSecret] = useState('');
  const secretElement = useReveal<HTMLDivElement>(secret);
  const create = (field: (name: string) => string): void => {
    const [user, note, ttlMs] = [field('user'), field('note'), Number(field('days')) * dayMs || undefined];
    confirmAction({
      title: 'Create token',
      details: (
        <p>
          The token has all rights of <PrintableName text={user} />, and{' '}
          {ttlMs ? `expires after ${formatDuration(ttlMs)}` : 'never expires'}.
        </p>
      ),
      call: buildJsonCall('POST', '/v1/access/tokens', { user, note, ttlMs }),
      confirmLabel: 'Create',
      successMessage: 'The token was created.',
      onDone: ({ token }) => setSecret(String(token)),
    });
  };
  return (
    <>
      <Form class="inline" onSubmit={create}>
        <label>
          User
          <input name="user" required />
        </label>
        <label class="grow">
          Note
          <input name="note" />
        </label>
        <label>
          Days valid
          <input name="days" type="number" min={1} placeholder="no expiry" />
        </label>
        <button disabled={isReadOnly.value}>Create token</button>
      </Form>
      {secret && (
        <div ref={secretElement}>
          <Notice tone="good">
            <span>
              Copy the token now. It cannot be shown again: <code class="secret">{secret}</code>
            </span>
            <button onClick={() => setSecret('')}>Hide</button>
          </Notice>
        </div>
      )}
    </>
  );
}
