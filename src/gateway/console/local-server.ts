// Serves the console on loopback, outside any node, for `kvorum console` and `kvorum dev`. It forwards the HTTP API
// to the nodes, and applies the same browser rules as they do.

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { KvorumError } from '../../base/errors.js';
import type { ApiRequest } from '../../base/http.js';
import { ApiMounts } from '../../transport/api-mounts.js';
import { defaultTransportLimits } from '../../transport/limits.js';
import { RequestBudget } from '../../transport/request-budget.js';
import { BrowserPolicy, preflightHeaders } from '../http/browser.js';
import { readHeader } from '../http/headers.js';
import { errorReply, HttpError, invalidArgumentError } from '../http/problem.js';
import { jsonReply, type Json, type Reply } from '../http/reply.js';
import { servePage } from './pages.js';
import { ConsoleSessions } from './sessions.js';
import { Upstream, type UpstreamOptions } from './upstream.js';

const faults = ['kill', 'restart', 'partition', 'heal'] as const;
export type Fault = (typeof faults)[number];

/** The fault controls of `kvorum dev`. */
export interface FaultControls {
  readonly nodeIds: readonly string[];
  /** The nodes and the timeline, as JSON. */
  state(): object;
  /** Does nothing if the node is already in that state. */
  inject(fault: Fault, nodeId: string): void;
}

export interface LocalConsoleOptions extends UpstreamOptions {
  /** 0 for any free port. */
  readonly port: number;
  /** If given, requests need a session. Receives the next URL whenever one was used. */
  readonly onNewLoginUrl?: ((url: string) => void) | undefined;
  readonly controls?: FaultControls;
  /** Other origins whose pages may call this server. */
  readonly origins?: readonly string[];
}

export interface LocalConsole {
  readonly origin: string;
  /** A session for `kvorum fault`, if requests need one. */
  readonly ownerSessionToken: string | undefined;
  /** The address to open, with the current secret if there is one. */
  url(): string;
  close(): void;
}

type Handler = (request: ApiRequest) => Promise<Reply>;

const connectionsMax = 256;

/** Rejects with `CONFIG` if the port or the TLS files are not usable. */
export async function startLocalConsole(options: LocalConsoleOptions): Promise<LocalConsole> {
  const upstream = await Upstream.open(options);
  const limits = defaultTransportLimits;
  const nothing = (): undefined => undefined;
  const mounts = new ApiMounts({
    limits,
    requestBudget: new RequestBudget(limits.bufferedBytesMax),
    isSecure: false,
    report: nothing,
    getIdentity: nothing,
    admit: nothing,
  });
  const server = createServer({ maxHeaderSize: limits.httpHeadBytesMax });
  server.maxConnections = connectionsMax;
  await once(server.listen(options.port, '127.0.0.1'), 'listening').catch((error: NodeJS.ErrnoException) => {
    const message = `cannot serve the console at 127.0.0.1:${options.port} (${error.code}); use another port`;
    throw new KvorumError('CONFIG', message);
  });
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const routes = new LocalRoutes(options, upstream, origin);
  server.on('request', (request, response) => {
    const [path = ''] = (request.url ?? '').split('?', 1);
    void mounts.serve((exchange) => routes.handle(exchange), request, response, path);
  });
  const ownerSessionToken = routes.sessions?.ownerSessionToken;
  return { origin, ownerSessionToken, url: () => routes.url(), close: () => server.close().closeAllConnections() };
}

class LocalRoutes {
  private readonly options: LocalConsoleOptions;
  private readonly upstream: Upstream;
  private readonly origin: string;
  private readonly browserRules: BrowserPolicy;
  readonly sessions: ConsoleSessions | undefined;

  constructor(options: LocalConsoleOptions, upstream: Upstream, origin: string) {
    this.options = options;
    this.upstream = upstream;
    this.origin = origin;
    this.browserRules = new BrowserPolicy({ origins: [...(options.origins ?? [])] }, () => []);
    this.sessions = options.onNewLoginUrl && new ConsoleSessions();
  }

  url(): string {
    return `${this.origin}/console/${this.sessions === undefined ? '' : `#secret=${this.sessions.secret}`}`;
  }

  async handle(request: ApiRequest): Promise<Reply> {
    const serve = this.findHandler(request.path);
    if (serve === undefined) return this.servePageRequest(request);
    let cors: Record<string, string> | undefined;
    let reply: Reply;
    try {
      this.browserRules.checkHost(request);
      cors = this.browserRules.checkOrigin(request);
      const isPreflight = cors !== undefined && request.method === 'OPTIONS';
      reply = isPreflight ? { status: 204, headers: { ...preflightHeaders } } : await serve(request);
    } catch (error) {
      if (!(error instanceof HttpError) && !KvorumError.is(error)) throw error;
      reply = errorReply(error);
    }
    return { ...reply, headers: { ...reply.headers, ...cors } };
  }

  /** `undefined` for the path of a page. */
  private findHandler(path: string): Handler | undefined {
    const { sessions, upstream } = this;
    const { controls } = this.options;
    const guarded =
      (serve: Handler): Handler =>
      (request) => {
        sessions?.check(readHeader(request.headers, 'kvorum-console-session'));
        return serve(request);
      };
    if (path.startsWith('/v1/') || path === '/metrics') return guarded((request) => upstream.forward(request));
    if (path === '/console/dev' && controls !== undefined)
      return guarded((request) => handleControl(controls, request));
    if (path !== '/console/session' || sessions === undefined) return undefined;
    return async (request) => {
      const session = sessions.open(String((await readJsonBody(request))['secret']));
      this.options.onNewLoginUrl?.(this.url());
      return jsonReply({ session });
    };
  }

  private async servePageRequest(request: ApiRequest): Promise<Reply> {
    if (request.path === '/') return { status: 307, headers: { location: '/console/' } };
    return servePage(request, this.browserRules, {
      devOrigin: this.options.controls && this.origin,
      nodeOrigin: this.upstream.origin,
      needsSession: this.sessions !== undefined,
      lendsToken: this.options.token !== undefined,
    });
  }
}

async function handleControl(controls: FaultControls, request: ApiRequest): Promise<Reply> {
  if (request.method !== 'GET') {
    const given = await readJsonBody(request);
    const fault = faults.find((one) => one === given['fault']);
    const nodeId = controls.nodeIds.find((one) => one === given['node']);
    if (fault === undefined) throw invalidArgumentError(`fault must be one of ${faults.join(', ')}`);
    if (nodeId === undefined) throw invalidArgumentError(`node must be one of ${controls.nodeIds.join(', ')}`);
    controls.inject(fault, nodeId);
  }
  return jsonReply(controls.state());
}

async function readJsonBody(request: ApiRequest): Promise<Json> {
  const { method, path, headers } = request;
  if (method !== 'POST')
    throw new HttpError(405, 'INVALID_ARGUMENT', `${path} does not support ${method}`, { allow: 'POST' });
  // A page can send a POST of any other type to another site without asking that site first.
  if (!/^application\/json[ \t]*(?:;|$)/i.test(readHeader(headers, 'content-type') ?? ''))
    throw new HttpError(415, 'INVALID_ARGUMENT', `POST ${path} needs the header Content-Type: application/json`);
  const text = Buffer.from(await request.readBodyBytes(1_024)).toString();
  try {
    return { ...(JSON.parse(text) as Json) };
  } catch {
    throw invalidArgumentError(`the body of POST ${path} must be a JSON object`);
  }
}
