// A plain gRPC client for the etcd API. Unlike etcd's client libraries it retries nothing by itself, except what gRPC
// knows to be unprocessed.

import { Client, credentials, Metadata, type ClientDuplexStream, type ServiceError } from '@grpc/grpc-js';
import { decodeMessage, encodeMessage } from '../../src/gateway/etcd/proto/binary.js';
import { grpcPath, methods, type MethodName } from '../../src/gateway/etcd/proto/methods.js';
import type { Given, Received } from '../gateway/etcd/harness.js';
import { onCleanup } from './processes.js';

export interface GrpcStream<Name extends MethodName> {
  readonly stream: ClientDuplexStream<Given<Name>, Received<Name>>;
  /** Resolves with `OK`, or with the status as `code message`. */
  readonly status: Promise<string>;
}

export const describeStatus = ({ code, details }: Pick<ServiceError, 'code' | 'details'>): string =>
  code === 0 ? 'OK' : `${code} ${details}`;

/** Balances its calls over the addresses, as etcd's Go client does. */
export class GrpcClient {
  private readonly client: Client;

  constructor(...addresses: string[]) {
    this.client = new Client(`ipv4:${addresses.join(',')}`, credentials.createInsecure(), {
      'grpc.service_config': JSON.stringify({ loadBalancingConfig: [{ round_robin: {} }] }),
      'grpc.use_local_subchannel_pool': 1,
      'grpc.enable_http_proxy': 0,
      'grpc.max_receive_message_length': -1,
      'grpc.initial_reconnect_backoff_ms': 50,
      'grpc.max_reconnect_backoff_ms': 50,
    });
    onCleanup(() => this.client.close());
  }

  call<Name extends MethodName>(name: Name, request: Given<Name>): Promise<Received<Name>> {
    const metadata = new Metadata({ waitForReady: true });
    return new Promise((resolve, reject) =>
      this.client.makeUnaryRequest(...describeMethod(name), request, metadata, (error, response) =>
        response === undefined ? reject(error) : resolve(response),
      ),
    );
  }

  /** Sends the request, and leaves a bidirectional call open. The responses wait until the caller reads `stream`. */
  open<Name extends MethodName>(name: Name, request: Given<Name>): GrpcStream<Name> {
    const stream = this.client.makeBidiStreamRequest(...describeMethod(name));
    stream.on('error', () => undefined).write(request);
    if (methods[name].kind !== 'bidi') stream.end();
    return { stream, status: new Promise((resolve) => stream.on('status', (end) => resolve(describeStatus(end)))) };
  }
}

function describeMethod<Name extends MethodName>(name: Name) {
  const { request, response } = methods[name];
  return [
    grpcPath(name),
    (message: Given<Name>) => Buffer.from(encodeMessage(request, message)),
    (bytes: Buffer) => decodeMessage(response, bytes, Infinity) as Received<Name>,
  ] as const;
}
