// Declares the calls that the tools which copy keys between clusters need beyond the public API.

import type { LeaseTimes } from './leases/lease-times.js';

/** The symbol that names the client's method that returns its `CopyCalls`. It is not part of the public API. */
export const copyCalls = Symbol('copyCalls');

export interface CopyCalls extends Pick<LeaseTimes, 'readCopiedLeases'> {
  /** `undefined` until a node has responded. */
  readonly clusterId: string | undefined;
}
