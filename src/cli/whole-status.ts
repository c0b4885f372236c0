// Reads the status of all members, for `status`, `doctor` and other commands.

import type { ClusterStatus, KvorumClient } from '../client/index.js';

/**
 * The status of every member. The client learns the membership from the first round of responses, so a second
 * round is needed to include all members.
 */
export async function readStatusOfAllMembers(client: KvorumClient, timeoutMs: number): Promise<ClusterStatus> {
  const first = await client.status({ timeoutMs });
  if (!first.nodes.some((node) => node.reachable)) return first;
  return client.status({ timeoutMs });
}
