// Error classes that carry more than a code. They extend `KvorumError`, so `KvorumError.is` works for them.
// They contain no logic: `engine/retry-policy.ts` and `engine/failures.ts` decide what an error means.

import { KvorumError, type KvorumErrorOptions } from '../../base/errors.js';
import type { Entry } from '../entry.js';

/**
 * The CONFLICT error of a write whose `ifRevision` or `ifAbsent` condition did not hold. Nothing was changed.
 */
export class ConflictError extends KvorumError {
  override readonly name: string = 'ConflictError';
  /** The entry at the time the condition was evaluated, or `undefined` if the key did not exist. */
  readonly current: Entry | undefined;

  constructor(message: string, current: Entry | undefined, options: KvorumErrorOptions = {}) {
    super('CONFLICT', message, options);
    this.current = current;
  }

  /** @internal Makes `instanceof` accept the errors of a client from another copy of the package. */
  static override [Symbol.hasInstance](value: unknown): value is ConflictError {
    if (Object.prototype.isPrototypeOf.call(this.prototype, value as object)) return true;
    return this === ConflictError && KvorumError.is(value, 'CONFLICT') && value.name === 'ConflictError';
  }

  override toJSON(): Record<string, unknown> {
    return { ...super.toJSON(), current: this.current };
  }
}
