// Sends the GET requests of `kvorum doctor` to one node over a reused connection, with the same certificate
// checks and token as the client.

import { Agent, get, type IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { lookupHost } from '../../base/host-lookup.js';
import { describeSocketError } from '../../base/socket-errors.js';
import { TlsDial } from '../../client/links/tls.js';
import type { CredentialSource } from '../../client/links/tls-credentials.js';

export interface HttpOptions {
  /** `undefined` without TLS. */
  readonly credentials: CredentialSource | undefined;
  readonly token: string | undefined;
  /** The limit for each request, including its connection. */
  readonly timeoutMs: number;
}

export interface NodeResponse {
  readonly body: string;
  /** The `Date` header; NaN if there is none. */
  readonly dateHeaderMs: number;
}

/** A response with another status than 200. */
export class HttpStatusError extends Error {
  readonly response: Pick<IncomingMessage, 'statusCode' | 'headers'>;

  constructor(response: IncomingMessage, body: string) {
    super(`HTTP ${response.statusCode}: ${body.trim().slice(0, reasonLengthMax)}`);
    this.response = response;
  }
}

const bodyBytesMax = 1_048_576;
const reasonLengthMax = 200;

export class NodeHttpClient {
  private readonly url: string;
  private readonly options: HttpOptions;
  private readonly agent = new Agent({ keepAlive: true, maxSockets: 1 });
  private tlsDial: TlsDial | undefined;

  /** `address` is host:port. */
  constructor(address: string, options: HttpOptions) {
    this.url = `http://${address}`;
    this.options = options;
    const { credentials } = options;
    if (credentials === undefined) return;
    this.agent.createConnection = ({ host, port }, callback) => {
      this.tlsDial = new TlsDial(credentials, true);
      this.tlsDial.open({ host: host ?? '', port: port ?? 80 }, (error, socket) => callback?.(error, socket as Duplex));
      return undefined;
    };
  }

  /** Rejects unless the status is 200. */
  async get(path: string): Promise<NodeResponse> {
    const { token, timeoutMs } = this.options;
    let timer: NodeJS.Timeout | undefined;
    // A request's own timeout and signal take effect only once it has a socket, which a stalled handshake never gives it.
    const timeout = new Promise<never>((_resolve, reject) => {
      timer = setTimeout(() => reject(new Error(`no response within ${timeoutMs} ms`)), timeoutMs);
    });
    const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
    const response = new Promise<IncomingMessage>((resolve, reject) => {
      get(`${this.url}${path}`, { agent: this.agent, headers, lookup: lookupHost }, resolve).on('error', (cause) =>
        reject(new Error(describeSocketError(cause), { cause })),
      );
    });
    try {
      return await Promise.race([response.then(readResponse), timeout]);
    } finally {
      clearTimeout(timer);
    }
  }

  close(): void {
    this.tlsDial?.end(false);
    this.agent.destroy();
  }
}

async function readResponse(response: IncomingMessage): Promise<NodeResponse> {
  let body = '';
  for await (const part of response.setEncoding('latin1') as AsyncIterable<string>) {
    body += part;
    if (body.length > bodyBytesMax) throw new Error(`the response exceeds ${bodyBytesMax} bytes`);
  }
  if (response.statusCode !== 200) throw new HttpStatusError(response, body);
  return { body, dateHeaderMs: Date.parse(response.headers.date ?? '') };
}
