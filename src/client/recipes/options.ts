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

export function parseLockRequest(name: unknown, options: LockOptions): LockRequest {
  const { lease, ttlMs, waitMs, signal } = options;
  if (lease !== undefined && ttlMs !== undefined) {
    throw check.invalidArgumentError('lease and ttlMs exclude each other; give one of them');
  }
  return {
    name: check.checkLockName(name),
    ttlMs: ttlMs === undefined ? defaultTtlMs : check.checkTtl(ttlMs),
    lease: lease === undefined ? undefined : check.checkLeaseObject(lease),
    waitMs: check.checkWaitMs(waitMs),
    mode: check.checkLockMode(options),
    signal: check.checkSignal(signal),
  };
}

export function parseCandidacy(name: unknown, { ttlMs, value, signal }: LeadOptions): Candidacy {
  return {
    name: check.checkLockName(name),
    ttlMs: ttlMs === undefined ? defaultTtlMs : check.checkTtl(ttlMs),
    value: value === undefined ? '' : check.checkValue(value),
    signal: check.checkSignal(signal),
  };
}
