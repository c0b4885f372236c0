// Converts a thrown decoding error into a value, for code that reports errors through callbacks.

import { KvorumError } from '../../base/errors.js';

/**
 * Runs `work` and returns the KvorumError that it threw, if any. Any other error is a bug and is rethrown.
 */
export function catchKvorumError(work: () => void): KvorumError | undefined {
  try {
    work();
    return undefined;
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    return error;
  }
}
