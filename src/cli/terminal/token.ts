// Reads access tokens from the environment. A token is never a flag, because every user on the machine can read
// command lines.

import { parseTokenId } from '../../certificates/tokens.js';
import { UsageError } from './exit-codes.js';

/** Returns `undefined` if the variable is unset. Throws a `UsageError` that does not repeat a malformed value. */
export function tokenFromEnvironment(variable = 'KVORUM_TOKEN'): string | undefined {
  const token = process.env[variable]?.trim();
  if (token === undefined || parseTokenId(token) !== undefined) return token;
  throw new UsageError(
    `${variable} is not an access token ("kvt_", 16 hexadecimal digits, "_" and 64 more); get one with kvorum access login or kvorum access token create`,
  );
}

/** Removes the value from the parser's error for `--token=…` or `--password=…`, which could end up in a log. */
export function withoutSecretOption(message: string): string {
  return message.replace(
    /(unknown option '--(?:token|password))=.*'/s,
    "$1'; a token is read from KVORUM_TOKEN, and a password from a prompt or stdin",
  );
}
