// The selected directory, and its deletion. What is too large for one transaction is left to the command line.

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { getJson } from '../data/api.js';
import { readRange } from '../data/entries.js';
import { linkTo } from '../data/route.js';
import { formatKey, toBytesField, type ByteString } from '../text/bytes.js';
import { deleteCommand } from '../text/commands.js';
import { buildJsonCall } from '../text/curl.js';
import { pluralize } from '../text/format.js';
import { confirmAction, reportFailure } from '../ui/action.js';
import { EmptyState, Notice, WriteButton } from '../ui/parts.js';

/** The limits of a transaction's deletes. */
const limits = { keysMax: 10_000, bytesMax: 8 * 1_048_576 };
const keyBytesMax = 4_096;

export function DirectoryPane(props: { readonly prefix: ByteString; readonly onDeleted: () => void }): VNode {
  const { prefix, onDeleted } = props;
  const [declinedCount, decline] = useState<number | undefined>(undefined);
  const remove = async (): Promise<void> => {
    const { count } = await getJson<{ count: number }>('/v1/count', { prefix });
    const fits = await fitsOneTransaction(prefix, count);
    decline(fits ? undefined : count);
    if (fits) confirmDeletion(prefix, count, onDeleted);
  };
  return (
    <>
      <header>
        <h2 class="key">{formatKey(prefix)}</h2>
        <WriteButton kind="danger" onClick={() => reportFailure('Cannot count the keys', remove())}>
          Delete prefix
        </WriteButton>
      </header>
      {declinedCount !== undefined && (
        <Notice tone="warn">
          <span>
            This prefix has {pluralize(declinedCount, 'key')}, and the console deletes at most 10,000 keys or 8 MiB of
            key names. Run <code>{deleteCommand(prefix)}</code> instead.
          </span>
        </Notice>
      )}
      <EmptyState title="Directory">
        <a href={linkTo('keys', { prefix })}>Show only this prefix</a> or{' '}
        <a href={linkTo('history', { prefix })}>see its history</a>.
      </EmptyState>
    </>
  );
}

async function fitsOneTransaction(prefix: ByteString, count: number): Promise<boolean> {
  if (count > limits.keysMax) return false;
  if (count * keyBytesMax <= limits.bytesMax) return true;
  const { entries, lastKey } = await readRange({ prefix, keysOnly: 'true' }, limits);
  return lastKey === undefined && entries.reduce((sum, { key }) => sum + key.length, 0) <= limits.bytesMax;
}

function confirmDeletion(prefix: ByteString, count: number, onDone: () => void): void {
  confirmAction({
    title: 'Delete prefix',
    details: (
      <p>
        This deletes every key that starts with <code>{formatKey(prefix)}</code>:{' '}
        <strong>{pluralize(count, 'key')}</strong> at the moment.
      </p>
    ),
    call: buildJsonCall('POST', '/v1/txn', { success: [{ delete: toBytesField('prefix', prefix) }] }),
    confirmLabel: 'Delete',
    successMessage: 'The prefix was deleted.',
    isDangerous: true,
    confirmationText: formatKey(prefix),
    onDone,
  });
}
