// Narrows the tasks of a queue to one group.

import type { VNode } from 'preact';
import { linkTo, setParameters } from '../data/route.js';
import { encodeUtf8, formatKey, parseKey, type ByteString } from '../text/bytes.js';
import { Form, PrintableName } from '../ui/parts.js';
import type { TaskState } from './model.js';

interface GroupLinkProps {
  readonly prefix: ByteString;
  readonly group: string;
  readonly state: TaskState;
}

export function GroupLink({ prefix, group, state }: GroupLinkProps): VNode {
  return (
    <a href={linkTo('kit', { kind: 'queue', prefix, state, group: encodeUtf8(group) })}>
      <PrintableName text={group} />
    </a>
  );
}

export function GroupFilter({ group }: { readonly group: ByteString | undefined }): VNode {
  const filter = (field: (name: string) => string): void =>
    setParameters({ group: parseKey(field('group')) || undefined, after: undefined });
  return (
    <Form class="inline" onSubmit={filter}>
      <input
        key={group}
        class="grow"
        type="search"
        name="group"
        aria-label="Group"
        placeholder="All groups"
        defaultValue={formatKey(group ?? '')}
      />
      <button>Filter</button>
    </Form>
  );
}
