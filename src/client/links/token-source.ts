// Supplies the bearer token for each new connection. No error repeats the token.

import { readFileSync, statSync } from 'node:fs';
import { KvorumError } from '../../base/errors.js';
import { isJwt, parseTokenId } from '../../certificates/tokens.js';
import * as check from '../arguments.js';
import { platform } from './platform.js';

const tokenFormatHint = 'a kvorum token ("kvt_", 16 hexadecimal digits, "_" and 64 more) or a JWT of at most 16 KiB';
/** Twice what a node accepts of a JWT, and half of what it reads of a request's headers. */
const tokenBytesMax = 16_384;

/** Resolves with the token, or rejects with `CONFIG`. */
export type TokenSource = () => Promise<string>;

/** Validates the options `token` and `tokenFile`. Throws `INVALID_ARGUMENT`, or `CONFIG` for an unusable file. */
export function checkTokenOption(given: unknown, file?: unknown): TokenSource | undefined {
  if (file !== undefined) {
    if (given !== undefined) throw check.invalidArgumentError('give either token or tokenFile, not both');
    if (typeof file !== 'string' || !/^[^\0\p{Surrogate}]+$/u.test(file))
      throw check.invalidArgumentError('tokenFile must be the path of a file');
    readTokenFile(file);
    return () => Promise.resolve(file).then(readTokenFile);
  }
  if (given === undefined) return undefined;
  if (typeof given === 'function') return coalesceTokenCalls(given as () => unknown);
  const token = parseToken(given);
  if (token === undefined)
    throw check.invalidArgumentError(`token must be ${tokenFormatHint}, or a function that returns one`);
  return () => Promise.resolve(token);
}

/** Throws `CONFIG`. */
export function readTokenFile(path: string): string {
  if (/^(kvt_|eyJ)[\w.-]{80}/.test(path)) throw new KvorumError('CONFIG', 'the token file must be a path, not a token');
  try {
    const stats = statSync(path);
    if (!stats.isFile()) throw new Error('it is not a regular file');
    if (stats.size > tokenBytesMax) throw new Error(`it has ${stats.size} bytes, and the limit is ${tokenBytesMax}`);
    const token = parseToken(readFileSync(path, 'utf8'));
    if (token === undefined) throw new Error(`it must hold ${tokenFormatHint}`);
    return token;
  } catch (cause) {
    throw new KvorumError('CONFIG', `cannot use the token file ${path}: ${(cause as Error).message}`, { cause });
  }
}

/**
 * Returns the token without surrounding whitespace, or `undefined` if it is malformed. A token that was read
 * from a file usually ends with a line feed.
 */
export function parseToken(given: unknown): string | undefined {
  const text = typeof given === 'string' ? given.trim() : '';
  return parseTokenId(text) !== undefined || (text.length <= tokenBytesMax && isJwt(text)) ? text : undefined;
}

/**
 * How long connections share one pending call of the `token` function. The limit lets a later connection try
 * again if that call hangs.
 */
const sharedTokenCallAgeMsMax = 5_000;

/**
 * Wraps the user's `token` function, so that connections that open together share one call. Each call may be
 * a login.
 */
function coalesceTokenCalls(read: () => unknown): TokenSource {
  let pending: { readonly token: Promise<string>; readonly startedMs: number } | undefined;
  return () => {
    const nowMs = platform.nowMs();
    if (pending !== undefined && nowMs - pending.startedMs < sharedTokenCallAgeMsMax) return pending.token;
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
