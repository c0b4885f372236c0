// Deletes an index. Its state key changes first and is deleted last, so no query sees a part of the entries.

import type { Kvorum } from '../../api.js';
import type { CallOptions } from '../../options.js';
import type { IndexLayout } from './layout.js';

/** This many keys of the largest size fit into one transaction. */
export const transactionEntriesMax = 200;

export async function dropIndex(client: Kvorum, index: IndexLayout, options: CallOptions): Promise<void> {
  await client.transact(async (scope) => {
    if (index.decodeState(await scope.get(index.stateKey)) !== 'dropping')
      scope.put(index.stateKey, index.encodeState('dropping'));
  }, options);
  await finishDrop(client, index, options);
}

/** Does nothing unless the index is being dropped. Writers add no entries in that state. */
export async function finishDrop(client: Kvorum, index: IndexLayout, options: CallOptions): Promise<void> {
  const state = await client.get(index.stateKey, options);
  if (state === undefined || index.decodeState(state) !== 'dropping') return;
  // Another caller may finish this drop, and build the index again.
  const compare = [{ key: index.stateKey, modRevision: state.modRevision }];
  for (let after: Uint8Array | undefined; ;) {
    const selection = { prefix: index.entryPrefix, after, limit: transactionEntriesMax, keysOnly: true };
    const found = await client.range({ ...selection, ...options }).all();
    const isLast = found.length < transactionEntriesMax;
    const entries = found.filter((entry) => index.idOf(entry) !== undefined);
    const success = [...entries, ...(isLast ? [state] : [])].map(({ key }) => ({ delete: key }));
    if (!(await client.txn({ compare, success }, options)).succeeded || isLast) return;
    after = found.at(-1)?.key;
  }
}
