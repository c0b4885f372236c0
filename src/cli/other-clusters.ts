// Finds endpoints that belong to another cluster than the one in a status, for `status` and `doctor`. A client
// settles on one cluster and treats the nodes of any other as unreachable.

import { checkEndpoints } from '../client/arguments.js';
import { KvorumError, type ClusterStatus } from '../client/index.js';
import { acceptsConnections } from './reachability.js';
import { withClient, type ClientFlags } from './terminal/options.js';

export interface OtherCluster {
  readonly address: string;
  readonly clusterId: string;
}

const timeoutMs = 1_000;

export async function findOtherClusters(flags: ClientFlags, status: ClusterStatus): Promise<OtherCluster[]> {
  if (status.clusterId === undefined) return [];
  const reached = status.nodes.filter(({ reachable }) => reachable).map(({ address }) => address);
  const found = await Promise.all(
    flags.endpoints.map(async (endpoint) => {
      const [address = endpoint] = checkEndpoints([endpoint], false).endpoints;
      if (reached.includes(address) || !(await acceptsConnections(address, timeoutMs))) return [];
      const clusterId = await readClusterId({ ...flags, endpoints: [endpoint] });
      return clusterId === undefined || clusterId === status.clusterId ? [] : [{ address, clusterId }];
    }),
  );
  return found.flat();
}

export function describeOtherClusters({ clusterId }: ClusterStatus, others: readonly OtherCluster[]): string {
  const places = others.map((other) => `${other.address} belongs to cluster ${other.clusterId}`);
  return `two cluster ids: ${places.join(', ')}, the other nodes to ${clusterId}`;
}

async function readClusterId(flags: ClientFlags): Promise<string | undefined> {
  try {
    return (await withClient(flags, (client) => client.status({ timeoutMs }), { endpointsOnly: true })).clusterId;
  } catch (error) {
    if (KvorumError.is(error)) return undefined;
    throw error;
  }
}
