// Defines `Fatal`, the error with which a handler stops further retries, and the form in which errors are
// stored. This file has no Node imports.

import { kitLimits } from './limits.js';

const brand = Symbol.for('kvorum.fatal');

/**
 * Throw this from a handler or step when a retry cannot help. The task fails at once, whatever its `attempts`.
 *
 * @example
 * ```ts
 * import { Fatal } from 'kvorum/kit';
 *
 * throw new Fatal('the card has expired');
 * ```
 */
export class Fatal extends Error {
  override readonly name: string = 'Fatal';

  constructor(message?: string, options?: ErrorOptions) {
    super(message, options);
    Object.defineProperty(this, brand, { value: true });
  }
}

/** Also recognizes a `Fatal` from another copy of the package. */
export function isFatal(error: unknown): boolean {
  return error instanceof Error && brand in error;
}

/** An error as it is stored with a task or follower, where any process can read it. */
export interface ErrorRecord {
  readonly name: string;
  /** At most 2,000 characters. */
  readonly message: string;
  /** The error's `code`, if it is a string. */
  readonly code?: string;
}

/** Describes any thrown value. Never throws. */
export function errorRecordOf(error: unknown): ErrorRecord {
  try {
    const { name, message, code } = Object(error) as Record<string, unknown>;
    const text = typeof message === 'string' ? message : String(error);
    return {
      name: typeof name === 'string' ? name.slice(0, 100) : 'Error',
      message: text.slice(0, kitLimits.errorCharactersMax),
      ...(typeof code === 'string' ? { code: code.slice(0, 100) } : {}),
    };
  } catch {
    return { name: 'Error', message: 'a value that cannot be printed was thrown' };
  }
}
