// Supplies the bearer token for each new connection. No error repeats the token.

import { KvorumError } from '../../base/errors.js';
import { parseTokenId } from '../../certificates/tokens.js';
import * as check from '../arguments.js';
import { platform } from './platform.js';

const tokenFormatHint = 'a kvorum token ("kvt_", 16 hexadecimal digits, "_" and 64 more)';

/** Resolves with the token, or rejects with `CONFIG`. */
export type TokenSource = () => Promise<string>;

/** Validates the option `token`. Throws `INVALID_ARGUMENT`. */
export function checkTokenOption(given: unknown): TokenSource | undefined {
  if (given === undefined) return undefined;
  if (typeof given === 'function') return sharedCalls(given as () => unknown);
  const token = parseToken(given);
  if (token === undefined) throw check.invalid(`token must be ${tokenFormatHint}, or a function that returns one`);
  return () => Promise.resolve(token);
}

/**
 * Returns the token without surrounding whitespace, or `undefined` if it is malformed. A token that was read
 * from a file usually ends with a line feed.
 */
function parseToken(given: unknown): string | undefined {
  const text = typeof given === 'string' ? given.trim() : '';
  return parseTokenId(text) === undefined ? undefined : text;
}

/**
 * How long connections share one pending call of the `token` function. The limit lets a later connection try
 * again if that call hangs.
 */
const sharedCallMsMax = 5_000;

/**
 * Wraps the user's `token` function, so that connections that open together share one call. Each call may be
 * a login.
 */
function sharedCalls(read: () => unknown): TokenSource {
  let pending: { readonly token: Promise<string>; readonly startedMs: number } | undefined;
  return () => {
    const nowMs = platform.nowMs();
    if (pending !== undefined && nowMs - pending.startedMs < sharedCallMsMax) return pending.token;
    const call = { token: readToken(read), startedMs: nowMs };
    const forget = (): void => {
      if (pending === call) pending = undefined;
    };
    pending = call;
    call.token.then(forget, forget);
    return call.token;
  };
}

async function readToken(read: () => unknown): Promise<string> {
  let given: unknown;
  try {
    given = await read();
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : 'it threw a value that is not an Error';
    throw new KvorumError('CONFIG', `token: the function failed: ${reason}`, { cause });
  }
  const token = parseToken(given);
  if (token === undefined) throw new KvorumError('CONFIG', `token: the function must return ${tokenFormatHint}`);
  return token;
}
