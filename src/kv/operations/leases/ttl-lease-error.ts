// The error with which every API refuses to revoke a TTL lease.

import { KvorumError } from '../../../base/errors.js';
import type { LeaseId } from '../../commands.js';

export function ttlLeaseRevocationError(leaseId: LeaseId): KvorumError {
  return new KvorumError(
    'INVALID_ARGUMENT',
    `lease ${leaseId} is a TTL lease, which may also hold the keys of other callers, so it cannot be revoked; delete the key or change its TTL instead`,
  );
}
