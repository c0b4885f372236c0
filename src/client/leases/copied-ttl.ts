// Lets the tools that copy or restore a key give it all the time that it has left. That can exceed the longest `ttlMs`,
// because a TTL is rounded up, and an etcd lease may last for years. It is not part of the public API.

import { storeLimits } from '../engine/limits.js';

const ttlMsByToken = new WeakMap<object, number>();

/** Returns what to pass as the option `ttlMs`, and for nothing else: the result need not be a number. */
export function allowLongTtl(ttlMs: number): number {
  if (ttlMs <= storeLimits.keyTtlMsMax) return ttlMs;
  const token = {};
  ttlMsByToken.set(token, Math.min(Math.ceil(ttlMs), storeLimits.longLeaseTtlMsMax));
  return token as number;
}

/** The TTL above the limit that a result of `allowLongTtl` stands for, or `undefined` for any other value. */
export function findLongTtl(value: unknown): number | undefined {
  return typeof value === 'object' && value !== null ? ttlMsByToken.get(value) : undefined;
}
