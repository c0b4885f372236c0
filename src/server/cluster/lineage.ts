// Describes a node's cluster and the clusters that it was restored from, for other nodes to compare with their
// own. Anyone may read the description, so it holds hashes instead of cluster ids. An id is hashed differently
// as an ancestor, so that reading a cluster's description is not enough to pose as its successor.

import { createHash } from 'node:crypto';
import type { BootstrapRecord } from '../../wire/commands/entry-codec.js';

export const lineageUrlPath = '/lineage';

export type Lineage = Pick<BootstrapRecord, 'clusterId' | 'earlierIds'>;

/** `successor`: restored from this cluster's data. `unknown`: not a node or an empty node. */
export type ClusterRelation = 'same' | 'successor' | 'other' | 'unknown';

export function describeLineage({ clusterId, earlierIds = [] }: Lineage): string {
  return [hashedIdLine('cluster', clusterId), ...earlierIds.map((id) => hashedIdLine('restored-from', id))].join('\n');
}

/** How the cluster with this description relates to `own`. */
export function compareLineage(own: Lineage, description: string | undefined): ClusterRelation {
  const [first = '', ...ancestors] = description?.split('\n') ?? [];
  if (!/^cluster [0-9a-f]{32}$/.test(first)) return 'unknown';
  if (first === hashedIdLine('cluster', own.clusterId)) return 'same';
  return ancestors.includes(hashedIdLine('restored-from', own.clusterId)) ? 'successor' : 'other';
}

/**
 * Whether a node must stop for the cluster at a member's address. One that has had a leader may belong to a
 * majority with writes that exist nowhere else, so only an operator may stop it.
 */
export function mustStopForRestoredCluster(
  relation: ClusterRelation,
  node: { hasHadLeader: boolean; ignoresRestoredCluster: boolean },
): boolean {
  return relation === 'successor' && !node.hasHadLeader && !node.ignoresRestoredCluster;
}

function hashedIdLine(label: string, clusterId: string): string {
  return `${label} ${createHash('sha256').update(`kvorum ${label} ${clusterId}`).digest('hex').slice(0, 32)}`;
}
