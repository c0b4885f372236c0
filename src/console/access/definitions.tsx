// Lists users and roles, and edits them as one JSON document. Saving fails if the table has changed meanwhile.

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { getJson } from '../data/api.js';
import { draftSignal } from '../data/identity.js';
import { useLoad } from '../data/load.js';
import { isRoot } from '../data/session.js';
import { encodeUtf8, readBytesField, formatKey } from '../text/bytes.js';
import { buildJsonCall } from '../text/curl.js';
import { confirmAction, reportFailure } from '../ui/action.js';
import { Badge, Card, EmptyState, Notice, LoadResultView, Table, WriteButton } from '../ui/parts.js';
import { DiffView } from '../ui/values.js';
import { describeLosses, type AccessTable, type Grant, type Token } from './model.js';

/** The text, and the version of the table that it started from. */
const accessTableDraft = draftSignal<{ readonly text: string; readonly version: number } | undefined>(
  undefined,
  (draft, user) => (isRoot(user) ? draft : undefined),
);

addEventListener('beforeunload', (event) => accessTableDraft.value !== undefined && event.preventDefault());

function formatAccessTable({ users, roles }: AccessTable): string {
  return JSON.stringify({ users: users.map(({ hasPassword: _, ...user }) => user), roles }, null, 2);
}

function describeGrant(grant: Grant): string {
  const [key, prefix, start, end] = ['key', 'prefix', 'start', 'end'].map((name) => readBytesField(grant, name));
  if (key !== undefined) return formatKey(key);
  return prefix === undefined ? `${formatKey(start ?? '')} … ${formatKey(end ?? '')}` : `${formatKey(prefix)}*`;
}

export function AccessDefinitions(): VNode {
  const loaded = useLoad((stop) => getJson<AccessTable>('/v1/access', {}, stop), [], { pollIntervalMs: 5_000 });
  const table = loaded.data;
  const edit = table && !accessTableDraft.value && (
    <WriteButton onClick={() => (accessTableDraft.value = { text: formatAccessTable(table), version: table.version })}>
      Edit users and roles
    </WriteButton>
  );
  return (
    <Card title="Users and roles" toolbar={edit}>
      <LoadResultView result={loaded}>
        {(data) =>
          accessTableDraft.value ? (
            <AccessTableEditor table={data} {...accessTableDraft.value} />
          ) : (
            <UserAndRoleTables table={data} />
          )
        }
      </LoadResultView>
    </Card>
  );
}

function UserAndRoleTables({ table: { users, roles } }: { readonly table: AccessTable }): VNode {
  if (users.length + roles.length === 0)
    return <EmptyState title="No users or roles">Add them here, then run kvorum access enable.</EmptyState>;
  return (
    <div class="columns">
      <Table columnTitles={['User', 'Roles', 'Password']}>
        {users.map((user) => (
          <tr key={user.name}>
            <td>{user.name}</td>
            <td>{user.roles.join(', ') || '–'}</td>
            <td>{user.hasPassword ? 'Set' : 'None'}</td>
          </tr>
        ))}
      </Table>
      <Table columnTitles={['Role', 'Grants']}>
        {roles.map(({ name, grants, verbs }) => (
          <tr key={name}>
            <td>{name}</td>
            <td>
              {grants.map((grant) => (
                <div>
                  <code>{describeGrant(grant)}</code> {grant.read && <Badge>read</Badge>}{' '}
                  {grant.write && <Badge tone="warn">write</Badge>}
                </div>
              ))}
              {verbs.map((verb) => (
                <Badge tone="accent">{verb}</Badge>
              ))}
            </td>
          </tr>
        ))}
      </Table>
    </div>
  );
}

function AccessTableEditor({
  table,
  text,
  version,
}: {
  readonly table: AccessTable;
  readonly text: string;
  readonly version: number;
}): VNode {
  const [problem, setProblem] = useState('');
  const review = (): void => {
    try {
      JSON.parse(text);
    } catch (error) {
      return setProblem(`The text is not JSON: ${(error as Error).message}`);
    }
    setProblem('');
    reportFailure('Cannot read the users', confirmSave(text, version));
  };
  return (
    <div class="editor">
      <p class="muted">
        A user is <code>{'{ "name": "ada", "roles": ["shop"] }'}</code>, and a role{' '}
        <code>{'{ "name": "shop", "grants": [{ "prefix": "orders/", "read": true }] }'}</code>.
      </p>
      {version !== table.version && (
        <Notice tone="warn">
          The table has changed while you were editing. The review shows what your text would undo.
        </Notice>
      )}
      <textarea
        aria-label="Users and roles as JSON"
        spellcheck={false}
        value={text}
        onInput={(event) => (accessTableDraft.value = { text: event.currentTarget.value, version })}
      />
      {problem && <Notice tone="bad">{problem}</Notice>}
      <footer>
        <button onClick={() => (accessTableDraft.value = undefined)}>Discard</button>
        <WriteButton kind="primary" onClick={review}>
          Review and save
        </WriteButton>
      </footer>
    </div>
  );
}

/** Compares the text with the table as it is now. `version` is the one that the text started from. */
async function confirmSave(text: string, version: number): Promise<void> {
  const table = await getJson<AccessTable>('/v1/access');
  const { tokens } = await getJson<{ tokens: Token[] }>('/v1/access/tokens');
  const losses = describeLosses(table, tokens, JSON.parse(text));
  const call = buildJsonCall('PUT', '/v1/access', {});
  confirmAction({
    title: 'Save users and roles',
    details: (
      <>
        {table.version !== version && (
          <Notice tone="warn">
            Another client has changed the table while you were editing. The difference below shows what this
            overwrites.
          </Notice>
        )}
        {losses.map((loss) => (
          <Notice tone="bad">{loss}</Notice>
        ))}
        <DiffView before={encodeUtf8(formatAccessTable(table))} after={encodeUtf8(text)} />
      </>
    ),
    call: { ...call, headers: { ...call.headers, 'If-Match': `"${table.version}"` }, body: encodeUtf8(text) },
    confirmLabel: 'Save',
    successMessage: 'The users and roles were saved.',
    isDangerous: losses.length > 0,
    onDone: () => {
      // Text that was typed while the request was in flight stays.
      if (accessTableDraft.value?.text === text) accessTableDraft.value = undefined;
    },
  });
}
