// Removes the key of a lock request that lost its credentials or its rights while it waited. The caller can no
// longer do that, and its key would take the lock and block the queue until its lease ends.

import type { KvorumClient } from '../../client/index.js';
import { readWaitQueue } from '../../client/internal.js';
import type { Revision } from '../../kv/commands.js';

/** How often the holder may change between reading the queue and leaving it. */
const attemptsMax = 8;

/**
 * The key is removed only while another one holds the lock. Otherwise a repetition of the request, with other
 * credentials, may have been granted it.
 */
export async function leaveLockQueue(client: KvorumClient, name: string, key: string, token: Revision): Promise<void> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const { contenders } = await readWaitQueue(client, `${name}/`, {});
    const [holder] = contenders;
    if (holder === undefined || contenders.findIndex((one) => one.key === key && one.token === token) < 1) return;
    const compare = [
      { key, createRevision: token },
      { key: holder.key, createRevision: holder.token },
    ];
    if ((await client.txn({ compare, success: [{ delete: key }] })).succeeded) return;
  }
}
