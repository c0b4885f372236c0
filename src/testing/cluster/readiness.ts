// Decides when a test cluster has settled after a membership change or a restore, so that the test's next call meets no
// effect of that change. Hosts that the test has stopped, paused or cut off are not waited for.

import type { VirtualNetwork } from '../../sim/world/network/network.js';
import type { Machine } from '../../sim/world/machine/machine.js';
import type { TestClientEngine } from './client.js';

/** `clients` are those that are not paused. */
export function hasSettled(
  network: VirtualNetwork,
  machines: readonly Machine[],
  leader: Machine | undefined,
  clients: readonly TestClientEngine[],
): boolean {
  const raft = leader?.node?.raft;
  if (leader === undefined || raft === undefined) return false;
  const { voters, outgoingVoters } = raft.configuration;
  const hasAppliedInOwnTerm = raft.termAt(raft.appliedIndex) === raft.currentTerm;
  if (outgoingVoters !== undefined || raft.isTransferring || !hasAppliedInOwnTerm) return false;

  const areLinked = (a: string, b: string): boolean => !network.isBlocked(a, b) && !network.isBlocked(b, a);
  const reachable = machines.filter(
    ({ name, process }) => process?.state === 'running' && areLinked(name, leader.name),
  );
  const followsLeader = ({ node }: Machine): boolean =>
    node?.raft?.leaderId === leader.nodeId && node.raft.appliedIndex >= raft.configurationIndex;
  if (!reachable.every(followsLeader)) return false;

  const reachableVoters = reachable.filter(({ nodeId }) => voters.includes(nodeId));
  // New nodes are promoted whenever that gives an odd number of voters.
  const isPromotionDue = reachable.length - reachableVoters.length > voters.length % 2;
  if (isPromotionDue) return false;

  const isUpToDate = (client: TestClientEngine): boolean => {
    const servers = reachableVoters.filter(({ name }) => areLinked(client.name, name));
    if (client.hasGivenUp || servers.length === 0) return true;
    return (
      servers.every(({ address }) => client.leaderIdReportedBy(address) === leader.nodeId) &&
      client.nodes().every(({ address }) => machines.some((machine) => machine.address === address)) &&
      // A client fails all pending calls when it finds that the cluster was restored.
      client.clusterId === leader.node?.status().clusterId
    );
  };
  return clients.every(isUpToDate);
}
