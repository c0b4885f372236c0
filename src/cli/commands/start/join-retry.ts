// Handles `kvorum start --join` on a data directory that has joined before: registers a corrected address, and
// warns about flags that can no longer take effect.

import { KvorumError, type KvorumClient } from '../../../client/index.js';
import type { LocalMember } from '../../../server/lifecycle/join.js';
import type { RunningServer } from '../../../server/server.js';

const pollMs = 100;

export interface AddressCorrectionContext {
  readonly client: Pick<KvorumClient, 'status'> & {
    readonly members: Pick<KvorumClient['members'], 'list' | 'move'>;
  };
  readonly server: Pick<RunningServer, 'address' | 'status'>;
  readonly options: { readonly timeoutMs: number; readonly signal: AbortSignal };
  wait(ms: number): Promise<void>;
  report(line: string): void;
}

/**
 * Registers the address that this node was started with, if the node has joined but has never received the
 * log. A member that has received the log keeps its address, because its command line may predate a `kvorum
 * member move`. Resolves with false if `--join` points to a different cluster.
 */
export async function correctMemberAddress({
  client,
  server,
  options,
  wait,
  report,
}: AddressCorrectionContext): Promise<boolean> {
  const members = await client.members.list(options);
  const { clusterId: joinClusterId } = await client.status(options);
  while (server.status().clusterId === '') await wait(pollMs);
  const { clusterId, nodeId, appliedIndex } = server.status();
  if (clusterId !== joinClusterId) return false;
  const own = members.find(({ id }) => id === nodeId);
  const isWaiting = own?.role === 'newcomer' || own?.role === 'learner';
  // Entry 1 is the bootstrap entry, which a node gets when it joins.
  if (!isWaiting || own.address === server.address || appliedIndex > 1) return true;
  try {
    await client.members.move(nodeId, server.address, options);
    report(`changed the address of ${nodeId} from ${own.address} to ${server.address}`);
  } catch (error) {
    if (!KvorumError.is(error) || error.code === 'ABORTED') throw error;
    report(`warning: the cluster keeps the address ${own.address} for ${nodeId}: ${error.message}`);
  }
  return true;
}

/**
 * Returns a warning if a non-voting member is started with `--replace` or `--learner` flags that differ from
 * those of its original join.
 */
export async function ignoredJoinFlagsWarning(
  directory: LocalMember,
  { replace: replaces, learner: isLearner = false }: { readonly replace?: string; readonly learner?: boolean },
): Promise<string | undefined> {
  const { describeJoinMismatch } = await import('../../../server/members/join-retry.js');
  const fact = describeJoinMismatch(directory, { replaces, isLearner });
  if (fact === undefined) return undefined;
  return `warning: ${fact}, and the new options were ignored: use kvorum member replace, promote or remove to change it`;
}
