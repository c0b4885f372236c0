// The errors with which a peer link is rejected. Their messages are shown on both sides.

import type { Identity, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { matchesMemberId } from '../../certificates/identity.js';
import type { PeerHello, PeerRejection } from '../../wire/peers/frames.js';
import type { LocalPeerIdentity } from './local-identity.js';

/**
 * Returns an error unless `identity`, taken from the other side's certificate, is that of the given node and
 * cluster.
 */
export function checkPeerIdentity(
  cluster: string,
  nodeId: NodeId,
  identity: Identity | undefined,
): KvorumError | undefined {
  const isNode = identity?.kind === 'node' && identity.cluster === cluster;
  if (isNode && matchesMemberId(identity.name, nodeId)) return undefined;
  const shown = identity === undefined ? 'no certificate' : `the certificate of ${identity.kind} ${identity.name}`;
  return new KvorumError('IDENTITY', `expected node ${nodeId} of ${cluster}, but the peer presented ${shown}`);
}

export function checkHelloRecipient({ nodeId }: LocalPeerIdentity, hello: PeerHello): PeerRejection | undefined {
  if (hello.to === nodeId) return undefined;
  return {
    kind: 'refusal',
    code: 'IDENTITY',
    message: `node ${hello.nodeId} dialed node ${hello.to}, but this is node ${nodeId}: check the addresses in its cluster file`,
  };
}

export function duplicateProcessRejection(nodeId: NodeId): PeerRejection {
  return {
    kind: 'refusal',
    code: 'IDENTITY',
    message: `another process of node ${nodeId} is running on a copy of the same data directory: stop one of the two`,
  };
}

export function rejectionToError({ code, message }: PeerRejection, before = ''): KvorumError {
  const isNamed = code === 'otherData' || code === 'noMember' || code === 'removed';
  return new KvorumError(isNamed ? 'IDENTITY' : code, before + message);
}

export function secondHelloError(): KvorumError {
  return new KvorumError('PROTOCOL', 'a second hello on one peer link');
}
