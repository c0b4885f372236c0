// Extracts the operating system's error code from a disk error.

import { KvorumError } from '../../base/errors.js';

/**
 * The operating system's name for a failure (`ENOSPC`), from the error of any Disk; `undefined` if it has
 * none.
 */
export function errnoOf(error: unknown): string | undefined {
  if (KvorumError.is(error)) {
    const errno = error.details['errno'];
    return typeof errno === 'string' ? errno : errnoOf(error.cause);
  }
  if (error instanceof Error && 'code' in error && typeof error.code === 'string') return error.code;
  return undefined;
}
