// Connects `OtherClusterDetector` to a node that runs on real sockets.

import type { EventReporter } from '../../base/env.js';
import type { NodeEvent } from '../events.js';
import type { ServerNode } from '../node.js';
import { systemTimers } from '../platform.js';
import { loggedAddresses } from './address-record.js';
import type { ClusterRecord } from './cluster-record.js';
import type { ClusterView } from './cluster-view.js';
import { OtherClusterDetector, type OtherClusterDetectorOptions } from './other-clusters.js';

export interface NodeClusterDetectorOptions extends Pick<
  OtherClusterDetectorOptions,
  'fetchPage' | 'ignoresRestoredCluster'
> {
  readonly node: () => ServerNode;
  readonly view: ClusterView;
  /** The record at startup, which names the cluster while the node is still opening its data. */
  readonly record: ClusterRecord | undefined;
  readonly report: EventReporter<NodeEvent>;
}

export function createOtherClusterDetector({
  node,
  view,
  record,
  ...rest
}: NodeClusterDetectorOptions): OtherClusterDetector {
  return new OtherClusterDetector({
    ...rest,
    timers: systemTimers,
    lineage: () => record?.bootstrap ?? node().bootstrap,
    unconnectedAddresses: () =>
      node().bootstrap === undefined
        ? recordedAddresses(view, record)
        : view.otherMembers.filter(({ nodeId }) => !node().isPeerUp(nodeId)).map(({ address }) => address),
    hasHadLeader: () => node().eventCounts.leaderChangeCount > 0,
    fail: (error) => node().abort(error),
  });
}

/**
 * The members' addresses according to the data directory. They include this node's own, since its name may now
 * point to another machine.
 */
function recordedAddresses(view: ClusterView, record: ClusterRecord | undefined): string[] {
  if (record === undefined) return [];
  const logged = loggedAddresses(record);
  const unjoined = record.members === undefined ? (record.admittedNodes ?? []) : [];
  const ids = [...logged.members.map(({ nodeId }) => nodeId), ...unjoined];
  return ids.flatMap((nodeId) => view.addressIn(logged, nodeId) ?? []);
}
