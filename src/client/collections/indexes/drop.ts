// Deletes an index. Its state key changes first and is deleted last, so no query sees a part of the entries.

import type { Revision } from '../../../kv/commands.js';
import type { Kvorum } from '../../api.js';
import type { CallOptions } from '../../options.js';
import type { IndexLayout } from './layout.js';
import type { IndexRegistry } from './registry.js';

/** This many keys of the largest size fit into one transaction. */
export const transactionEntriesMax = 200;

export async function dropIndex(
  client: Kvorum,
  registry: IndexRegistry,
  index: IndexLayout,
  options: CallOptions,
): Promise<void> {
  const hasState = await client.transact(async (scope) => {
    const [stored, registration] = await Promise.all([scope.get(index.stateKey), registry.readIn(scope)]);
    const state = index.decodeState(stored);
    if (state !== undefined && state !== 'drop') scope.put(index.stateKey, index.encodeState('drop'));
    if (registration?.stateKeys.includes(index.stateKey) === true)
      registry.write(
        scope,
        registration,
        registration.stateKeys.filter((key) => key !== index.stateKey),
      );
    return state !== undefined;
  }, options);
  // An index without a state key is already unusable, and a full store would refuse a new key.
  await (hasState ? finishDrop(client, index, options) : deleteKeys(client, index, 0, options));
}

/** Does nothing unless the index is being dropped. Writers add no entries in that state. */
export async function finishDrop(client: Kvorum, index: IndexLayout, options: CallOptions): Promise<void> {
  const state = await client.get(index.stateKey, options);
  if (state !== undefined && index.decodeState(state) === 'drop')
    await deleteKeys(client, index, state.modRevision, options);
}

async function deleteKeys(
  client: Kvorum,
  index: IndexLayout,
  stateRevision: Revision,
  options: CallOptions,
): Promise<void> {
  // Another caller may finish this drop, and build the index again.
  const compare = [{ key: index.stateKey, modRevision: stateRevision }];
  for (let after: Uint8Array | undefined; ;) {
    const selection = { prefix: index.entryPrefix, after, limit: transactionEntriesMax, keysOnly: true };
    const found = await client.range({ ...selection, ...options }).all();
    const isLast = found.length < transactionEntriesMax;
    const entries = found.filter((entry) => index.idOf(entry) !== undefined);
    const success = [...entries, ...(isLast ? [{ key: index.stateKey }] : [])].map(({ key }) => ({ delete: key }));
    if (!(await client.txn({ compare, success }, options)).succeeded || isLast) return;
    after = found.at(-1)?.key;
  }
}
