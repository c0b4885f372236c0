// Fetches small HTTP pages from other nodes, outside the peer links. With TLS it presents this node's certificate
// and accepts any node of the cluster's CA, because the caller may not know which node has the address.

import { get, type ClientRequest } from 'node:http';
import type { TcpNetConnectOpts } from 'node:net';
import { lookupHost } from '../base/host-lookup.js';
import type { TlsAuthenticator } from './tls-policy.js';

const responseLengthMax = 16_384;

export class PeerHttpClient {
  private readonly authenticator: TlsAuthenticator | undefined;
  private readonly timeoutMs: number;
  private readonly requests = new Set<ClientRequest>();

  constructor(authenticator: TlsAuthenticator | undefined, timeoutMs: number) {
    this.authenticator = authenticator;
    this.timeoutMs = timeoutMs;
  }

  /** Resolves with the body of a response with status 200, and with `undefined` after any failure. */
  fetch(address: string, path: string): Promise<string | undefined> {
    return new Promise<string | undefined>((resolve) => {
      const request = get(`http://${address}${path}`, this.connectionOptions(), (response) => {
        let body = '';
        response.setEncoding('utf8').on('data', (part: string) => {
          body += part;
          if (body.length > responseLengthMax) request.destroy();
        });
        response.once('end', () => resolve(response.statusCode === 200 ? body : undefined));
        response.on('error', () => resolve(undefined));
      });
      const timer = setTimeout(() => request.destroy(), this.timeoutMs);
      this.requests.add(request);
      request.on('error', () => resolve(undefined));
      request.once('close', () => {
        clearTimeout(timer);
        this.requests.delete(request);
        // After the `end` event of a complete response.
        setImmediate(resolve, undefined);
      });
    }).catch(() => undefined);
  }

  stop(): void {
    for (const request of this.requests) request.destroy();
  }

  private connectionOptions(): Parameters<typeof get>[1] {
    const { authenticator } = this;
    if (authenticator === undefined) return { agent: false, lookup: lookupHost };
    const connect = ({ host = '', port }: TcpNetConnectOpts) => authenticator.connect(undefined, host, port);
    return { createConnection: connect as never };
  }
}
