// Calls the HTTP API of a test cluster's nodes without sockets, in virtual time.

import { KvorumError } from '../../../src/base/errors.js';
import type { ApiRequest, ApiResponse } from '../../../src/base/http.js';
import type { Backend } from '../../../src/gateway/backend.js';
import { createHttpApi, type HttpApi } from '../../../src/gateway/http/api.js';
import type { HttpConfig } from '../../../src/server/config/http.js';
import { testCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.js';
import { backendOf, followerOf } from '../backends.js';
import { contentToText, parseEvents, type Json, type ServerEvent } from './formats.js';

export interface Options extends Partial<Pick<ApiRequest, 'identity' | 'isSecure' | 'signal' | 'admit' | 'remote'>> {
  /** Default: a follower. */
  readonly node?: string | undefined;
  readonly headers?: Readonly<Record<string, string | undefined>>;
  readonly body?: string | Uint8Array;
}

export interface Response extends ApiResponse {
  readonly text: string;
  readonly json: Json;
}

export interface Stream {
  readonly events: ServerEvent[];
  hasEnded: boolean;
  close(): void;
}

export function isolate(cluster: TestCluster, node: string): void {
  cluster.partition(
    [node],
    cluster.nodes.filter((other) => other !== node),
  );
}

export class HttpCaller {
  /** The errors that the API reported as bugs. */
  readonly failures: unknown[] = [];
  /** Added to the wall clock of every node's API. */
  clockOffsetMs = 0;
  /** For the APIs that have not been called yet. */
  bufferedBytesMax: number | undefined;
  readonly cluster: TestCluster;
  private readonly config: HttpConfig;
  private readonly apis = new Map<Backend, HttpApi>();

  constructor(cluster: TestCluster, config: HttpConfig = {}) {
    this.cluster = cluster;
    this.config = config;
  }

  static async start(config: HttpConfig = {}): Promise<HttpCaller> {
    return new HttpCaller(await testCluster({ seed: 1 }), config);
  }

  async close(): Promise<void> {
    await this.cluster.close();
    if (this.failures.length > 0) throw new Error(`the API failed: ${JSON.stringify(this.failures)}`);
  }

  get(target: string, options?: Options): Promise<Response> {
    return this.send('GET', target, options);
  }

  put(target: string, body: string | Uint8Array, options?: Options): Promise<Response> {
    return this.send('PUT', target, { ...options, body });
  }

  /** Text is sent as it is, and anything else as JSON. */
  post(target: string, json: unknown, options?: Options): Promise<Response> {
    const headers = { 'content-type': 'application/json', ...options?.headers };
    const body = typeof json === 'string' ? json : JSON.stringify(json);
    return this.send('POST', target, { ...options, headers, body });
  }

  async send(method: string, target: string, options?: Options): Promise<Response> {
    return this.settle(this.begin(method, target, options));
  }

  /** Advances time until the response is there. */
  async settle(pending: Promise<Response>): Promise<Response> {
    let response: Response | undefined;
    void pending.then((found) => (response = found));
    return this.until(() => response);
  }

  /** Advances time until `condition` holds. It is polled, so that streams are read in between. */
  until<T>(condition: () => T): Promise<NonNullable<T>> {
    const found = this.cluster.waitFor(() => Promise.resolve(condition()), { timeoutMs: 120_000 });
    return found as Promise<NonNullable<T>>;
  }

  /** Like `send`, but a request that waits does not advance time. */
  async begin(method: string, target: string, options: Options = {}): Promise<Response> {
    const [path = '', query = ''] = `/v1${target}`.split(/\?(.*)/s);
    const body = Buffer.from(options.body ?? '');
    const length = options.body === undefined ? undefined : String(body.length);
    const response = await this.apiOf(options.node ?? followerOf(this.cluster)).handle({
      method,
      path,
      query,
      remote: options.remote ?? { address: '127.0.0.1', isLocal: true },
      headers: { host: '127.0.0.1:7401', 'content-length': length, ...options.headers },
      isSecure: options.isSecure ?? false,
      identity: options.identity,
      signal: options.signal ?? new AbortController().signal,
      admit: options.admit ?? ((): void => undefined),
      readBodyBytes: (bytesMax) =>
        body.length > bytesMax ? Promise.reject(new KvorumError('TOO_LARGE', 'body')) : Promise.resolve(body),
    });
    const text = contentToText(response.body);
    const isJson = response.headers['content-type']?.endsWith('json') === true;
    return { ...response, text, json: (isJson ? JSON.parse(text) : undefined) as Json };
  }

  /** Opens a watch, and collects its events as time advances. */
  async watch(query: string, options?: Options): Promise<Stream> {
    const controller = new AbortController();
    const { stream: parts, text } = await this.get(`/watch?${query}`, {
      ...options,
      signal: controller.signal,
    });
    if (parts === undefined) throw new Error(`the watch did not start: ${text}`);
    const stream: Stream = { events: [], hasEnded: false, close: () => controller.abort() };
    const read = async (): Promise<void> => {
      for await (const part of parts) stream.events.push(...parseEvents(contentToText(part)));
      stream.hasEnded = true;
    };
    void read();
    return stream;
  }

  apiOf(node: string | undefined): HttpApi {
    const backend = backendOf(this.cluster, node);
    const { clock } = backend.env;
    const shifted = { nowMs: () => clock.nowMs(), wallMs: () => clock.wallMs() + this.clockOffsetMs };
    const api =
      this.apis.get(backend) ??
      createHttpApi({
        backend: Object.create(backend, { env: { value: { ...backend.env, clock: shifted } } }) as Backend,
        config: this.config,
        bufferedBytesMax: this.bufferedBytesMax,
        addresses: ['kv-1.internal:7401'],
        report: (event) => this.failures.push(event),
      });
    this.apis.set(backend, api);
    return api;
  }
}
