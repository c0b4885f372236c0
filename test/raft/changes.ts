// Shared setup for the membership change tests.

import { expect } from 'vitest';
import type { Configuration, NodeId } from '../../src/raft/types.js';
import { VirtualCluster } from './virtual-cluster.js';

export const three = ['n1', 'n2', 'n3'];

export function led(voters: readonly NodeId[] = three): VirtualCluster {
  const cluster = new VirtualCluster({ voters });
  cluster.elect('n1');
  cluster.pass(100);
  expect(cluster.raft('n1').role).toBe('leader');
  return cluster;
}

export function joint(outgoingVoters: readonly NodeId[], voters: readonly NodeId[]): Configuration {
  return { voters, outgoingVoters, learners: [] };
}

/** Messages between these nodes are lost, both ways. */
export function cut(cluster: VirtualCluster, ...nodes: readonly NodeId[]): void {
  cluster.passes = ({ from, to }) => nodes.includes(from) === nodes.includes(to);
}
