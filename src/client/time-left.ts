// Some calls send several requests that share one deadline. This file computes the timeout of each such
// request from the time that remains.

import { timeoutMsMax } from '../wire/limits.js';

/**
 * Returns the time until `deadlineMs`, rounded up and clamped to the valid range of `timeoutMs`. The upper
 * clamp is needed because rounding could push the longest timeout over the limit.
 */
export function timeLeftMs(deadlineMs: number, nowMs: number): number {
  return Math.min(Math.max(1, Math.ceil(deadlineMs - nowMs)), timeoutMsMax);
}
