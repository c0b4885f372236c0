// The access screen: the caller's rights, why a request is allowed and, for root, users, roles and tokens.

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { currentUser, isRoot } from '../data/session.js';
import { encodeUtf8, parseKey, toPrintableLines } from '../text/bytes.js';
import type { Query } from '../text/curl.js';
import { describeSpan } from '../text/spans.js';
import { Card, EmptyState, PropertyList, Form, Heading, Notice, LoadResultView } from '../ui/parts.js';
import { AccessDefinitions } from './definitions.js';
import { Tokens } from './tokens.js';

export function AccessScreen(): VNode {
  const caller = currentUser.value;
  const mayManage = isRoot(caller);
  return (
    <>
      <Heading title="Access" description="Users, roles and tokens, and why a request is allowed." />
      {caller && (
        <Card title="You">
          <PropertyList
            properties={{
              User: caller.user,
              Roles: caller.roles.join(', ') || 'None',
              'May read': caller.readable.slice(0, 20).map(describeSpan).join(', ') || 'Nothing',
              'Access control': caller.isEnabled ? 'On' : 'Off',
            }}
          />
        </Card>
      )}
      {mayManage && <AccessDefinitions />}
      {mayManage && <Tokens />}
      <AccessCheckForm mayManage={mayManage} />
      {caller && !mayManage && (
        <EmptyState title="Users, roles and tokens are hidden">Only a user with the role root can see them.</EmptyState>
      )}
    </>
  );
}

function AccessCheckForm({ mayManage }: { readonly mayManage: boolean }): VNode {
  const [query, setQuery] = useState<Query | undefined>(undefined);
  const ask = (field: (name: string) => string): void => {
    const right = field('right');
    const keys = right === 'read' || right === 'write' ? { [field('form')]: parseKey(field('keys')) } : {};
    setQuery({ right, user: encodeUtf8(field('user')) || undefined, ...keys });
  };
  const select = (label: string, name: string, options: readonly string[]): VNode => (
    <label>
      {label}
      <select name={name}>
        {options.map((option) => (
          <option>{option}</option>
        ))}
      </select>
    </label>
  );
  return (
    <Card title="Explain">
      <Form class="inline" onSubmit={ask}>
        {mayManage && (
          <label>
            User
            <input name="user" placeholder="you" />
          </label>
        )}
        {select('Right', 'right', ['read', 'write', 'backup', 'operate'])}
        {select('On', 'form', ['key', 'prefix'])}
        <label class="grow">
          Key or prefix
          <input name="keys" class="key" />
        </label>
        <button>Explain</button>
      </Form>
      {query && <AccessCheckResult query={query} />}
    </Card>
  );
}

function AccessCheckResult({ query }: { readonly query: Query }): VNode {
  const result = useLoad(
    (stop) => getJson<{ isAllowed: boolean; reason: string }>('/v1/access/explain', query, stop),
    [query],
  );
  return (
    <LoadResultView result={result}>
      {({ isAllowed, reason }) => (
        <Notice tone={isAllowed ? 'good' : 'warn'}>
          {isAllowed ? 'Allowed' : 'Denied'}: {toPrintableLines(reason)}.
        </Notice>
      )}
    </LoadResultView>
  );
}
