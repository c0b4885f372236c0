// TLS credentials for the clients of a chaos run. The certificates may be replaced while the clients are
// running.

import type { TlsOptions } from '../client/index.js';

/** Returns a callback, which makes the client reread the files for later connections. */
export function reloadingTls(tls: TlsOptions | undefined): (() => TlsOptions) | undefined {
  return tls === undefined ? undefined : () => tls;
}
