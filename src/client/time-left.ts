// The timeout of one request of a call that makes several within one deadline.

import { timeoutMsMax } from '../wire/limits.js';

/** Always a valid `timeoutMs`: rounding must not take the longest timeout beyond its limit. */
export function timeLeftMs(deadlineMs: number, nowMs: number): number {
  return Math.min(Math.max(1, Math.ceil(deadlineMs - nowMs)), timeoutMsMax);
}
