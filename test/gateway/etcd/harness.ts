// Calls the etcd services of a test cluster's nodes in virtual time. Every message passes through protobuf.

import { expect } from 'vitest';
import type { EtcdSettings } from '../../../src/gateway/etcd/context.js';
import type { EtcdDispatcher } from '../../../src/gateway/etcd/dispatcher.js';
import type { EtcdError } from '../../../src/gateway/etcd/errors.js';
import { decodeMessage, encodeMessage } from '../../../src/gateway/etcd/proto/binary.js';
import {
  methods,
  type MethodName,
  type MethodRequest,
  type MethodResponse,
} from '../../../src/gateway/etcd/proto/methods.js';
import type { Message, MessageInit, MessageName } from '../../../src/gateway/etcd/proto/schema.js';
import { encodeCached } from '../../../src/gateway/etcd/proto/shared.js';
import { RequestQueue } from '../../../src/gateway/etcd/request-queue.js';
import { EtcdCall, ChunkedResponse, type CallOptions, type ResponseStream } from '../../../src/gateway/etcd/service.js';
import { createEtcdServer } from '../../../src/gateway/etcd/services.js';
import type { Gateway } from '../../../src/gateway/gateway.js';
import { anonymousPrincipal } from '../../../src/server/api/caller.js';
import type { TestCluster } from '../../../src/testing/cluster/test-cluster.js';
import { backendOf } from '../backends.js';

export type Given<Name extends MethodName> = MessageInit<(typeof methods)[Name]['request']>;
export type Received<Name extends MethodName> = Message<(typeof methods)[Name]['response']>;

export const testSettings: EtcdSettings = {
  txnOpsMax: 128,
  progressMs: 5_000,
  electionTimeoutMs: 2_000,
  bufferedBytesMax: 256 * 1_048_576,
  isSecure: false,
};

export const bytes = (text: string): Uint8Array => Buffer.from(text);
export const text = (value: Uint8Array | undefined): string => Buffer.from(value ?? []).toString();

/** Key-values as `key=value`. */
export function pairs(kvs: readonly (Message<'KeyValue'> | undefined)[] = []): string[] {
  return kvs.map((kv) => `${kv?.key}=${text(kv?.value)}`);
}

/** The status of a call as `code message`, or `OK`. */
export function statusOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'OK',
    ({ code, message }: EtcdError) => `${code} ${message}`,
  );
}

function throughProtobuf<Name extends MessageName>(name: Name, message: MessageInit<Name>): Message<Name> {
  return decodeMessage(name, encodeMessage(name, message), Infinity);
}

/** The etcd API of one node's current process. */
export class EtcdNode {
  readonly backend: Gateway;
  readonly server: EtcdDispatcher;
  /** The number of responses that came in parts. */
  partedCount = 0;
  private readonly cluster: TestCluster;

  constructor(cluster: TestCluster, name: string | undefined, settings: Partial<EtcdSettings> = {}) {
    this.cluster = cluster;
    this.backend = backendOf(cluster, name);
    this.server = createEtcdServer(this.backend, { ...testSettings, ...settings }, (_name, error) =>
      expect.soft(error).toBeUndefined(),
    );
  }

  async call<Name extends MethodName>(
    name: Name,
    request: Given<Name>,
    options: Partial<CallOptions> = {},
  ): Promise<Received<Name>> {
    const call = new EtcdCall({ principal: anonymousPrincipal, acceptsChunks: true, ...options });
    const { request: requestName, response } = methods[name];
    const result = await this.server.serveUnary(
      name,
      throughProtobuf(requestName, request) as MethodRequest<Name>,
      call,
    );
    if (!(result instanceof ChunkedResponse)) {
      call.reservation?.release();
      return throughProtobuf(response, result) as Received<Name>;
    }
    this.partedCount++;
    const parts: Uint8Array[] = [];
    for await (const part of result.parts) parts.push(encodeMessage(response, part));
    call.reservation?.release();
    const whole = Buffer.concat(parts);
    expect(whole.length).toBe(result.byteLength);
    return decodeMessage(response, whole, Infinity) as Received<Name>;
  }

  /** Returns the revision of the write. */
  async put(key: string, value: string | Uint8Array = 'v', more: Given<'KV.Put'> = {}): Promise<number> {
    const { header } = await this.call('KV.Put', {
      key,
      value: typeof value === 'string' ? bytes(value) : value,
      ...more,
    });
    return header?.revision ?? 0;
  }

  open<Name extends MethodName>(name: Name, options: Partial<CallOptions> = {}): TestStream<Name> {
    return new TestStream(this.cluster, this.server, name, new EtcdCall({ principal: anonymousPrincipal, ...options }));
  }
}

/** The client's end of a streaming call. */
export class TestStream<Name extends MethodName> {
  readonly call: EtcdCall;
  /** The responses that `take` has not returned yet. */
  readonly responses: Received<Name>[] = [];
  /** The shared messages that were merged into responses. */
  readonly shared = new Set<object>();
  /** Set when the call has ended. */
  status: string | undefined;
  private readonly cluster: TestCluster;
  private readonly name: Name;
  private readonly requests = new RequestQueue<MethodRequest<Name>>();
  private readonly waiters: (() => void)[] = [];
  private readonly out: ResponseStream<MethodResponse<Name>> & { isWritable: boolean };

  constructor(cluster: TestCluster, server: EtcdDispatcher, name: Name, call: EtcdCall) {
    this.cluster = cluster;
    this.name = name;
    this.call = call;
    this.out = {
      isWritable: true,
      endsWhenIdle: false,
      send: (response, shared = []) => {
        if (call.isCancelled) return;
        for (const message of shared) this.shared.add(message);
        const bytes = Buffer.concat(encodeCached(methods[name].response, response, shared));
        this.responses.push(decodeMessage(methods[name].response, bytes, Infinity) as Received<Name>);
      },
      waitForDrain: () =>
        this.out.isWritable ? Promise.resolve() : new Promise((resolve) => this.waiters.push(resolve)),
    };
    void statusOf(server.serveStream(name, this.requests, call, this.out)).then((status) => {
      this.status = status;
      call.reservation?.release();
      this.cancel();
    });
  }

  send(...requests: Given<Name>[]): this {
    for (const request of requests)
      this.requests.push(throughProtobuf(methods[this.name].request, request) as MethodRequest<Name>);
    return this;
  }

  halfClose(): void {
    this.requests.end();
  }

  cancel(): void {
    this.call.cancel();
    this.requests.discard();
    this.setWritable(true);
  }

  /** With `false`, acts as a client that has stopped reading. */
  setWritable(isWritable: boolean): void {
    this.out.isWritable = isWritable;
    if (isWritable) for (const wake of this.waiters.splice(0)) wake();
  }

  async take(count: number): Promise<Received<Name>[]> {
    await untilVirtual(this.cluster, () => this.responses.length >= count || this.status !== undefined);
    expect(this.responses.length, this.status).toBeGreaterThanOrEqual(count);
    return this.responses.splice(0, count);
  }

  async ended(): Promise<string | undefined> {
    await untilVirtual(this.cluster, () => this.status !== undefined);
    return this.status;
  }
}

/** Advances virtual time in steps, between which promises can settle, until the condition holds. */
export async function untilVirtual(cluster: TestCluster, condition: () => boolean): Promise<void> {
  await cluster.waitFor(() => Promise.resolve(condition()), { timeoutMs: 30_000 });
}
