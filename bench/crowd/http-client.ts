// The HTTP client of the benchmark crowd.ts.

import http from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import type { SecureContext } from 'node:tls';
import { checkTls } from '../../src/client/arguments.js';
import type { TlsOptions } from '../../src/client/index.js';
import { readCredentials } from '../../src/client/links/tls-credentials.js';

export interface Target {
  readonly address: string;
  readonly tls: TlsOptions | undefined;
}

interface Endpoint {
  readonly url: string;
  readonly secureContext: SecureContext | undefined;
}

/** Resolves with the body of the response, and rejects unless its status is 200. */
export type Poster = (path: string, body: string) => Promise<string>;

export async function toEndpoint({ address, tls }: Target): Promise<Endpoint> {
  if (tls === undefined) return { url: `http://${address}`, secureContext: undefined };
  return { url: `https://${address}`, secureContext: (await readCredentials(checkTls(tls))).context };
}

export function createPoster({ url, secureContext }: Endpoint, keepAlive: boolean): Poster {
  const { Agent, request } = secureContext === undefined ? http : https;
  const options = { keepAlive, maxFreeSockets: Infinity, secureContext };
  const agent = new Agent(options);
  return async (path, body) => {
    const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
      request(url + path, { method: 'POST', agent }, resolve)
        .on('error', reject)
        .end(body);
    });
    const result = await text(response);
    if (response.statusCode !== 200) throw new Error(`${path} failed with status ${response.statusCode}: ${result}`);
    return result;
  };
}
