// Assertions of internal invariants. A failure is a bug in kvorum, never bad input or a machine fault, so
// nothing catches it: the node stops rather than continue in an unknown state.

/** A broken invariant of kvorum itself. Fatal by design; never retried. */
export class AssertionError extends Error {
  override readonly name = 'AssertionError';
}

/**
 * Throws `AssertionError` with `message` unless `condition` holds. On hot paths, pass an interpolated message
 * as a function: formatting it costs more than most Raft steps.
 */
export function assert(condition: boolean, message: string | (() => string)): asserts condition {
  if (!condition) throw new AssertionError(typeof message === 'string' ? message : message());
}

/** For the `default` of an exhaustive switch: a new union member that is not handled does not compile. */
export function assertNever(value: never): never {
  throw new AssertionError(`unhandled case: ${JSON.stringify(value)}`);
}

/** Returns `value`, which the caller knows to be defined, or throws `AssertionError`. */
export function assertDefined<T>(value: T | undefined, what: string): T {
  if (value === undefined) throw new AssertionError(`${what} is undefined`);
  return value;
}
