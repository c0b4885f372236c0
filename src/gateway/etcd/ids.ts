// etcd's numeric ids of a cluster and its members, derived from kvorum's.

import { createHash } from 'node:crypto';

/** 64 bits that identify `name`. Never 0, which etcd's clients read as "none". */
export function hashToId(name: string): bigint {
  return createHash('sha256').update(name).digest().readBigUInt64BE() || 1n;
}

export function toEtcdMemberId(clusterId: string, nodeId: string): bigint {
  return hashToId(`${clusterId}/${nodeId}`);
}
