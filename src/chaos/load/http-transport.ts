// Sends an HTTP caller's requests to the nodes, through the run's proxies and over kept-alive connections.

import { Agent, request as plainRequest, type ClientRequest, type RequestOptions } from 'node:http';
import { Agent as SecureAgent, request as secureRequest } from 'node:https';
import { KvorumError } from '../../base/errors.js';
import { checkTls } from '../../client/arguments.js';
import type { TlsOptions } from '../../client/index.js';
import { readCredentials } from '../../client/links/tls-credentials.js';
import type { HttpRequest, HttpResult } from './http-caller.js';

/** How long after the node's own timeout a response is still awaited. */
const responseGraceMs = 1_000;

export class HttpTransport {
  private readonly endpoints: readonly string[];
  private readonly tls: TlsOptions | undefined;
  private readonly signal: AbortSignal;
  private readonly authorization: { readonly authorization?: string };
  private agent: Agent | undefined;

  /** `signal` aborts the request in flight. */
  constructor(endpoints: readonly string[], tls: TlsOptions | undefined, signal: AbortSignal, token?: string) {
    this.authorization = token === undefined ? {} : { authorization: `Bearer ${token}` };
    this.endpoints = endpoints;
    this.tls = tls;
    this.signal = signal;
  }

  async send(node: number, request: HttpRequest): Promise<HttpResult> {
    const result = await this.sendOnce(node, request);
    if (this.tls === undefined || typeof result === 'string' || result.status !== 403) return result;
    // After a CA rotation, a node completes the handshake and then refuses the old certificate.
    this.close();
    return this.sendOnce(node, request);
  }

  private async sendOnce(node: number, { method, query, headers, body, timeoutMs }: HttpRequest): Promise<HttpResult> {
    const agent = (this.agent ??= await this.createAgent());
    if (agent === undefined || this.signal.aborted) return 'unsent';
    const options: RequestOptions = {
      method,
      headers: { ...headers, ...this.authorization },
      agent,
      signal: this.signal,
    };
    const target = `${this.endpoints[node]}/v1/kv?${query}`;
    const request =
      this.tls === undefined ? plainRequest(`http://${target}`, options) : secureRequest(`https://${target}`, options);
    const timer = setTimeout(() => request.destroy(new Error('no response')), timeoutMs + responseGraceMs);
    const result = await awaitResponse(request.end(body), this.tls === undefined ? 'connect' : 'secureConnect');
    clearTimeout(timer);
    // The certificate files may have been replaced, so the next request reads them again.
    if (typeof result === 'string') this.close();
    return result;
  }

  close(): void {
    this.agent?.destroy();
    this.agent = undefined;
  }

  /** `undefined` while the certificate files are unusable, as in the middle of a rotation. */
  private async createAgent(): Promise<Agent | undefined> {
    if (this.tls === undefined) return new Agent({ keepAlive: true });
    try {
      const { context } = await readCredentials(checkTls(this.tls));
      // The certificate chain is verified, but the host name is not, because the connection goes to a proxy's
      // address.
      const checkServerIdentity = (): undefined => undefined;
      return new SecureAgent({ keepAlive: true, secureContext: context, checkServerIdentity });
    } catch (error) {
      if (KvorumError.is(error, 'CONFIG')) return undefined;
      throw error;
    }
  }
}

/**
 * Resolves with the response or the kind of failure. No byte of the request can have been sent before the
 * socket event `opened`.
 */
function awaitResponse(request: ClientRequest, opened: 'connect' | 'secureConnect'): Promise<HttpResult> {
  return new Promise((resolve) => {
    let failure: 'unsent' | 'lost' = 'unsent';
    request.on('socket', (socket) => {
      if (request.reusedSocket) failure = 'lost';
      else socket.once(opened, () => (failure = 'lost'));
    });
    request.on('error', () => resolve(failure));
    request.on('response', (response) => {
      let body = '';
      response.setEncoding('utf8').on('data', (text: string) => (body += text));
      response.on('error', () => resolve('lost'));
      response.on('end', () => resolve({ status: response.statusCode ?? 0, headers: response.headers, body }));
    });
  });
}
