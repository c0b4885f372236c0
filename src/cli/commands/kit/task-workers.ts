// `kvorum task workers`: lists the live workers of a queue with their owners.

import type { Command } from 'commander';
import type { KvorumClient } from '../../../client/index.js';
import type { LeaseOwner } from '../../../client/usage/inspection.js';
import { TaskKeys } from '../../../kit/task/stored/layout.js';
import { tryFindOwner, tryReadOwners } from '../../lease-owners.js';
import { withClient, type ClientFlags } from '../../terminal/options.js';
import { writeRow } from './shared.js';

export function addWorkersCommand(command: Command): void {
  command
    .description('list the live workers: ID, lease, user and address, separated by tabs; the last two need root')
    .action((prefix: string, flags: ClientFlags) => withClient(flags, (client) => printWorkers(client, prefix, flags)));
}

async function printWorkers(client: KvorumClient, prefix: string, flags: ClientFlags): Promise<void> {
  const { workers } = new TaskKeys(prefix);
  const entries = await client.range({ prefix: workers, keysOnly: true }).all();
  const owners = await tryReadOwners(
    client,
    entries.map(({ leaseId }) => leaseId),
    flags.timeout,
  );
  for (const { keyText, leaseId: lease } of entries) {
    const id = keyText.slice(workers.length);
    const owner = owners.get(lease);
    await writeRow(flags, { id, lease, owner }, [id, lease, owner?.user, owner?.address]);
  }
}

/** `undefined` if the worker is gone, or if the caller may not know its owner. */
export async function findWorkerOwner(
  client: KvorumClient,
  prefix: string,
  workerId: string,
): Promise<LeaseOwner | undefined> {
  const key = new TaskKeys(prefix).workers + workerId;
  return (await tryFindOwner(client, async (options) => (await client.get(key, options))?.leaseId))?.owner;
}
