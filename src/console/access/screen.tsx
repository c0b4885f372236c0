// The access screen: the caller's rights, why a request is allowed and, for root, users, roles and tokens.

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { currentUser } from '../data/session.js';
import { encode, parseKey, toPrintableLines } from '../text/bytes.js';
import type { Query } from '../text/curl.js';
import { describeSpan } from '../text/spans.js';
import { Card, Empty, PropertyList, Form, Heading, Notice, LoadResultView } from '../ui/parts.js';
import { Definitions } from './definitions.js';
import { Tokens } from './tokens.js';

export function AccessScreen(): VNode {
  const caller = currentUser.value;
  const isRoot = caller?.isEnabled === false || caller?.roles.includes('root') === true;
  return (
    <>
      <Heading title="Access" about="Users, roles and tokens, and why a request is allowed." />
      {caller && (
        <Card title="You">
          <PropertyList
            facts={{
              User: caller.user,
              Roles: caller.roles.join(', ') || 'None',
              'May read': caller.readable.slice(0, 20).map(describeSpan).join(', ') || 'Nothing',
              'Access control': caller.isEnabled ? 'On' : 'Off',
            }}
          />
        </Card>
      )}
      {isRoot && <Definitions />}
      {isRoot && <Tokens />}
      <Explain isRoot={isRoot} />
      {caller && !isRoot && (
        <Empty title="Users, roles and tokens are hidden">Only a user with the role root can see them.</Empty>
      )}
    </>
  );
}

function Explain({ isRoot }: { readonly isRoot: boolean }): VNode {
  const [query, setQuery] = useState<Query | undefined>(undefined);
  const ask = (field: (name: string) => string): void => {
    const right = field('right');
    const keys = right === 'read' || right === 'write' ? { [field('form')]: parseKey(field('keys')) } : {};
    setQuery({ right, user: encode(field('user')) || undefined, ...keys });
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
        {isRoot && (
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
      {query && <Explanation query={query} />}
    </Card>
  );
}

function Explanation({ query }: { readonly query: Query }): VNode {
  const result = useLoad(
    (stop) => getJson<{ isAllowed: boolean; reason: string }>('/v1/access/explain', query, stop),
    [query],
  );
  return (
    <LoadResultView of={result}>
      {({ isAllowed, reason }) => (
        <Notice tone={isAllowed ? 'good' : 'warn'}>
          {isAllowed ? 'Allowed' : 'Denied'}: {toPrintableLines(reason)}.
        </Notice>
      )}
    </LoadResultView>
  );
}
