// Recognizes disk-full errors. A full disk is the only transient disk failure, and it corrupts nothing if it
// occurs before live data is changed.

import { KvorumError } from '../../base/errors.js';
import { errnoOf } from './errno.js';

/** Whether the error means that the disk is full or the quota is exceeded. */
export function isNoSpace(error: unknown): boolean {
  if (KvorumError.is(error, 'NO_SPACE')) return true;
  // LevelDB reports the system's error text, not the errno name.
  return /ENOSPC|EDQUOT|No space left|quota exceeded/i.test(errnoOf(error) ?? '');
}
