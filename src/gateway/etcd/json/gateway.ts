// etcd's JSON gateway: every method as a POST under `/v3/`, and the page `/version`.

import { STATUS_CODES } from 'node:http';
import { assert } from '../../../base/assert.js';
import { clientAddress, type ApiRequest, type ApiResponse } from '../../../base/http.js';
import { toPrincipal } from '../../../server/api/caller.js';
import type { Backend } from '../../backend.js';
import { largeBodyBytes, ParseQueue } from '../../http/parse-queue.js';
import { etcdVersion } from '../context.js';
import { EtcdError, etcdErrors, grpcCodes, originRejectedError, toEtcdError, type GrpcCode } from '../errors.js';
import { parseTimeout } from '../grpc/framing.js';
import { encodeMessage } from '../proto/binary.js';
import { fromJson, toJson } from '../proto/json.js';
import { methodNames, methods, type MethodName, type MethodRequest, type MethodResponse } from '../proto/methods.js';
import { stringifyCached } from '../proto/shared.js';
import { largeResponseBytes, stringifyInSlices } from '../proto/slices.js';
import { RequestQueue } from '../request-queue.js';
import { EtcdCall, ChunkedResponse, requestBytesMax, type EtcdServer } from '../service.js';
import { parseBody } from './body.js';
import { ChunkStream, type JsonHeartbeat } from './chunks.js';

type Request = MethodRequest<MethodName>;
type HeartbeatSetting = 'auto' | 'space' | 'progress' | 'none';

const bodyBytesMax = 3 * 1_048_576;
const responseHeaders = { 'content-type': 'application/json', 'x-content-type-options': 'nosniff' } as const;
const methodsByPath = new Map(
  methodNames.flatMap((name) => methods[name].jsonPaths.map((path) => [path, name] as const)),
);
const httpStatusByGrpcCode: Readonly<Partial<Record<GrpcCode, number>>> = {
  [grpcCodes.INVALID_ARGUMENT]: 400,
  [grpcCodes.FAILED_PRECONDITION]: 400,
  [grpcCodes.OUT_OF_RANGE]: 400,
  [grpcCodes.UNAUTHENTICATED]: 401,
  [grpcCodes.PERMISSION_DENIED]: 403,
  [grpcCodes.NOT_FOUND]: 404,
  [grpcCodes.RESOURCE_EXHAUSTED]: 429,
  [grpcCodes.UNIMPLEMENTED]: 501,
  [grpcCodes.UNAVAILABLE]: 503,
};
const notFoundError = new EtcdError(grpcCodes.NOT_FOUND, 'Not Found');
const wrongMethodError = new EtcdError(grpcCodes.UNIMPLEMENTED, 'Method Not Allowed');
const multipleRequestsError = new EtcdError(
  grpcCodes.INVALID_ARGUMENT,
  'invalid JSON request: this method takes one object',
);

/** The HTTP libraries of etcd3gw, async-etcd3gw and Net::Etcd, which send no user agent of their own. */
const chunkParsingUserAgents = /\b(python-requests|aiohttp|AnyEvent-HTTP)\//;

export class JsonGateway {
  private readonly server: EtcdServer;
  private readonly backend: Pick<Backend, 'env' | 'classifyClient'>;
  private readonly parseQueue: ParseQueue;
  private readonly heartbeat: HeartbeatSetting;

  constructor(
    server: EtcdServer,
    backend: Pick<Backend, 'env' | 'classifyClient'>,
    heartbeat: HeartbeatSetting = 'none',
  ) {
    this.heartbeat = heartbeat;
    this.server = server;
    this.backend = backend;
    this.parseQueue = new ParseQueue(backend.env);
  }

  async handle(request: ApiRequest): Promise<ApiResponse> {
    const name = methodsByPath.get(request.path.replace(/^\/v3(beta|alpha)?\//, ''));
    // The caller is known once the call has been authenticated.
    const caller: { call?: EtcdCall } = {};
    const certified = toPrincipal(request.identity);
    try {
      // Browsers send Origin with every POST. Without this check, any web page could write to a local node.
      if (request.headers['origin'] !== undefined) throw originRejectedError;
      if (request.path === '/version') return serveVersion(request);
      if (name === undefined) throw notFoundError;
      if (request.method !== 'POST') throw wrongMethodError;
      const principalOf = (): EtcdCall['principal'] => caller.call?.principal ?? certified;
      request.admit(
        () => this.backend.classifyClient(principalOf()),
        () => principalOf().name,
      );
      const body = await request.readBodyBytes(bodyBytesMax);
      const parse = (): Request[] => parseRequests(name, body);
      const messages = body.length < largeBodyBytes ? parse() : await this.parseQueue.run(parse, request.signal);
      const call = (caller.call = this.createCall(request));
      return await (methods[name].kind === 'unary'
        ? this.serveUnary(name, messages, call)
        : this.serveStream(name, messages, call, this.chooseHeartbeat(request)));
    } catch (error) {
      const failure = toEtcdError(error);
      if (caller.call === undefined)
        this.server.countCall(name, { principal: certified, connection: request.remote }, failure);
      const { code, message } = failure;
      // Older clients read `error`, newer ones `message` (patroni#3525).
      return jsonResponse(toHttpStatus(code), { error: message, code, message });
    }
  }

  /**
   * Any byte resets the read timeout with which some clients limit their wait, so by default there is none. With `auto`,
   * clients that parse each chunk get a notification, because they fail on a space.
   */
  private chooseHeartbeat(request: ApiRequest): JsonHeartbeat {
    if (this.heartbeat === 'none') return () => request.sendTcpProbe?.();
    if (this.heartbeat !== 'auto') return this.heartbeat;
    return chunkParsingUserAgents.test(String(request.headers['user-agent'])) ? 'progress' : 'space';
  }

  private createCall(request: ApiRequest): EtcdCall {
    const header = (name: string): string | undefined => request.headers[name]?.toString();
    const call = new EtcdCall({
      principal: toPrincipal(request.identity),
      token: header('grpc-metadata-token') ?? header('authorization'),
      address: clientAddress(request.remote),
      connection: request.remote,
      requiresLeader: header('grpc-metadata-hasleader') === 'true',
      deadlineMs: this.backend.env.clock.nowMs() + parseTimeout(header('grpc-timeout')),
    });
    if (request.signal.aborted) call.cancel();
    else request.signal.addEventListener('abort', () => call.cancel());
    return call;
  }

  private async serveUnary(name: MethodName, [message]: readonly Request[], call: EtcdCall): Promise<ApiResponse> {
    const result = await this.server.serveUnary(name, message ?? fromJson(methods[name].request, {}), call);
    assert(!(result instanceof ChunkedResponse), 'the JSON gateway accepts no response in parts');
    const { response } = methods[name];
    const onSent = (): void => call.reservation?.release();
    if (call.reservedMemoryBytes < largeResponseBytes)
      return { ...jsonResponse(200, toJson(response, result)), onSent };
    const pause = (): Promise<void> => new Promise((resolve) => this.backend.env.timers.defer(resolve));
    return {
      status: 200,
      headers: responseHeaders,
      stream: stringifyInSlices(response, result, pause),
      retainedBytes: call.reservedMemoryBytes,
      onSent,
    };
  }

  /** The status line waits for the first message, so that an immediate failure has its HTTP status. */
  private async serveStream(
    name: MethodName,
    messages: readonly Request[],
    call: EtcdCall,
    heartbeat: JsonHeartbeat,
  ): Promise<ApiResponse> {
    const { kind, request, response } = methods[name];
    const requests = new RequestQueue<Request>();
    for (const message of messages) requests.push(message);
    if (messages.length === 0 && kind !== 'bidi') requests.push(fromJson(request, {}));
    requests.end();
    const out = new ChunkStream<MethodResponse<MethodName>>(
      (own, shared) => stringifyCached(response, own, shared),
      heartbeat,
    );
    let status = 200;
    const fail = ({ code, message }: EtcdError): void => {
      const http_code = toHttpStatus(code);
      if (out.isEmpty) status = http_code;
      out.end({ error: { grpc_code: code, code, http_code, message, http_status: STATUS_CODES[http_code] } });
    };
    // The signal also aborts when the node stops, and the client may then still be reading.
    const abort = (): void => {
      requests.discard();
      fail(etcdErrors.stopped);
    };
    if (call.isCancelled) abort();
    else call.signal.addEventListener('abort', abort);
    void this.server
      .serveStream(name, requests, call, out)
      .then(() => out.end(), fail)
      .finally(() => call.cancel());
    await out.waitForReadable();
    return { status, headers: responseHeaders, stream: out, onSent: () => call.reservation?.release() };
  }
}

function serveVersion({ method }: ApiRequest): ApiResponse {
  if (method !== 'GET' && method !== 'HEAD') throw wrongMethodError;
  return jsonResponse(200, { etcdserver: etcdVersion, etcdcluster: etcdVersion.replace(/\d+$/, '0') });
}

function parseRequests(name: MethodName, body: Uint8Array): Request[] {
  const { kind, request } = methods[name];
  const messages = parseBody(body).map((json) => fromJson(request, json));
  if (messages.length > 1 && kind !== 'bidi') throw multipleRequestsError;
  const isTooLarge = (message: Request): boolean => encodeMessage(request, message).length > requestBytesMax;
  if (body.length > requestBytesMax && messages.some(isTooLarge)) throw etcdErrors.requestTooLarge;
  return messages;
}

function toHttpStatus(code: GrpcCode): number {
  return httpStatusByGrpcCode[code] ?? 500;
}

function jsonResponse(status: number, json: unknown): ApiResponse {
  return { status, headers: responseHeaders, body: JSON.stringify(json) };
}
