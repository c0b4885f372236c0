// A minimal gRPC client for the etcd cluster that an import reads from. It makes one unary call at a time, and
// moves on to the next endpoint when one fails. Once it has reached etcd, it also waits for etcd to come back.

import { readFileSync } from 'node:fs';
import {
  connect,
  type ClientHttp2Session,
  type IncomingHttpHeaders,
  type SecureClientSessionOptions,
} from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { describeSocketError } from '../../base/socket-errors.js';
import { KvorumError } from '../../client/index.js';
import { EtcdError, grpcCodes, type GrpcCode } from '../../gateway/etcd/errors.js';
import { encodeFrame, FrameReader } from '../../gateway/etcd/grpc/framing.js';
import { decodeMessage } from '../../gateway/etcd/proto/binary.js';
import { readExactLeaseIds } from '../../gateway/etcd/proto/exact-leases.js';
import { grpcPath, type MethodName } from '../../gateway/etcd/proto/methods.js';
import type { Message, MessageInit } from '../../gateway/etcd/proto/schema.js';
import { UsageError } from '../terminal/exit-codes.js';

export interface EtcdSourceOptions {
  /** Separated by commas: host:port, or a URL with http or https. */
  readonly endpoints: string;
  /** Paths of PEM files. With any of them, an endpoint without a scheme uses TLS. */
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** An attempt fails if it receives no data for this long. A call is retried for as long after its first failure. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

export type KeyValue = Omit<Message<'KeyValue'>, 'lease'> & { readonly lease: bigint };
export type RangePage = Omit<Message<'RangeResponse'>, 'kvs'> & { readonly kvs: readonly KeyValue[] };

interface Call<T> {
  readonly method: MethodName;
  readonly frame: Buffer;
  decode(response: Uint8Array): T;
}

const responseBytesMax = 1_073_741_824;
const retryMs = 250;
/** The statuses that a retry would get again. A member that is stopping or overloaded sends various others. */
const nonRetryableCodes: readonly GrpcCode[] = [
  grpcCodes.INVALID_ARGUMENT,
  grpcCodes.PERMISSION_DENIED,
  grpcCodes.FAILED_PRECONDITION,
  grpcCodes.OUT_OF_RANGE,
  grpcCodes.UNAUTHENTICATED,
];

export class EtcdSource {
  private readonly options: EtcdSourceOptions;
  /** The first one is in use. */
  private readonly origins: string[];
  private readonly tls: SecureClientSessionOptions;
  private session: ClientHttp2Session | undefined;
  private token: string | undefined;
  /** Until etcd has responded once, a failure more likely means wrong options, and is reported at once. */
  private hasResponded = false;

  /** Throws `UsageError` for invalid options. It connects on the first call. */
  constructor(options: EtcdSourceOptions) {
    const { endpoints, ca, cert, key } = options;
    if ((cert === undefined) !== (key === undefined))
      throw new UsageError('--etcd-cert and --etcd-key must be given together');
    this.options = options;
    this.tls = { ...readPemOption('ca', ca), ...readPemOption('cert', cert), ...readPemOption('key', key) };
    this.origins = endpoints
      .split(',')
      .map((endpoint) => endpointToOrigin(endpoint.trim(), (ca ?? cert) !== undefined));
  }

  /** Rejects with a `KvorumError` that names each endpoint's failure, or the error that etcd returned. */
  range(request: MessageInit<'RangeRequest'>): Promise<RangePage> {
    const decode = (response: Uint8Array): RangePage => {
      const page = decodeMessage('RangeResponse', response, Infinity);
      const leaseIds = readExactLeaseIds(response);
      return { ...page, kvs: page.kvs.map((kv, at) => ({ ...kv, lease: leaseIds[at] ?? 0n })) };
    };
    return this.callWithRetries({ method: 'KV.Range', frame: encodeFrame('RangeRequest', request), decode });
  }

  /** `TTL` is -1 if the lease has ended. Rejects as `range` does. */
  leaseTimeToLive(id: bigint): Promise<Message<'LeaseTimeToLiveResponse'>> {
    return this.callWithRetries({
      method: 'Lease.LeaseTimeToLive',
      frame: encodeFrame('LeaseTimeToLiveRequest', { ID: id }),
      decode: (response) => decodeMessage('LeaseTimeToLiveResponse', response),
    });
  }

  close(): void {
    this.session?.destroy();
    this.session = undefined;
    this.token = undefined;
  }

  private async callWithRetries<T>(call: Call<T>): Promise<T> {
    const { timeoutMs, signal } = this.options;
    let deadlineMs: number | undefined;
    for (;;) {
      const failures: string[] = [];
      const response = await this.tryEachEndpoint(call, failures);
      if (response !== undefined) {
        this.hasResponded = true;
        return response;
      }
      deadlineMs ??= performance.now() + timeoutMs;
      if (!this.hasResponded || performance.now() >= deadlineMs) {
        const advice = this.hasResponded
          ? 'run the same command to resume, with a longer --timeout if etcd is slow to return'
          : 'check --from-etcd and the TLS options';
        throw new KvorumError('UNAVAILABLE', `cannot read from etcd (${failures.join('; ')}); ${advice}`);
      }
      await sleep(retryMs);
      signal.throwIfAborted();
    }
  }

  /** Adds the reason of each endpoint that fails to `failures`. */
  private async tryEachEndpoint<T>(call: Call<T>, failures: string[]): Promise<T | undefined> {
    while (failures.length < this.origins.length) {
      try {
        return call.decode(await this.sendWithToken(call));
      } catch (error) {
        this.options.signal.throwIfAborted();
        if (error instanceof EtcdError && nonRetryableCodes.includes(error.code)) throw toKvorumError(error);
        const { message, cause } = error as Error;
        failures.push(`${this.origins[0]}: ${cause instanceof Error ? describeSocketError(cause) : message}`);
        this.close();
        this.origins.push(...this.origins.splice(0, 1));
      }
    }
    return undefined;
  }

  private async sendWithToken({ method, frame }: Call<unknown>): Promise<Uint8Array> {
    this.token ??= await this.login();
    try {
      return await this.call(method, frame);
    } catch (error) {
      if (!(error instanceof EtcdError) || error.code !== grpcCodes.UNAUTHENTICATED) throw error;
      // The token has expired during a long import.
      this.token = undefined;
      this.token = await this.login();
      return await this.call(method, frame);
    }
  }

  /** Returns an empty token if there is no user, or if etcd has authentication turned off. */
  private async login(): Promise<string> {
    const { user: name, password } = this.options;
    if (name === undefined) return '';
    try {
      const response = await this.call('Auth.Authenticate', encodeFrame('AuthenticateRequest', { name, password }));
      return decodeMessage('AuthenticateResponse', response).token;
    } catch (error) {
      if (error instanceof EtcdError && error.code === grpcCodes.FAILED_PRECONDITION) return '';
      throw error;
    }
  }

  private call(method: MethodName, frame: Buffer): Promise<Uint8Array> {
    const { timeoutMs, signal } = this.options;
    // A session's errors also fail its streams, which report them.
    this.session ??= connect(this.origins[0] ?? '', this.tls).on('error', () => undefined);
    const metadata = this.token === undefined || this.token === '' ? {} : { token: this.token };
    const headers = {
      ':method': 'POST',
      ':path': grpcPath(method),
      'content-type': 'application/grpc',
      te: 'trailers',
    };
    const stream = this.session.request({ ...headers, ...metadata }, { signal });
    return new Promise((resolve, reject) => {
      const reader = new FrameReader(responseBytesMax);
      const silence = setTimeout(() => reject(new Error(`no response within ${timeoutMs} ms`)), timeoutMs);
      let message: Uint8Array | undefined;
      let status: IncomingHttpHeaders = {};
      stream.on('response', (received) => (status = received));
      stream.on('trailers', (received: IncomingHttpHeaders) => (status = received));
      stream.on('data', (chunk: Buffer) => {
        silence.refresh();
        try {
          message ??= reader.read(chunk)[0];
        } catch {
          stream.destroy(new Error('the response is not gRPC'));
        }
      });
      stream.on('error', reject);
      stream.on('close', () => {
        clearTimeout(silence);
        if (status['grpc-status'] === '0' && message !== undefined) resolve(message);
        else reject(errorFromTrailers(status));
      });
      stream.end(frame);
    });
  }
}

function errorFromTrailers(status: IncomingHttpHeaders): Error {
  const code = Object.values(grpcCodes).find((one) => String(one) === status['grpc-status']);
  if (code === undefined || code === grpcCodes.OK) return new Error('the call ended without a gRPC response');
  return new EtcdError(code, String(status['grpc-message']));
}

function toKvorumError({ code, message }: EtcdError): KvorumError {
  if (code === grpcCodes.OUT_OF_RANGE) {
    return new KvorumError(
      'COMPACTED',
      `etcd no longer has the revision being imported (${message}); stop its writers and import again`,
    );
  }
  return new KvorumError(
    'DENIED',
    `etcd refused the import (${message}); it needs a user (--etcd-user) or a certificate that may read all keys, or all keys of --prefix`,
  );
}

function endpointToOrigin(endpoint: string, isSecure: boolean): string {
  const text = endpoint.includes('://') ? endpoint : `${isSecure ? 'https' : 'http'}://${endpoint}`;
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const isValid =
    url !== undefined && /^https?:$/.test(url.protocol) && url.href === `${url.origin}/` && /:\d+\/?$/.test(text);
  // The text is not shown, because a URL may hold a password.
  if (!isValid)
    throw new UsageError('each endpoint of --from-etcd must be host:port, http://host:port or https://host:port');
  if (isSecure && url.protocol === 'http:')
    throw new UsageError(`${url.origin} does not use TLS; use https, or leave out --etcd-ca and --etcd-cert`);
  return url.origin;
}

function readPemOption(name: 'ca' | 'cert' | 'key', path: string | undefined): SecureClientSessionOptions {
  try {
    return path === undefined ? {} : { [name]: readFileSync(path) };
  } catch (error) {
    throw new UsageError(`cannot read --etcd-${name}: ${(error as Error).message}`);
  }
}
