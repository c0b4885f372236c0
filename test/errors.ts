// Captures the `KvorumError` of a call that a test expects to fail. Any other error is rethrown.

import { KvorumError } from '../src/base/errors.js';

/** The error with which a promise rejects, or with which a function throws or rejects. */
export async function errorOf(call: Promise<unknown> | (() => unknown)): Promise<KvorumError> {
  try {
    await (typeof call === 'function' ? call() : call);
  } catch (error) {
    if (KvorumError.is(error)) return error;
    throw error;
  }
  throw new Error('the call did not fail');
}

/** The error that a function throws synchronously. */
export function thrownError(call: () => unknown): KvorumError {
  const error = thrownErrorIfAny(call);
  if (error === undefined) throw new Error('the call did not throw');
  return error;
}

/** Like `thrownError`, for a function that may also succeed. */
export function thrownErrorIfAny(call: () => unknown): KvorumError | undefined {
  try {
    call();
    return undefined;
  } catch (error) {
    if (KvorumError.is(error)) return error;
    throw error;
  }
}
