// Rejects requests that a malicious web page could send through a user's browser. A page can make a browser
// send requests to any address, with the user's client certificate, and through DNS rebinding it can also
// read the responses (etcd-io/etcd#9353).

import { isIP } from 'node:net';
import type { ApiRequest } from '../../base/http.js';
import { formatKey } from '../../client/internal.js';
import type { HttpConfig } from '../../server/config/http.js';
import { headerDescriptions, readHeader } from './headers.js';
import { HttpError } from './problem.js';

type Request = Pick<ApiRequest, 'headers' | 'isSecure'>;

const hostPattern = /^(?:\[([0-9a-f:.]+)\]|([a-z0-9._-]+))(?::\d{1,5})?$/;

/** The name or IP address in `host[:port]`; `undefined` if it is malformed. */
function parseHostName(host: string): string | undefined {
  const [, address, name] = hostPattern.exec(host.toLowerCase()) ?? [];
  return address ?? name;
}

const exposedHeaders =
  'ETag, Retry-After, Idempotent-Replayed, Kvorum-Revision, Kvorum-Create-Revision, Kvorum-Version, Kvorum-Lease';

/** The further headers of the response to a CORS preflight request. */
export const preflightHeaders: Readonly<Record<string, string>> = {
  'access-control-allow-methods': 'GET, PUT, POST, DELETE',
  'access-control-allow-headers': ['Authorization', 'Content-Type', ...Object.keys(headerDescriptions)].join(', '),
  'access-control-max-age': '600',
};

/** The checks throw an `HttpError`. */
export class BrowserPolicy {
  private readonly hosts: ReadonlySet<string>;
  private readonly origins: ReadonlySet<string>;
  private readonly memberAddresses: () => readonly string[];
  /** The last `Host` that was accepted regardless of the members. Most requests repeat it. */
  private lastAcceptedHost = 'localhost';

  constructor({ hosts = [], origins = [] }: HttpConfig, memberAddresses: () => readonly string[]) {
    this.hosts = new Set(['localhost', ...hosts].map((host) => host.toLowerCase()));
    this.origins = new Set(origins.map((origin) => origin.toLowerCase()));
    this.memberAddresses = memberAddresses;
  }

  /** Prevents DNS rebinding. With TLS the browser does that, by verifying the node's certificate. */
  checkHost({ headers, isSecure }: Request): void {
    const host = readHeader(headers, 'host') ?? '';
    if (isSecure || host === this.lastAcceptedHost) return;
    const name = parseHostName(host);
    if (name !== undefined) {
      if (isIP(name) !== 0 || this.hosts.has(name) || this.hosts.has(host.toLowerCase())) {
        this.lastAcceptedHost = host;
        return;
      }
      if (this.memberAddresses().some((address) => parseHostName(address) === name)) return;
    }
    const message = `the Host "${formatKey(host)}" is not a name of this cluster; use an IP address, or add it to http.hosts in the cluster file`;
    throw new HttpError(421, 'DENIED', message);
  }

  /**
   * Rejects a request that another site's page has made. Returns the CORS headers for the response if the
   * page's origin is listed. `isPage` is for pages, which a user may open by a link on any site.
   */
  checkOrigin({ headers, isSecure }: Request, isPage = false): Record<string, string> | undefined {
    const origin = readHeader(headers, 'origin');
    if (origin === undefined) {
      const site = headers['sec-fetch-site'];
      if (isPage || (site !== 'cross-site' && site !== 'same-site')) return undefined;
      throw new HttpError(403, 'DENIED', `requests from other sites are refused (Sec-Fetch-Site is ${site})`);
    }
    const own = `${isSecure ? 'https' : 'http'}://${readHeader(headers, 'host') ?? ''}`;
    if (origin.toLowerCase() === own.toLowerCase()) return undefined;
    if (!this.origins.has(origin.toLowerCase())) {
      const message = `requests from the origin "${formatKey(origin)}" are refused; to allow them, add it to http.origins in the cluster file`;
      throw new HttpError(403, 'DENIED', message);
    }
    return {
      'access-control-allow-origin': origin,
      'access-control-allow-credentials': 'true',
      'access-control-expose-headers': exposedHeaders,
      vary: 'Origin',
    };
  }
}
