// Validates the options of locks and elections.

import * as check from '../arguments.js';
import type { LeadOptions, LockOptions } from '../options.js';
import type { Candidacy } from './elections.js';
import type { LockRequest } from './locks.js';

/**
 * The default TTL of the lease of a lock, election, barrier or queue. It is long enough for the cluster to
 * replace a Raft leader that is partitioned or has a hung disk.
 */
export const defaultTtlMs = 15_000;

export function lockRequestOf(name: unknown, options: LockOptions): LockRequest {
  const { lease, ttlMs, waitMs, signal } = options;
  if (lease !== undefined && ttlMs !== undefined) {
    throw check.invalid('lease and ttlMs exclude each other; give one of them');
  }
  return {
    name: check.lockNameOf(name),
    ttlMs: ttlMs === undefined ? defaultTtlMs : check.ttlOf(ttlMs),
    lease: lease === undefined ? undefined : check.ownLeaseOf(lease),
    waitMs: check.waitOf(waitMs),
    mode: check.lockModeOf(options),
    signal: check.signalOf(signal),
  };
}

export function candidacyOf(name: unknown, { ttlMs, value, signal }: LeadOptions): Candidacy {
  return {
    name: check.lockNameOf(name),
    ttlMs: ttlMs === undefined ? defaultTtlMs : check.ttlOf(ttlMs),
    value: value === undefined ? '' : check.valueOf(value),
    signal: check.signalOf(signal),
  };
}
