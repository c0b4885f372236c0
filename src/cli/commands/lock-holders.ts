// `kvorum lock --show`: lists the holders and waiters of a lock or an election, with their owners.

import type { CallOptions, KvorumClient } from '../../client/index.js';
import { markHolders, type MarkedContender } from '../../client/recipes/holders.js';
import { readWaitQueue } from '../../client/recipes/wait-queue.js';
import { describeOwner, ownerColumns, tryFindOwner, tryReadOwners } from '../lease-owners.js';
import type { ClientFlags } from '../terminal/options.js';
import { alignColumns, printMessage, writeJson, writeLine } from '../terminal/output.js';

async function readContenders(client: KvorumClient, name: string, options: CallOptions): Promise<MarkedContender[]> {
  const { contenders } = await readWaitQueue(client, `${name}/`, options);
  return markHolders(contenders);
}

export async function showLock(client: KvorumClient, name: string, { json, timeout }: ClientFlags): Promise<void> {
  const contenders = await readContenders(client, name, { timeoutMs: timeout });
  const owners = await tryReadOwners(
    client,
    contenders.map(({ lease }) => lease),
    timeout,
  );
  if (json) {
    for (const contender of contenders) await writeJson({ ...contender, owner: owners.get(contender.lease) });
    return;
  }
  if (contenders.length === 0) {
    // `top` and `du` show a lock as the prefix of its keys.
    const hint = name.endsWith('/') ? '; if you have copied the prefix of its keys, leave out the last slash' : '';
    return printMessage(`the lock is not held${hint}`);
  }
  const rows = contenders.map(({ isHolder, mode, token, lease }) => [
    isHolder ? 'holds' : 'waits',
    ...ownerColumns(owners.get(lease)),
    mode,
    String(token),
    String(lease),
  ]);
  await writeLine(alignColumns([['state', 'user', 'address', 'mode', 'token', 'lease'], ...rows], [4, 5]).join('\n'));
}

/** Describes the lock's oldest holder, or returns `undefined` if the caller cannot find out who it is. */
export async function describeHolder(client: KvorumClient, name: string): Promise<string | undefined> {
  const holder = await tryFindOwner(client, async (options) => (await readContenders(client, name, options))[0]?.lease);
  return holder?.owner && `it is held by ${describeOwner(holder.owner)}, with lease ${holder.lease}`;
}
