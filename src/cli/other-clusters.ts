// Finds endpoints that belong to another cluster than the one in a status, for `status` and `doctor`. A client
// settles on one cluster and treats the nodes of any other as unreachable. A running copy of the data
// directories has the same cluster id, and shows as a second process with a member's id.

import { checkEndpoints } from '../client/arguments.js';
import { KvorumError, type ClusterStatus } from '../client/index.js';
import type { Deadline } from './deadline.js';
import { acceptsConnections } from './reachability.js';
import { withClient, type ClientFlags } from './terminal/options.js';

export interface OtherCluster {
  readonly address: string;
  readonly clusterId: string;
  /** For a copy of the same cluster: the node that also runs at another address. */
  readonly duplicateOf?: { readonly id: string; readonly address: string };
}

/** The process that responds at an address. */
interface NodeProcess {
  readonly address: string;
  readonly clusterId: string;
  readonly id: string;
  readonly pid: number | undefined;
}

const identifyMsMax = 1_000;

export async function findOtherClusters(
  flags: ClientFlags,
  status: ClusterStatus,
  deadline: Deadline,
): Promise<OtherCluster[]> {
  if (status.clusterId === undefined) return [];
  const reached = status.nodes.filter(({ reachable }) => reachable).map(({ address }) => address);
  const identifyAll = async (endpoints: readonly string[]): Promise<NodeProcess[]> =>
    (await Promise.all(endpoints.map((endpoint) => identifyNodeProcess(flags, endpoint, deadline)))).flat();
  const found = await identifyAll(flags.endpoints.filter((endpoint) => !reached.includes(toAddress(endpoint))));
  const others = found.filter(({ clusterId }) => clusterId !== status.clusterId);
  const own = found.filter(({ clusterId }) => clusterId === status.clusterId);
  // The client keeps one connection per node id, so a row of the status may describe either process.
  const rows = status.nodes.filter(({ id, reachable }) => reachable && own.some((node) => node.id === id));
  const members = await identifyAll(
    rows.map(({ address }) => flags.endpoints.find((endpoint) => toAddress(endpoint) === address) ?? address),
  );
  return [
    ...others.map(({ address, clusterId }) => ({ address, clusterId })),
    ...findDuplicateNodes([...members, ...own]),
  ];
}

/** The processes that have the cluster id and node id of an earlier one, but another process id. */
function findDuplicateNodes(processes: readonly NodeProcess[]): OtherCluster[] {
  return processes.flatMap(({ address, clusterId, id, pid }) => {
    const first = processes.find((other) => other.clusterId === clusterId && other.id === id);
    if (first === undefined || first.pid === pid) return [];
    return [{ address, clusterId, duplicateOf: { id, address: first.address } }];
  });
}

export function describeOtherClusters({ clusterId }: ClusterStatus, others: readonly OtherCluster[]): string {
  const places = others.flatMap((other) =>
    other.duplicateOf === undefined ? [`${other.address} belongs to cluster ${other.clusterId}`] : [],
  );
  const copies = others.flatMap(({ address, duplicateOf }) =>
    duplicateOf === undefined ? [] : [`node ${duplicateOf.id} runs at both ${duplicateOf.address} and ${address}`],
  );
  return [
    ...(places.length > 0 ? [`two cluster ids: ${places.join(', ')}, the other nodes to ${clusterId}`] : []),
    ...(copies.length > 0 ? [`two copies of one cluster: ${copies.join(', ')}`] : []),
  ].join('; ');
}

function toAddress(endpoint: string): string {
  return checkEndpoints([endpoint], false).endpoints[0] ?? endpoint;
}

/** Returns nothing if no node responds at the endpoint. */
async function identifyNodeProcess(flags: ClientFlags, endpoint: string, deadline: Deadline): Promise<NodeProcess[]> {
  const timeoutMs = Math.min(identifyMsMax, deadline.leftMs);
  const address = toAddress(endpoint);
  if (!(await acceptsConnections(address, timeoutMs))) return [];
  try {
    const { clusterId, nodes } = await withClient(
      { ...flags, endpoints: [endpoint] },
      (client) => client.status({ timeoutMs }),
      { endpointsOnly: true },
    );
    const node = nodes.find(({ reachable }) => reachable);
    return clusterId === undefined || node === undefined ? [] : [{ address, clusterId, id: node.id, pid: node.pid }];
  } catch (error) {
    if (KvorumError.is(error)) return [];
    throw error;
  }
}
