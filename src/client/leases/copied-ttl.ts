// Lets the tools that copy or restore a key give it all the time that it has left. That can exceed the longest `ttlMs`,
// because a TTL is rounded up, and an etcd lease may last for years. It is not part of the public API.

import { storeLimits } from '../engine/limits.js';

/** A TTL that `checkKeyTtl` accepts although it is above the limit. */
export class CopiedTtl {
  readonly ttlMs: number;

  constructor(ttlMs: number) {
    this.ttlMs = ttlMs;
  }
}

/** Returns what to pass as the option `ttlMs`, and for nothing else: the result need not be a number. */
export function allowLongTtl(ttlMs: number): number {
  if (ttlMs <= storeLimits.keyTtlMsMax) return ttlMs;
  return new CopiedTtl(Math.min(Math.ceil(ttlMs), storeLimits.longLeaseTtlMsMax)) as unknown as number;
}
