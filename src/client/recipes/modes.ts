// Defines the lock modes, and the rules for which earlier contenders (holders and waiters) block a waiter in
// each mode.

import { KvorumError } from '../../base/errors.js';
import type { Contender } from './wait-queue.js';

/**
 * The mode of a lock: exclusive, shared, or `places N` for a semaphore with N permits. It is stored as the
 * value of the contender's key.
 */
export type LockMode = 'exclusive' | 'shared' | `places ${number}`;

/**
 * `candidate` is the mode of elections. It behaves like `exclusive`, but the application chooses the value of
 * the key.
 */
export type ContenderMode = LockMode | 'candidate';

/** A waiter is blocked while at least this many earlier contenders conflict with it. */
export function permitCount(mode: ContenderMode): number {
  return mode.startsWith('places') ? Number(mode.slice('places '.length)) : 1;
}

export function modesConflict(mode: ContenderMode, other: string): boolean {
  return mode !== 'shared' || other !== 'shared';
}

/** The contenders that conflict with `mode`. Throws as `checkMode` does. */
export function findConflicting(
  name: string,
  mode: ContenderMode,
  contenders: readonly Contender[],
): readonly Contender[] {
  if (mode === 'candidate') return contenders;
  return contenders.filter(({ entry }) => {
    // Keys of etcd's own recipes have no value: their locks are exclusive.
    const other = entry.text() || 'exclusive';
    checkMode(name, mode, other);
    return modesConflict(mode, other);
  });
}

/** Throws INVALID_ARGUMENT if `mode` and `other` disagree about the number of permits of a semaphore. */
export function checkMode(name: string, mode: ContenderMode, other: string): void {
  const isSemaphore = mode.startsWith('places') || other.startsWith('places');
  if (!isSemaphore || mode === other || mode === 'candidate') return;
  const describeMode = (one: string): string => (one.startsWith('places') ? one.replace('places', 'permits:') : one);
  const message = `lock ${name}: it is used with ${describeMode(other)}, but was requested with ${describeMode(mode)}; all callers must use the same number of permits`;
  throw new KvorumError('INVALID_ARGUMENT', message);
}
