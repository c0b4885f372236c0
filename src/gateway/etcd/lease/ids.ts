// Lease ids. kvorum's are 1 to 2^53-1, a subset of etcd's 64 bits.

import { asBuffer } from '../../../base/bytes.js';
import type { Entropy } from '../../../base/env.js';
import type { LeaseId } from '../../../kv/commands.js';

export function isLeaseId(id: number | bigint): boolean {
  return id >= 1 && id <= Number.MAX_SAFE_INTEGER;
}

export function randomLeaseId(entropy: Entropy): LeaseId {
  return Number(asBuffer(entropy.bytes(8)).readBigUInt64BE() >> 11n) || 1;
}
