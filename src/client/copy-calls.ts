// Declares the calls that the tools which copy keys between clusters need beyond the public API.

import type { LeaseId } from '../kv/commands.js';
import type { LeaseTimes } from './leases/lease-times.js';
import type { CallOptions } from './options.js';

/** The symbol that names the client's method that returns its `CopyCalls`. It is not part of the public API. */
export const copyCalls = Symbol('copyCalls');

export interface CopyCalls extends Pick<LeaseTimes, 'readCopiedLeases'> {
  /** `undefined` until a node has responded. */
  readonly clusterId: string | undefined;
  /** Grants a lease as the etcd API does, which may be longer than the longest `ttlMs`. */
  grantSharedLease(ttlMs: number, options: CallOptions): Promise<LeaseId>;
}
