// The HTTP API under /v1: applies the browser rules, authenticates the caller, validates the request against
// its route and runs the route's handler. It uses no sockets and no real timers, so the simulator can run it.

import type { EventReporter } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { clientAddress, parseBearerToken, type ApiHandler, type ApiRequest } from '../../base/http.js';
import { anonymousPrincipal, toPrincipal } from '../../server/api/caller.js';
import type { HttpConfig } from '../../server/config/http.js';
import type { NodeEvent } from '../../server/events.js';
import { defaultTransportLimits } from '../../transport/limits.js';
import type { Backend, Principal } from '../backend.js';
import { withAddress } from '../context.js';
import { ResponseBudget } from '../response-budget.js';
import { authenticate, hasCertificateOnly } from './authenticate.js';
import { BrowserPolicy, preflightHeaders } from './browser.js';
import { acceptsOnlyEvents, errorEventReply } from './event-stream.js';
import { readHeader } from './headers.js';
import { parseJsonBody } from './json-body.js';
import { handleInTurn } from './large-replies.js';
import { largeBodyBytes, ParseQueue } from './parse-queue.js';
import { errorReply, HttpError, invalidArgumentError, toProblem } from './problem.js';
import { revisionHeader, type Reply } from './reply.js';
import { IdempotencySweeper } from './request-sweeper.js';
import type { Route } from './route.js';
import { Router, type Endpoint, type RouteMatch } from './router.js';
import { routes } from './routes/index.js';
import { watchRoute } from './routes/watch.js';

export const apiPrefix = '/v1';

export interface HttpApiOptions {
  readonly backend: Backend;
  readonly config?: HttpConfig | undefined;
  /** The addresses in the cluster file, which are accepted in `Host` like those of the current members. */
  readonly addresses?: readonly string[] | undefined;
  /** The node's `limits.bufferedBytesMax`. */
  readonly bufferedBytesMax?: number | undefined;
  readonly report: EventReporter<NodeEvent>;
  /** Receives the number of responses so far, by status. */
  readonly responseCountByStatus?: Map<number, number> | undefined;
}

export interface HttpApi {
  /** Serves the requests under `apiPrefix`. Never rejects. */
  readonly handle: ApiHandler;
  /** For other adapters that browsers can reach. */
  readonly browserRules: BrowserPolicy;
  /** Stops the deletion of old idempotency records. */
  stop(): void;
}

/** Where large requests and responses wait. */
interface Queues {
  readonly parses: ParseQueue;
  readonly responses: ResponseBudget;
}

/** The caller of a request, once it is authenticated. */
interface KnownCaller {
  principal?: Principal;
}

/** The statuses of a request that was turned away because of its credentials, a missing right or a limit. */
const refusalStatuses: ReadonlySet<number> = new Set([401, 403, 413, 429, 507]);

const router = new Router(routes);
const loginPaths = new Set(routes.filter(({ isLogin }) => isLogin === true).map(({ path }) => path));
const emptyBytes = new Uint8Array(0);

export function createHttpApi(options: HttpApiOptions): HttpApi {
  const { backend, config = {}, addresses = [], report, responseCountByStatus } = options;
  const browserRules = new BrowserPolicy(config, () => [
    ...addresses,
    ...backend.members().map(({ address }) => address),
  ]);
  const sweeper = new IdempotencySweeper(backend, report);
  const { bufferedBytesMax = defaultTransportLimits.bufferedBytesMax } = options;
  const queues = { parses: new ParseQueue(backend.env), responses: new ResponseBudget(backend.env, bufferedBytesMax) };
  const handle = async (request: ApiRequest): Promise<Reply> => {
    let cors: Record<string, string> | undefined;
    let reply: Reply;
    const known: KnownCaller = {};
    const mark = backend.localCalls.mark(request.remote);
    try {
      if (!mayUseAnyHost(request)) browserRules.checkHost(request);
      cors = browserRules.checkOrigin(request);
      const isPreflight = cors !== undefined && request.method === 'OPTIONS';
      reply = isPreflight
        ? { status: 204, headers: { ...preflightHeaders } }
        : await serve(backend, queues, request, known);
    } catch (error) {
      const isExpected = error instanceof HttpError || KvorumError.is(error);
      reply = failureReply(request, isExpected ? error : internalError(request, error, report));
    }
    const principal = known.principal ?? toPrincipal(request.identity);
    const isWrite = request.method !== 'GET' && request.method !== 'HEAD' && request.method !== 'OPTIONS';
    const isRefused = refusalStatuses.has(reply.status);
    backend.localCalls.onEnded({ principal, connection: request.remote, isWrite, isRefused }, mark);
    reply.headers[revisionHeader] ??= String(backend.cluster()?.revision ?? 0);
    if (cors !== undefined) Object.assign(reply.headers, cors);
    responseCountByStatus?.set(reply.status, (responseCountByStatus.get(reply.status) ?? 0) + 1);
    return reply;
  };
  return { handle, browserRules, stop: () => sweeper.stop() };
}

/**
 * Whether the request can succeed only with a secret, which a page on a rebound name does not have: a token, which
 * `authenticate` always verifies, or a password. Such a page must not guess passwords either, and is recognized by
 * the `Origin` that browsers send with every POST.
 */
function mayUseAnyHost({ method, path, headers }: ApiRequest): boolean {
  const isLogin = method === 'POST' && loginPaths.has(path);
  return isLogin ? headers['origin'] === undefined : parseBearerToken(headers) !== undefined;
}

function failureReply(request: ApiRequest, error: KvorumError | HttpError): Reply {
  if (request.path !== watchRoute.path || !acceptsOnlyEvents(request)) return errorReply(error);
  const problem = toProblem(error);
  return problem.status === 429 || problem.status === 503 ? errorEventReply(problem) : errorReply(error);
}

async function serve(backend: Backend, queues: Queues, request: ApiRequest, known: KnownCaller): Promise<Reply> {
  const match = router.match(request.method, request.path);
  const { isLogin, operationId, method } = match.endpoint.route;
  if (isLogin === true) {
    admitLogin(request);
    return runRoute(backend, queues, request, match, anonymousPrincipal);
  }
  const principal = await authenticate(backend, request, operationId);
  known.principal = principal;
  request.admit(
    () => backend.classifyClient(principal),
    () => principal.name,
  );
  // A watch counts also while access control is off, because it outlasts `enable`.
  const isLimited = operationId === 'watch' || (backend.isAccessEnabled() === true && operationId !== 'keepLease');
  const caller = { ...withAddress(backend, principal, clientAddress(request.remote)), connection: request.remote };
  let release = isLimited ? backend.admitRequest(caller, method !== 'GET') : undefined;
  try {
    const reply = await runRoute(backend, queues, request, match, caller);
    if (reply.stream === undefined || release === undefined) return reply;
    const stream = releaseOnStreamEnd(reply.stream, request.signal, release);
    release = undefined;
    return { ...reply, stream };
  } catch (error) {
    // If this node has only now learned that the credentials are not valid, the status is 401.
    if (KvorumError.is(error, 'DENIED') && error.outcome === 'none' && !hasCertificateOnly(principal))
      await authenticate(backend, request, operationId);
    throw error;
  } finally {
    release?.();
  }
}

/**
 * A fleet that logs in would not fit into the pool of unauthenticated connections, so a login takes a client slot if
 * it can. Anyone can send one, so it gives that slot up to any newcomer.
 */
function admitLogin(request: ApiRequest): void {
  try {
    request.admit(() => 'none');
  } catch (error) {
    if (!KvorumError.is(error, 'OVERLOADED')) throw error;
  }
}

/** A streamed response, such as a watch, counts as a connection of its user until it ends. */
function releaseOnStreamEnd<T>(stream: AsyncIterable<T>, signal: AbortSignal, release: () => void): AsyncIterable<T> {
  // A stream that is never read ends only with the signal.
  if (signal.aborted) release();
  else signal.addEventListener('abort', release);
  return (async function* () {
    try {
      yield* stream;
    } finally {
      release();
    }
  })();
}

async function runRoute(
  backend: Backend,
  queues: Queues,
  request: ApiRequest,
  { endpoint, pathParameter }: RouteMatch,
  principal: Principal,
): Promise<Reply> {
  const { route } = endpoint;
  const parameters = endpoint.parser.parse(pathParameter, request.query);
  checkHeaders(endpoint, request);
  let bodyBytes: Uint8Array = emptyBytes;
  if (route.body !== undefined) bodyBytes = await request.readBodyBytes(route.body.bytesMax);
  else if ((request.headers['content-length'] ?? request.headers['transfer-encoding']) !== undefined)
    await rejectBody(route, request);
  const schema = route.body?.schema;
  let jsonBody: unknown;
  if (schema !== undefined) {
    const parse = (): unknown => parseJsonBody(bodyBytes, schema, route.isLogin);
    jsonBody = bodyBytes.length < largeBodyBytes ? parse() : await queues.parses.run(parse, request.signal);
  }
  const callOptions = { principal, timeoutMs: parameters['timeoutMs'] as number | undefined };
  return await handleInTurn(queues.responses, route, {
    backend,
    request,
    callOptions,
    parameters,
    bodyBytes,
    jsonBody,
  });
}

function checkHeaders({ route, rejectedHeaders }: Endpoint, { headers }: ApiRequest): void {
  for (const name of rejectedHeaders) {
    if (headers[name] !== undefined)
      throw invalidArgumentError(`${route.method} ${route.path} does not support the header ${name}; remove it`);
  }
  if (route.body === undefined) return;
  if ((headers['content-encoding'] ?? 'identity') !== 'identity')
    throw new HttpError(415, 'INVALID_ARGUMENT', 'Content-Encoding is not supported; send the body as it is');
  // A page can send a POST of any other type to another site without asking that site first.
  const needsJson = route.method === 'POST' || route.body.schema !== undefined;
  if (needsJson && !/^application\/json[ \t]*(?:;|$)/i.test(readHeader(headers, 'content-type') ?? '')) {
    const message = `${route.method} ${route.path} needs the header Content-Type: application/json`;
    throw new HttpError(415, 'INVALID_ARGUMENT', message);
  }
}

/**
 * Rejects a body on a route that takes none. Ignoring it would be unsafe, because the caller may have meant
 * it as a condition.
 */
async function rejectBody({ method, path }: Route, request: ApiRequest): Promise<void> {
  try {
    await request.readBodyBytes(0);
  } catch (error) {
    throw KvorumError.is(error, 'TOO_LARGE')
      ? invalidArgumentError(`${method} ${path} takes no body; remove it`)
      : error;
  }
}

/** A bug may have struck after a write was submitted, so only a read certainly had no effect. */
function internalError({ method, path }: ApiRequest, error: unknown, report: EventReporter<NodeEvent>): KvorumError {
  report({ kind: 'httpRequestFailed', path: path.split('/', 3).join('/'), error: String(error) });
  const outcome = method === 'GET' || method === 'HEAD' ? 'none' : 'unknown';
  return new KvorumError('INTERNAL', 'internal error; see the log of the node', { outcome });
}
