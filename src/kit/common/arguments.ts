// Validates the arguments that all parts of the kit share: clients, prefixes, names, ids, options and numbers.

import { KvorumError } from '../../base/errors.js';
import type { Kvorum } from '../../client/index.js';
import { checkArgumentCount, copyOptions, describeArgument, invalidArgumentError } from '../../client/internal.js';
import { kitLimits } from './limits.js';

const loneSurrogatePattern = /\p{Surrogate}/u;
const alphanumericEndPattern = /[\p{L}\p{N}]$/u;

/** Validates a name, id or ordering key. NUL is reserved because it separates the parts of a key. */
export function checkName(value: unknown, what: string, bytesMax: number = kitLimits.nameBytesMax): string {
  if (typeof value !== 'string' || value === '' || value.includes('\0') || loneSurrogatePattern.test(value)) {
    throw invalidArgumentError(
      `${what} must be well-formed text of 1 .. ${bytesMax} bytes without NUL, not ${describeArgument(value)}`,
    );
  }
  const bytes = Buffer.byteLength(value);
  if (bytes <= bytesMax) return value;
  throw new KvorumError('TOO_LARGE', `${what} has ${bytes} bytes, but the limit is ${bytesMax}`, {
    details: { bytes, bytesMax },
  });
}

export function checkPrefix(value: unknown): string {
  const prefix = checkName(value, 'prefix');
  if (!alphanumericEndPattern.test(prefix)) return prefix;
  throw invalidArgumentError(
    `prefix must end in a separator, such as 'orders/', not ${describeArgument(prefix)}; otherwise it would also match unrelated keys`,
  );
}

/**
 * Copies the options of `call`. Rejects unknown names, so that a misspelled option is not ignored. The options in
 * `narrowing` must not be `undefined`; it says for each what the call does without that option.
 */
export function checkOptions<Options extends object>(
  options: Options,
  call: string,
  known: readonly (keyof Options & string)[],
  narrowing?: Readonly<Partial<Record<keyof Options & string, string>>>,
): Options {
  const given = copyOptions(options, call, known, adviseOnForeignOption);
  for (const name in narrowing) {
    if (!(name in options) || Reflect.get(given, name) !== undefined) continue;
    throw invalidArgumentError(
      `${name} is undefined in the options of ${call}, so it would ${String(Reflect.get(narrowing, name))}; check the value, or omit ${name} if you want that`,
    );
  }
  return given;
}

const delayAdvice = 'for a delay, give at: kv.clock.wallMs() + delayMs';

/** What replaces the options that users guess or know from BullMQ, by call and name. */
const adviceByForeignOption = new Map([
  ['start delay', delayAdvice],
  ['start delayMs', delayAdvice],
  ['start jobId', 'use id'],
  ['start repeat', 'use schedule() of the queue'],
  ['start attempts', 'attempts is an option of task(), for the whole queue'],
  ['start backoff', 'backoffMs is an option of task(), for the whole queue'],
  ['work concurrency', 'use parallel'],
  ['work limiter', 'use limit() of the queue'],
  ['schedule pattern', 'use cron'],
  ['schedule every', 'use everyMs'],
  ['schedule tz', 'use timeZone'],
]);

function adviseOnForeignOption(call: string, name: string): string | undefined {
  return adviceByForeignOption.get(`${call} ${name}`);
}

/**
 * Makes an asynchronous function reject arguments beyond `count`, which it would ignore. It is cheaper than
 * `rejectExtraArguments`, and serves the objects that are created for each task or transaction.
 */
export function takingAtMost<Fn extends (...args: never[]) => Promise<unknown>>(
  name: string,
  count: number,
  fn: Fn,
): Fn {
  const checked = async (args: never[]): Promise<unknown> => {
    checkArgumentCount(name, count, args);
    return fn(...args);
  };
  return ((...args: never[]) => (args.length > count ? checked(args) : fn(...args))) as Fn;
}

export function checkInteger(value: unknown, what: string, min: number, max: number): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value;
  throw invalidArgumentError(`${what} must be an integer ${min} .. ${max}, not ${describeArgument(value)}`);
}

export function checkFunction<Fn>(value: Fn, what: string): Fn {
  if (typeof value === 'function') return value;
  throw invalidArgumentError(`${what} must be a function, not ${describeArgument(value)}`);
}

/** Validates `keepMs`: at least ten minutes, and at most a hundred years. */
export function checkKeepMs(value: unknown, what = 'keepMs'): number {
  return checkInteger(value, what, kitLimits.keepMsMin, 36_500 * 86_400_000);
}

export function checkClient(kv: Kvorum, call: string): Kvorum {
  if (typeof (kv as Partial<Kvorum> | null | undefined)?.clock?.nowMs === 'function') return kv;
  throw invalidArgumentError(
    `${call} takes a client, from await connect(), as its first argument, not ${describeArgument(kv)}`,
  );
}
