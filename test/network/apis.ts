// One connection to one node, through the HTTP API, etcd's gRPC API or its JSON gateway. Like the simplest real clients,
// these send no pings, ask for no progress notifications and have no timeouts.

import assert from 'node:assert/strict';
import type { IncomingMessage } from 'node:http';
import { connect, type ClientHttp2Session } from 'node:http2';
import { Agent, request } from 'node:https';
import { json, text } from 'node:stream/consumers';
import { decodeMessage, encodeMessage } from '../../src/gateway/etcd/proto/binary.js';
import { grpcPath, methods, type MethodName } from '../../src/gateway/etcd/proto/methods.js';
import type { TestLeaf } from '../certificates/helpers.js';
import type { Given, Received } from '../gateway/etcd/harness.js';

export interface ApiConnection {
  put(key: string, value: string): Promise<void>;
  grant(ttlMs: number): Promise<number>;
  /** Rejects unless the lease was renewed. */
  renew(leaseId: number): Promise<void>;
  /** Yields the revisions of the changes in each response, which may have none. `prefix` ends with a slash. */
  watch(prefix: string, afterRevision: number): AsyncIterable<number[]>;
  close(): void;
}

const prefixEnd = (prefix: string): string => `${prefix.slice(0, -1)}0`;

class Http1Connection {
  private readonly address: string;
  private readonly agent: Agent;

  constructor(address: string, user: TestLeaf) {
    this.address = address;
    // TCP keep-alive would hide the silence of a connection from a firewall.
    this.agent = new Agent({ ...user, keepAlive: true, keepAliveMsecs: 3_600_000 });
  }

  close(): void {
    this.agent.destroy();
  }

  protected async send(method: string, path: string, body?: string): Promise<IncomingMessage> {
    const options = { method, agent: this.agent, headers: { 'content-type': 'application/json' } };
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      request(`https://${this.address}${path}`, options, resolve).on('error', reject).end(body),
    );
    if (response.statusCode !== 200) throw new Error(await text(response));
    return response;
  }

  protected async post<T>(path: string, body: object): Promise<T> {
    return (await json(await this.send('POST', path, JSON.stringify(body)))) as T;
  }

  protected async *readLines(method: string, path: string, body?: string): AsyncIterable<string> {
    let rest = '';
    for await (const chunk of await this.send(method, path, body)) {
      const lines = (rest + String(chunk)).split('\n');
      rest = lines.pop() ?? '';
      yield* lines;
    }
  }
}

class HttpConnection extends Http1Connection implements ApiConnection {
  async put(key: string, value: string): Promise<void> {
    await text(await this.send('PUT', `/v1/kv/${key}`, value));
  }

  async grant(ttlMs: number): Promise<number> {
    return (await this.post<{ id: number }>('/v1/leases', { ttlMs })).id;
  }

  async renew(leaseId: number): Promise<void> {
    await this.post(`/v1/leases/${leaseId}/keep`, {});
  }

  async *watch(prefix: string, afterRevision: number): AsyncIterable<number[]> {
    for await (const line of this.readLines('GET', `/v1/watch?prefix=${prefix}&after=${afterRevision}`)) {
      if (!line.startsWith('data:')) continue;
      const { events = [], detail } = JSON.parse(line.slice(5)) as { events?: { revision: number }[]; detail?: string };
      if (detail !== undefined) throw new Error(detail);
      yield events.map(({ revision }) => revision);
    }
  }
}

class JsonConnection extends Http1Connection implements ApiConnection {
  async put(key: string, value: string): Promise<void> {
    await this.post('/v3/kv/put', { key: btoa(key), value: btoa(value) });
  }

  async grant(ttlMs: number): Promise<number> {
    return Number((await this.post<{ ID: string }>('/v3/lease/grant', { TTL: ttlMs / 1_000 })).ID);
  }

  async renew(ID: number): Promise<void> {
    const { result } = await this.post<{ result: { TTL?: string } }>('/v3/lease/keepalive', { ID });
    assert(Number(result.TTL) > 0, 'the lease has expired');
  }

  async *watch(prefix: string, afterRevision: number): AsyncIterable<number[]> {
    const create_request = { key: btoa(prefix), range_end: btoa(prefixEnd(prefix)), start_revision: afterRevision + 1 };
    for await (const line of this.readLines('POST', '/v3/watch', JSON.stringify({ create_request }))) {
      const { result } = JSON.parse(line) as { result?: { events?: { kv: { mod_revision: string } }[] } };
      if (result === undefined) throw new Error(line);
      yield (result.events ?? []).map(({ kv }) => Number(kv.mod_revision));
    }
  }
}

interface GrpcCall<Name extends MethodName> {
  /** Sends a request, and resolves with the next response. */
  exchange(message: Given<Name>): Promise<Received<Name>>;
  /** Throws when the call ends. */
  readonly responses: AsyncGenerator<Received<Name>, never>;
}

class GrpcConnection implements ApiConnection {
  private readonly session: ClientHttp2Session;
  private keepAliveCall: GrpcCall<'Lease.LeaseKeepAlive'> | undefined;

  constructor(address: string, user: TestLeaf) {
    // An address is not a valid server name. The session's errors also reach its calls.
    this.session = connect(`https://${address}`, { ...user, servername: '' }).on('error', () => undefined);
  }

  async put(key: string, value: string): Promise<void> {
    await this.open('KV.Put').exchange({ key, value: Buffer.from(value) });
  }

  async grant(ttlMs: number): Promise<number> {
    return Number((await this.open('Lease.LeaseGrant').exchange({ TTL: ttlMs / 1_000 })).ID);
  }

  async renew(leaseId: number): Promise<void> {
    this.keepAliveCall ??= this.open('Lease.LeaseKeepAlive');
    const { TTL } = await this.keepAliveCall.exchange({ ID: BigInt(leaseId) });
    assert(TTL > 0, 'the lease has expired');
  }

  async *watch(key: string, afterRevision: number): AsyncIterable<number[]> {
    const call = this.open('Watch.Watch');
    await call.exchange({ create_request: { key, range_end: prefixEnd(key), start_revision: afterRevision + 1 } });
    yield [];
    for await (const { events } of call.responses) yield events.map(({ kv }) => kv?.mod_revision ?? 0);
  }

  close(): void {
    this.session.destroy();
  }

  private open<Name extends MethodName>(name: Name): GrpcCall<Name> {
    const headers = {
      ':method': 'POST',
      ':path': grpcPath(name),
      'content-type': 'application/grpc',
      hasleader: 'true',
    };
    const stream = this.session.request(headers).on('error', () => undefined);
    let status = 'the call has ended';
    for (const event of ['response', 'trailers'])
      stream.on(event, (fields: Record<string, string>) => (status = fields['grpc-message'] ?? status));
    async function* readResponses(): AsyncGenerator<Received<Name>, never> {
      let input = Buffer.alloc(0);
      for await (const chunk of stream) {
        input = Buffer.concat([input, chunk as Buffer]);
        while (input.length >= 5 && input.length >= 5 + input.readUInt32BE(1)) {
          const end = 5 + input.readUInt32BE(1);
          yield decodeMessage(methods[name].response, input.subarray(5, end), Infinity) as Received<Name>;
          input = input.subarray(end);
        }
      }
      throw new Error(status);
    }
    const responses = readResponses();
    const exchange = async (message: Given<Name>): Promise<Received<Name>> => {
      const frame = Buffer.concat([Buffer.alloc(5), encodeMessage(methods[name].request, message)]);
      frame.writeUInt32BE(frame.length - 5, 1);
      if (methods[name].kind === 'unary') stream.end(frame);
      else stream.write(frame);
      return (await responses.next()).value;
    };
    return { exchange, responses };
  }
}

export const gatewayApis = ['HTTP', 'etcd gRPC', 'etcd JSON'] as const;
export type GatewayApi = (typeof gatewayApis)[number];

export function openConnection(api: GatewayApi, address: string, user: TestLeaf): ApiConnection {
  const classByApi = { HTTP: HttpConnection, 'etcd gRPC': GrpcConnection, 'etcd JSON': JsonConnection };
  return new classByApi[api](address, user);
}
