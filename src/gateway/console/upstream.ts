// Forwards a request of the console to a node's HTTP API, with the credentials of the local server. It tries
// another node only while it has sent nothing, so a write is never sent twice.

import { once } from 'node:events';
import { request as sendRequest, type IncomingMessage } from 'node:http';
import { connect, type Socket } from 'node:net';
import { KvorumError } from '../../base/errors.js';
import { lookupHost } from '../../base/host-lookup.js';
import type { ApiRequest } from '../../base/http.js';
import { describeSocketError } from '../../base/socket-errors.js';
import {
  CredentialSource,
  readCredentials,
  TlsDial,
  type PemInput,
  type TlsCredentials,
} from '../../client/internal.js';
import { splitAddress } from '../../server/config/address.js';
import { headerDescriptions, readHeader } from '../http/headers.js';
import type { Reply } from '../http/reply.js';

export interface UpstreamOptions {
  /** The host:port of the nodes to use at the moment. */
  readonly addresses: () => readonly string[];
  /** `ca`, `cert` and `key` are each a path or PEM text. Without this, connections are not encrypted. */
  readonly tls?:
    { readonly [Name in 'ca' | 'cert' | 'key' | 'passphrase' | 'servername']?: string | undefined } | undefined;
  /** For requests without a token of their own. A function is called for each request. */
  readonly token?: string | (() => string | undefined) | undefined;
}

const bodyBytesMax = 4 * 1_048_576;
const dialTimeoutMs = 2_000;
/** Longer than the longest wait of a request, and than the interval of a watch's progress events. */
const idleTimeoutMs = 65_000;
const forwardedHeaders = ['Authorization', 'Content-Type', 'Accept', ...Object.keys(headerDescriptions)].map((name) =>
  name.toLowerCase(),
);
const hopByHopHeaders = new Set(['connection', 'keep-alive', 'content-length', 'transfer-encoding', 'date']);

export class Upstream {
  private readonly options: UpstreamOptions;
  private readonly credentials: CredentialSource | undefined;
  /** The nodes that have failed a request, most recent last. They are tried after the others. */
  private failedAddresses: string[] = [];

  private constructor(options: UpstreamOptions, credentials: CredentialSource | undefined) {
    this.options = options;
    this.credentials = credentials;
  }

  /** Rejects with `CONFIG` if the TLS files are not usable. */
  static async open(options: UpstreamOptions): Promise<Upstream> {
    const { tls } = options;
    if (tls === undefined) return new Upstream(options, undefined);
    const [ca, cert, key] = (['ca', 'cert', 'key'] as const).map((name) => toPemOption(`--${name}`, tls[name]));
    const load = (): Promise<TlsCredentials> =>
      readCredentials({ ca, cert, key, passphrase: tls.passphrase, servername: tls.servername });
    return new Upstream(options, new CredentialSource(await load(), load));
  }

  /** The origin of the node that the next request goes to. */
  get origin(): string {
    return `${this.credentials === undefined ? 'http' : 'https'}://${this.addressesToTry()[0] ?? ''}`;
  }

  /** Rejects with a `KvorumError` whose outcome is `unknown` if a write may have reached a node. */
  async forward(request: ApiRequest): Promise<Reply> {
    const body = await request.readBodyBytes(bodyBytesMax);
    const token = typeof this.options.token === 'function' ? this.options.token() : this.options.token;
    const reasons: string[] = [];
    for (const address of this.addressesToTry()) {
      const socket = await this.dial(address).catch((error: Error) => {
        this.markAddressFailed(address);
        reasons.push(`${address}: ${describeSocketError(error)}`);
      });
      if (socket === undefined) continue;
      try {
        const reply = await this.sendRequest(socket, address, request, body, token);
        if (reply.status === 503 || reply.status === 504) this.markAddressFailed(address);
        return reply;
      } catch (error) {
        socket.destroy();
        if (!request.signal.aborted) this.markAddressFailed(address);
        const outcome = request.method === 'GET' || request.method === 'HEAD' ? 'none' : 'unknown';
        const message = `the connection to ${address} was lost: ${(error as Error).message}`;
        throw new KvorumError('UNAVAILABLE', message, { outcome });
      }
    }
    throw new KvorumError('UNAVAILABLE', `no node is reachable (${reasons.join('; ') || 'none is running'})`);
  }

  private addressesToTry(): string[] {
    return [...this.options.addresses()].sort(
      (a, b) => this.failedAddresses.indexOf(a) - this.failedAddresses.indexOf(b),
    );
  }

  private markAddressFailed(address: string): void {
    this.failedAddresses = [...this.failedAddresses.filter((other) => other !== address), address];
  }

  private dial(address: string): Promise<Socket> {
    return new Promise((resolve, reject) => {
      const target = splitAddress(address);
      const secure = this.credentials && new TlsDial(this.credentials, true);
      const plain = secure === undefined ? connect({ ...target, lookup: lookupHost }) : undefined;
      const settle = (error: Error | null, socket?: Socket): void => {
        clearTimeout(timer);
        if (socket !== undefined) return resolve(socket);
        secure?.end(false);
        plain?.destroy();
        reject(error);
      };
      const timer = setTimeout(() => settle(new Error(`no connection after ${dialTimeoutMs} ms`)), dialTimeoutMs);
      secure?.open(target, settle);
      plain?.on('error', settle).once('connect', () => settle(null, plain));
    });
  }

  private async sendRequest(
    socket: Socket,
    address: string,
    request: ApiRequest,
    body: Uint8Array,
    token: string | undefined,
  ): Promise<Reply> {
    const headers: Record<string, string> = { host: address };
    if (token !== undefined) headers['authorization'] = `Bearer ${token}`;
    if (body.length > 0) headers['content-length'] = String(body.length);
    for (const name of forwardedHeaders) {
      const value = readHeader(request.headers, name);
      if (value !== undefined) headers[name] = value;
    }
    const path = request.query === '' ? request.path : `${request.path}?${request.query}`;
    const { method, signal } = request;
    const sent = sendRequest({ method, path, headers, signal, createConnection: () => socket });
    sent.setTimeout(idleTimeoutMs, () => sent.destroy(new Error(`no response for ${idleTimeoutMs} ms`)));
    sent.on('error', () => undefined).end(body);
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    const passed = Object.entries(response.headers).filter(([name]) => !hopByHopHeaders.has(name));
    const reply = {
      status: response.statusCode ?? 502,
      headers: Object.fromEntries(passed.map(([name, value]) => [name, String(value)])),
    };
    if (reply.headers['content-type']?.startsWith('text/event-stream') === true)
      return { ...reply, stream: readUntilError(response) };
    return { ...reply, body: Buffer.concat((await response.toArray()) as Buffer[]) };
  }
}

function toPemOption(optionName: string, text: string | undefined): PemInput | undefined {
  return text === undefined ? undefined : { optionName, text, isPath: !text.includes('-----BEGIN') };
}

async function* readUntilError(response: IncomingMessage): AsyncGenerator<Uint8Array> {
  try {
    yield* response as AsyncIterable<Uint8Array>;
  } catch {
    // The stream just ends, and its reader reconnects.
  }
}
