// Classifies disk errors. A full disk is the only transient disk failure, and it corrupts nothing if it occurs
// before live data is changed.

import { KvorumError } from '../../base/errors.js';

/**
 * The operating system's name for a failure (`ENOSPC`), from the error of any Disk; `undefined` if it has
 * none.
 */
export function readErrno(error: unknown): string | undefined {
  if (KvorumError.is(error)) {
    const errno = error.details['errno'];
    return typeof errno === 'string' ? errno : readErrno(error.cause);
  }
  if (error instanceof Error && 'code' in error && typeof error.code === 'string') return error.code;
  return undefined;
}

/** Whether the error means that the disk is full or the quota is exceeded. */
export function isNoSpace(error: unknown): boolean {
  if (KvorumError.is(error, 'NO_SPACE')) return true;
  // LevelDB reports the system's error text, not the errno name.
  return /ENOSPC|EDQUOT|No space left|quota exceeded/i.test(readErrno(error) ?? '');
}
