// A minimal HTTP router for the node's address. It finds a request's handler, reads the body up to a limit
// and responds to invalid requests. It never buffers more than that limit, and always responds, even if the
// handler fails. Paths of a mounted API are passed to `api-mounts.ts`.

import { STATUS_CODES, type IncomingMessage, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Identity, RemoteOrigin, EventReporter } from '../base/env.js';
import type { ErrorCode } from '../base/errors.js';
import { errorCodeHeader } from '../base/http.js';
import { toOrigin } from './admission.js';
import type { ApiMounts } from './api-mounts.js';
import type { TransportEvent } from './events.js';

export type HttpMethod = 'GET' | 'POST' | 'PUT' | 'DELETE';

export interface HttpRequest {
  /** HEAD appears as GET, and its response is sent without the body. */
  readonly method: HttpMethod;
  /** Without the query. */
  readonly path: string;
  /** What follows the `?`; empty if there is none. */
  readonly query: string;
  /** Keyed by lower-case name. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly body: Uint8Array;
  /** From the connection's verified certificate, if it has one. */
  readonly identity: Identity | undefined;
  readonly remote: RemoteOrigin;
}

export interface HttpResponse {
  readonly status: number;
  readonly contentType: string;
  readonly body: string;
  /** Further headers, with lower-case names. */
  readonly headers?: Readonly<Record<string, string>>;
}

export type HttpHandler = (request: HttpRequest) => HttpResponse | Promise<HttpResponse>;

/** The handlers by path and method. */
export type HttpRoutes = Readonly<Record<string, Readonly<Partial<Record<HttpMethod, HttpHandler>>>>>;

export interface HttpOptions {
  readonly routes: HttpRoutes;
  readonly report: EventReporter<TransportEvent>;
  readonly bodyBytesMax: number;
  /** How long a body may take to arrive, and a response may stall because the client is not reading it. */
  readonly timeoutMs: number;
  /** Serves the paths that are not in `routes`. */
  readonly apiMounts?: ApiMounts;
}

/** How much of an unknown path a 404 response echoes. */
const shownPathLengthMax = 100;

/**
 * Serves one request at a time per connection. A client that pipelines gets only the first response, and its
 * connection is then closed.
 */
export class HttpDispatcher {
  private readonly options: HttpOptions;
  /** The latest response of each connection. */
  private readonly latestResponses = new WeakMap<Socket, ServerResponse>();
  /** Connections that pipelined. They close after the pending response, and further requests are ignored. */
  private readonly closingSockets = new WeakSet<Socket>();

  constructor(options: HttpOptions) {
    this.options = options;
  }

  dispatch(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request;
    if (this.closingSockets.has(socket)) return;
    const earlier = this.latestResponses.get(socket);
    if (earlier !== undefined && !isSent(earlier)) {
      // Stop reading, because every queued request would cost memory.
      socket.pause();
      this.closingSockets.add(socket);
      earlier.shouldKeepAlive = false;
      earlier.once('finish', () => socket.destroySoon());
      return;
    }
    this.latestResponses.set(socket, response);
    const { apiMounts } = this.options;
    const path = requestPath(request);
    const handler = apiMounts?.findHandler(path);
    if (handler === undefined) void serveRequest(this.options, request, response);
    else void apiMounts?.serve(handler, request, response, path);
  }
}

/**
 * Whether the client may have received the whole response. With TLS, its next request can arrive before Node
 * reports the last write as finished. A response without a socket is finished, or waits behind another.
 */
function isSent(response: ServerResponse): boolean {
  return response.writableEnded && (response.socket !== null || response.writableFinished);
}

/** Responds to one request. Never rejects. */
async function serveRequest(options: HttpOptions, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const path = requestPath(request);
  const reply = (found: HttpResponse, headers?: Readonly<Record<string, string>>): void => {
    response.setTimeout(options.timeoutMs);
    respond(response, found, headers);
  };
  try {
    const { handler, method } = findRoute(options.routes, path, request);
    // Without a listener for `checkContinue`, Node has sent this already.
    if (options.apiMounts !== undefined && request.headers.expect !== undefined) response.writeContinue();
    const body = await readBody(request, options);
    // The client aborted the request, so there is no response.
    if (body === undefined) return;
    const query = (request.url ?? '').slice(path.length + 1);
    const { headers, socket } = request;
    const [identity, remote] = [options.apiMounts?.getIdentity(socket), toOrigin(socket.remoteAddress)];
    reply(await handler({ method, path, query, headers, body, identity, remote }));
  } catch (error) {
    if (error instanceof HttpRejection) {
      reply(error.reply, error.headers);
      return;
    }
    options.report({ kind: 'httpRequestFailed', path, error: (error as Error).message });
    reply(textResponse(500, 'internal error; see the log of the node'));
  }
}

export function requestPath(request: IncomingMessage): string {
  const url = request.url ?? '/';
  const end = url.indexOf('?');
  return end === -1 ? url : url.slice(0, end);
}

/**
 * How long a rejection may stay unsent, for example after unread responses. No other timeout covers such a
 * connection.
 */
const rejectionTimeoutMs = 5_000;

/**
 * Rejects a connection or an upgrade request with an HTTP response, and closes it. `code` is sent in a header
 * for programs.
 */
export function rejectConnection(duplex: Duplex, status: number, reason: string, code?: ErrorCode): void {
  const body = `${reason}\n`;
  const timer = setTimeout(() => duplex.destroy(), rejectionTimeoutMs);
  duplex.once('close', () => clearTimeout(timer));
  duplex.once('finish', () => duplex.destroy());
  const coded = code === undefined ? '' : `${errorCodeHeader}: ${code}\r\n`;
  duplex.end(
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nconnection: close\r\ncontent-type: text/plain\r\n` +
      `${coded}content-length: ${Buffer.byteLength(body)}\r\n\r\n${body}`,
  );
}

/** An HTTP error response that is sent without calling a handler. */
class HttpRejection extends Error {
  readonly reply: HttpResponse;
  readonly headers: Readonly<Record<string, string>>;

  constructor(status: number, reason: string, headers: Readonly<Record<string, string>> = {}) {
    super(reason);
    this.reply = textResponse(status, reason);
    // Close the connection rather than read the rest of the body.
    this.headers = { connection: 'close', ...headers };
  }
}

/** Go's gRPC client shows the content type of a response that is not gRPC, but not its body, so both have the cause. */
function grpcOverHttp1Rejection(): HttpRejection {
  const reason =
    'gRPC needs HTTP/2, but this request arrived over HTTP/1.1: let the proxy pass TLS through, or offer only h2 in ALPN to the node';
  return new HttpRejection(404, reason, { 'content-type': `text/plain; reason="${reason}"` });
}

interface Route {
  readonly method: HttpMethod;
  readonly handler: HttpHandler;
}

function findRoute(routes: HttpRoutes, path: string, { method = '', headers }: IncomingMessage): Route {
  const methods = routes[path];
  if (methods === undefined) {
    if (/^application\/grpc(?:$|[+;])/.test(headers['content-type'] ?? '')) throw grpcOverHttp1Rejection();
    const paths = Object.keys(routes).join(', ');
    throw new HttpRejection(404, `${path.slice(0, shownPathLengthMax)} not found; available paths: ${paths}`);
  }
  const name = method === 'HEAD' ? 'GET' : method;
  const handler = methods[name as HttpMethod];
  if (handler === undefined) {
    const allowed = Object.keys(methods).flatMap((each) => (each === 'GET' ? ['GET', 'HEAD'] : [each]));
    throw new HttpRejection(405, `${path} allows only ${allowed.join(' and ')}`, {
      allow: allowed.join(', '),
    });
  }
  return { method: name as HttpMethod, handler };
}

/** Reads the whole body; `undefined` if the client aborts. */
function readBody(request: IncomingMessage, options: HttpOptions): Promise<Uint8Array | undefined> {
  const { bodyBytesMax: bytesMax, timeoutMs } = options;
  const tooLarge = (): HttpRejection =>
    new HttpRejection(413, `the body is over the limit of ${bytesMax} bytes; send less`);
  const announced = Number(request.headers['content-length'] ?? 0);
  if (announced > bytesMax) return Promise.reject(tooLarge());
  return new Promise((resolve, reject) => {
    const parts: Buffer[] = [];
    let bytes = 0;
    const timer = setTimeout(
      () => reject(new HttpRejection(408, `the body did not arrive within ${timeoutMs} ms`)),
      timeoutMs,
    ).unref();
    request.on('close', () => clearTimeout(timer));
    request.on('data', (part: Buffer) => {
      bytes += part.length;
      if (bytes <= bytesMax) {
        parts.push(part);
        return;
      }
      request.pause();
      reject(tooLarge());
    });
    request.on('end', () => resolve(Buffer.concat(parts, bytes)));
    request.on('error', () => resolve(undefined));
  });
}

function textResponse(status: number, line: string): HttpResponse {
  return { status, contentType: 'text/plain', body: `${line}\n` };
}

function respond(response: ServerResponse, reply: HttpResponse, headers: Readonly<Record<string, string>> = {}): void {
  if (response.destroyed) return;
  const body = Buffer.from(reply.body);
  const { contentType } = reply;
  response.writeHead(reply.status, {
    'content-type': contentType,
    'content-length': body.length,
    ...reply.headers,
    ...headers,
  });
  response.end(body);
}
