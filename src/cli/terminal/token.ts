// Reads access tokens from the environment. A token is never a flag, because every user on the machine can read
// command lines.

import { parseToken, readTokenFile } from '../../client/links/token-source.js';
import { UsageError } from './exit-codes.js';

/** The options of `connect` for the token in the variable, or else in the file that `<variable>_FILE` names. */
export function tokenOptions(variable = 'KVORUM_TOKEN'): {
  token?: string | undefined;
  tokenFile?: string | undefined;
} {
  const tokenFile = process.env[`${variable}_FILE`];
  return process.env[variable] === undefined ? { tokenFile } : { token: tokenFromEnvironment(variable) };
}

/**
 * The current token of the variable or its file; `undefined` if both are unset. Throws a `UsageError` or `CONFIG`,
 * which do not repeat a malformed value.
 */
export function tokenFromEnvironment(variable = 'KVORUM_TOKEN'): string | undefined {
  const [text, file] = [process.env[variable], process.env[`${variable}_FILE`]];
  if (text === undefined) return file === undefined ? undefined : readTokenFile(file);
  if (file !== undefined) {
    throw new UsageError(
      `${variable} and ${variable}_FILE are both set, and may name different users: unset one of them`,
    );
  }
  const token = parseToken(text);
  if (token !== undefined) return token;
  throw new UsageError(
    `${variable} is not an access token ("kvt_", 16 hexadecimal digits, "_" and 64 more) or a JWT; get one with kvorum access login or kvorum access token create`,
  );
}

/** Removes the value from the parser's error for `--token=…` or `--password=…`, which could end up in a log. */
export function redactSecretOption(message: string): string {
  return message.replace(
    /(unknown option '--(?:token|password))=.*'/s,
    "$1'; a token is read from KVORUM_TOKEN, and a password from a prompt or stdin",
  );
}
