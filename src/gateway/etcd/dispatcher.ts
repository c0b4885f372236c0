// Routes the calls of the etcd API to their handlers. A handler runs only once the cluster can serve that
// API: its format level (the version of its data format) is high enough, the store has a revision, and there
// is a leader if the client requires one.

import { etcdApiLevel } from '../../kv/format-level.js';
import type { Principal } from '../backend.js';
import { isTokenExpiredOrRevoked, needsNoCredentials } from './auth/caller.js';
import { ConnectionSlots } from './auth/connection-slots.js';
import type { EtcdContext } from './context.js';
import { EtcdError, etcdErrors, grpcCodes, isRefusal, toEtcdError } from './errors.js';
import { grpcPath, methods, type MethodName, type MethodRequest, type MethodResponse } from './proto/methods.js';
import type { ReceivedRequests } from './request-queue.js';
import type { EtcdCall, EtcdServer, Handlers, ResponseStream, UnaryResult } from './service.js';

export interface EtcdDispatcherOptions {
  readonly context: EtcdContext;
  readonly handlers: Handlers;
  /** Resolves the caller from its token and certificate, or throws. Default: the certificate's principal. */
  readonly authenticate?: ((name: MethodName, call: EtcdCall) => Principal | Promise<Principal>) | undefined;
  /** Called for an error that indicates a bug or a failing disk. */
  readonly onInternalError: (name: MethodName, error: unknown) => void;
}

type AnyHandler = (input: unknown, call: EtcdCall, out?: unknown) => unknown;

const leaderPollMs = 10;
/** A graceful stop ends these at once. LeaseKeepAlive ends itself, after its pending responses. */
const endlessMethods: ReadonlySet<MethodName> = new Set(['Watch.Watch', 'Election.Observe', 'Health.Watch']);
const writeMethods: ReadonlySet<MethodName> = new Set([
  'KV.Put',
  'KV.DeleteRange',
  'KV.Txn',
  'KV.Compact',
  'Lease.LeaseGrant',
  'Lease.LeaseRevoke',
  'Lease.LeaseKeepAlive',
]);

export class EtcdDispatcher implements EtcdServer {
  private readonly options: EtcdDispatcherOptions;
  /** Fails each open stream. */
  private readonly streamAborters = new Set<(error: EtcdError) => void>();
  private isClosed = false;

  constructor(options: EtcdDispatcherOptions) {
    this.options = options;
  }

  async serveUnary<Name extends MethodName>(
    name: Name,
    request: MethodRequest<Name>,
    call: EtcdCall,
  ): Promise<UnaryResult<Name>> {
    const slots = call.connectionSlots ?? new ConnectionSlots();
    let mark: number | undefined;
    let failure: EtcdError | undefined;
    try {
      const handler = this.findHandler(name);
      await this.admit(name, call, slots);
      mark = this.options.context.backend.localCalls.mark(call.connection);
      return (await handler(request, call)) as UnaryResult<Name>;
    } catch (error) {
      failure = await this.explainFailure(name, call, error);
      throw failure;
    } finally {
      this.countCall(name, call, failure, mark);
      this.options.context.releaseBytes(call);
      if (call.connectionSlots === undefined) slots.close();
    }
  }

  async serveStream<Name extends MethodName>(
    name: Name,
    requests: ReceivedRequests<MethodRequest<Name>>,
    call: EtcdCall,
    out: ResponseStream<MethodResponse<Name>>,
  ): Promise<void> {
    let fail: (error: EtcdError) => void = () => undefined;
    const stopped = new Promise<never>((_resolve, reject) => this.streamAborters.add((fail = reject)));
    const slots = call.connectionSlots ?? new ConnectionSlots();
    let releaseToken: (() => void) | undefined;
    let mark: number | undefined;
    let failure: EtcdError | undefined;
    const ignoreDrain = endlessMethods.has(name)
      ? this.options.context.onDrain(() => fail(etcdErrors.stopped))
      : undefined;
    try {
      const handler = this.findHandler(name);
      await Promise.race([this.admit(name, call, slots), stopped]);
      mark = this.options.context.backend.localCalls.mark(call.connection);
      // A client resumes its watches, with a new token, only if their stream is unavailable.
      const tokenEnded = name === 'Watch.Watch' ? etcdErrors.stopped : etcdErrors.invalidAuthToken;
      releaseToken = this.options.context.backend.trackToken(call.principal, () => fail(tokenEnded));
      await Promise.race([this.runStream(name, handler, requests, call, out), stopped]);
    } catch (error) {
      failure = await this.explainFailure(name, call, error);
      throw failure;
    } finally {
      this.countCall(name, call, failure, mark);
      releaseToken?.();
      ignoreDrain?.();
      this.streamAborters.delete(fail);
      if (call.connectionSlots === undefined) slots.close();
    }
  }

  countCall(
    name: MethodName | undefined,
    { principal, connection }: Pick<EtcdCall, 'principal' | 'connection'>,
    failure: EtcdError | undefined,
    mark?: number,
  ): void {
    // Like those of `/readyz`, health checks are no usage.
    if (name?.startsWith('Health.') === true) return;
    const isWrite = name !== undefined && writeMethods.has(name);
    const isRefused = failure !== undefined && isRefusal(failure);
    this.options.context.backend.localCalls.onEnded({ principal, connection, isWrite, isRefused }, mark);
  }

  /** Ends the streams that have no end of their own. Other calls are still served, also new ones. */
  beginDrain(): void {
    this.options.context.beginDrain();
  }

  /** Ends all streams and rejects further calls, so that clients move to another node. */
  close(): void {
    this.isClosed = true;
    for (const fail of this.streamAborters) fail(etcdErrors.stopped);
  }

  private async runStream(
    name: MethodName,
    handler: AnyHandler,
    requests: ReceivedRequests<unknown>,
    call: EtcdCall,
    out: unknown,
  ): Promise<unknown> {
    if (methods[name].kind === 'bidi') return handler(requests, call, out);
    for await (const request of requests) return handler(request, call, out);
    throw new EtcdError(grpcCodes.INTERNAL, `grpc: ${grpcPath(name)} needs one request message`);
  }

  private findHandler(name: MethodName): AnyHandler {
    const handler = this.options.handlers[name];
    if (handler !== undefined) return handler as AnyHandler;
    throw new EtcdError(grpcCodes.UNIMPLEMENTED, `kvorum: ${grpcPath(name)} is not supported`);
  }

  private async admit(name: MethodName, call: EtcdCall, slots: ConnectionSlots): Promise<void> {
    if (name.startsWith('Health.')) return;
    if (this.isClosed) throw etcdErrors.stopped;
    const { context, authenticate } = this.options;
    const cluster = context.backend.cluster();
    if (call.requiresLeader && cluster?.leaderId === undefined) await this.awaitLeader(name, call);
    const isPrepared = cluster !== undefined && cluster.formatLevel >= etcdApiLevel && cluster.revision > 0;
    if (!isPrepared) await this.checkFormatLevel(call);
    const principal = authenticate?.(name, call) ?? call.principal;
    call.principal = principal instanceof Promise ? await principal : principal;
    // A client that is logging in has no user yet, and so no limits and no right to write.
    if (needsNoCredentials(name)) return;
    slots.lastPrincipal = call.principal;
    // Keep-alives are exempt from the connection limit, so that a user at that limit does not lose its
    // leases.
    if (name !== 'Lease.LeaseKeepAlive') slots.acquire(context.backend, call.principal);
    if (!isPrepared && context.cluster().revision === 0) await context.ensureNonZeroRevision(call);
  }

  private async awaitLeader(name: MethodName, call: EtcdCall): Promise<void> {
    const { context } = this.options;
    // A new keep-alive stream ends when the open ones do, and with the same error: see `KeepAliveBatcher.serve`.
    const isKeepAlive = name === 'Lease.LeaseKeepAlive';
    const waitedMs = isKeepAlive ? (context.backend.cluster()?.leaderlessMs ?? 0) : 0;
    const endMs = Math.min(context.nowMs() + context.settings.electionTimeoutMs - waitedMs, call.deadlineMs);
    while (context.backend.cluster()?.leaderId === undefined) {
      if (call.isCancelled || context.nowMs() >= endMs) throw isKeepAlive ? etcdErrors.timedOut : etcdErrors.noLeader;
      await context.sleep(leaderPollMs);
    }
  }

  private async checkFormatLevel(call: EtcdCall): Promise<void> {
    const { context } = this.options;
    // A node that has just started may not have applied the upgrade yet.
    await context.waitForEarlierWrites(call);
    const { formatLevel } = context.cluster();
    if (formatLevel >= etcdApiLevel) return;
    const message = `kvorum: the etcd API needs format level ${etcdApiLevel}, but the cluster is at ${formatLevel}; update every node and run kvorum upgrade`;
    throw new EtcdError(grpcCodes.FAILED_PRECONDITION, message);
  }

  /** Clients log in again after `invalid auth token`, but give up after `permission denied`. */
  private async explainFailure(name: MethodName, call: EtcdCall, error: unknown): Promise<EtcdError> {
    const status = this.toGrpcStatus(name, error);
    const mayBeToken = status === etcdErrors.permissionDenied && call.principal.tokenId !== undefined;
    return mayBeToken && (await isTokenExpiredOrRevoked(this.options.context, call))
      ? etcdErrors.invalidAuthToken
      : status;
  }

  private toGrpcStatus(name: MethodName, error: unknown): EtcdError {
    const status = toEtcdError(error);
    if (status !== error && status.code === grpcCodes.INTERNAL) this.options.onInternalError(name, error);
    return status;
  }
}
