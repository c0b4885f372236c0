// Defines `Fatal`, the error with which a handler stops further retries, and the form in which errors are
// stored. This file has no Node imports.

import { kitLimits } from './limits.js';

const fatalBrandSymbol = Symbol.for('kvorum.fatal');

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
    Object.defineProperty(this, fatalBrandSymbol, { value: true });
  }
}

/** Also recognizes a `Fatal` from another copy of the package. */
export function isFatal(error: unknown): boolean {
  return error instanceof Error && fatalBrandSymbol in error;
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
export function toErrorRecord(error: unknown): ErrorRecord {
  try {
    const { name, message, code } = Object(error) as Record<string, unknown>;
    const text = describeThrownValue(error, message);
    return {
      name: typeof name === 'string' ? name.slice(0, 100) : 'Error',
      message: text.slice(0, kitLimits.errorCharactersMax),
      ...(typeof code === 'string' ? { code: code.slice(0, 100) } : {}),
    };
  } catch {
    return { name: 'Error', message: 'a value that cannot be printed was thrown' };
  }
}

/** A thrown object that is no `Error`, such as the parsed response of another service, is shown with its fields. */
function describeThrownValue(error: unknown, message: unknown): string {
  const text = typeof message === 'string' ? message : undefined;
  if (typeof error !== 'object' || error === null || error instanceof Error) return text ?? String(error);
  const isShown = (name: string): boolean => !['name', 'message', 'code', 'stack', 'cause'].includes(name);
  if (text !== undefined && ('stack' in error || !Object.keys(error).some(isShown))) return text;
  return text === undefined ? toBoundedJson(error) : `${text} ${toBoundedJson(error)}`;
}

const shownValuesMax = 200;

function toBoundedJson(root: object): string {
  const seen = new Set<object>();
  let count = 0;
  return JSON.stringify(root, (_, value: unknown) => {
    if (++count > shownValuesMax) return undefined;
    if (typeof value === 'bigint') return String(value);
    if (typeof value === 'string') return value.slice(0, kitLimits.errorCharactersMax);
    if (typeof value !== 'object' || value === null) return value;
    if (seen.has(value)) return '[repeated]';
    seen.add(value);
    if (value instanceof Error) return `${value.name}: ${value.message}`;
    if (Symbol.iterator in value)
      return Iterator.from(value as Iterable<unknown>)
        .take(shownValuesMax)
        .toArray();
    // A `Response` has only getters.
    return 'status' in value && Object.keys(value).length === 0 ? { status: value.status } : value;
  });
}

/** An error with what is needed to find its origin. */
export interface ErrorDetails extends ErrorRecord {
  /** At most 4,000 characters, and 1,000 in a cause. */
  readonly stack?: string;
  /** The error's `cause`. The chain has at most three. */
  readonly cause?: ErrorDetails;
}

const causesMax = 3;

/** Like `toErrorRecord`, with the stack and the causes. Never throws. */
export function describeError(error: unknown, depth = 0): ErrorDetails {
  const record = toErrorRecord(error);
  try {
    const { stack, cause } = Object(error) as Record<string, unknown>;
    // A stack begins with the message, which could otherwise leave no space for the frames.
    const frames = typeof stack === 'string' ? stack.search(/\n +at /) : -1;
    const text = frames > 300 ? String(stack).slice(0, 300) + String(stack).slice(frames) : stack;
    return {
      ...record,
      ...(typeof text === 'string' ? { stack: text.slice(0, depth === 0 ? 4_000 : 1_000) } : {}),
      ...(cause === undefined || depth === causesMax ? {} : { cause: describeError(cause, depth + 1) }),
    };
  } catch {
    return record;
  }
}

/** Drops the stack and the causes. */
export function summarizeError({ name, message, code }: ErrorRecord): ErrorRecord {
  return code === undefined ? { name, message } : { name, message, code };
}
