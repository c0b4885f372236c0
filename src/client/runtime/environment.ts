// Reads the options of `connect` from environment variables when it has no endpoints. The command line uses
// the same variables. An empty variable counts as unset.

import * as check from '../arguments.js';
import type { ConnectOptions } from '../options.js';

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Returns `options` unchanged if they have endpoints. Otherwise an explicit `tls` overrides the TLS
 * variables, and an explicit `token` or `tokenFile` overrides KVORUM_TOKEN and KVORUM_TOKEN_FILE.
 */
export function withEnvironment(options: ConnectOptions, environment: Environment): ConnectOptions {
  if (options.endpoints !== undefined) return options;
  const read = (name: string): string | undefined => {
    // An env file that was written on Windows leaves a carriage return.
    const value = environment[name]?.replace(/\r+$/, '');
    return value === '' ? undefined : value;
  };
  const listed = (read('KVORUM_ENDPOINTS') ?? '').split(',').map((part) => part.trim());
  const endpoints = listed.filter((part) => part !== '');
  if (endpoints.length === 0) {
    throw check.invalidArgumentError(
      'connect has no endpoints: pass the option endpoints, or set KVORUM_ENDPOINTS to host:port,host:port',
    );
  }
  const [token, tokenFile] = [read('KVORUM_TOKEN'), read('KVORUM_TOKEN_FILE')];
  const hasOwnToken = (options.token ?? options.tokenFile) !== undefined;
  if (!hasOwnToken && token !== undefined && tokenFile !== undefined) {
    throw check.invalidArgumentError(
      'KVORUM_TOKEN and KVORUM_TOKEN_FILE are both set, and may name different users: unset one of them',
    );
  }
  const variable = token !== undefined ? { token } : tokenFile !== undefined ? { tokenFile } : {};
  const given = { ...options, endpoints, ...(hasOwnToken ? {} : variable) };
  const [ca, cert, key] = [read('KVORUM_CA'), read('KVORUM_CERT'), read('KVORUM_CERT_KEY')];
  const servername = read('KVORUM_SERVERNAME');
  if (options.tls !== undefined || (ca ?? cert ?? key ?? servername) === undefined) return given;
  const passphrase = read('KVORUM_KEY_PASSPHRASE');
  // `tls` is a function so that the files are read again after the certificates have been renewed.
  return { ...given, tls: () => ({ ca, cert, key, passphrase, servername }) };
}
