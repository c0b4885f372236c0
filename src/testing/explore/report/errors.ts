// Recognizes, compares and extends the errors of the user's code, whichever test runner has made them.

import { inspect } from 'node:util';
import { KvorumError } from '../../../base/errors.js';
import { parseStack } from '../requests/call-sites.js';
import { maskIds } from '../requests/steps.js';

/** Errors may come from another realm, as in Jest, so `instanceof` does not work. */
export function isError(value: unknown): value is Error {
  return typeof value === 'object' && value !== null && typeof Reflect.get(value, 'message') === 'string';
}

/** Covers node:assert, Chai, Vitest and Jest. */
export function isAssertionError(error: unknown): boolean {
  if (!isError(error)) return false;
  return (
    /AssertionError/.test(error.name) || 'matcherResult' in error || Reflect.get(error, 'code') === 'ERR_ASSERTION'
  );
}

export function fullMessage(error: unknown): string {
  if (!isError(error)) return typeof error === 'string' ? error : inspect(error);
  if (KvorumError.is(error)) return `${error.code}: ${error.message}`;
  return isAssertionError(error) || error.name === 'Error' ? error.message : `${error.name}: ${error.message}`;
}

export function describeError(error: unknown): string {
  return fullMessage(error).split('\n', 1).join();
}

/** Equal for two failures of the same assertion, even if the values differ. */
export function errorSignature(error: unknown): string {
  const lines = isError(error) ? parseStack(error.stack)?.lines : undefined;
  return lines?.join() ?? maskIds(describeError(error));
}

/**
 * Returns an error with this message and the stack of `original`. For a failed assertion it also has the same class and
 * fields, from which the test runner prints its diff.
 */
export function withMessage(original: unknown, message: string): Error {
  const error =
    isError(original) && isAssertionError(original)
      ? copyAssertion(original, message)
      : new Error(message, { cause: original });
  const frames = isError(original) ? String(original.stack).match(/^\s+at .*$/gm) : null;
  if (frames !== null) error.stack = [`${error.name}: ${message}`, ...frames].join('\n');
  return error;
}

function copyAssertion(original: Error, message: string): Error {
  const error = new Error(message);
  Object.setPrototypeOf(error, Object.getPrototypeOf(original) as object);
  const { message: _message, stack: _stack, ...fields } = Object.getOwnPropertyDescriptors(original);
  Object.defineProperties(error, fields as PropertyDescriptorMap);
  // Jest shows the message of node:assert's error only if it is marked as the user's.
  if ('generatedMessage' in error) Reflect.set(error, 'generatedMessage', false);
  return error;
}
