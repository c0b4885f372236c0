// Implements `Backend`, on which the HTTP and etcd APIs run, for one node. Writes go through an in-process
// client (engine) for each user, which retries them so that each is applied exactly once. Reads and watches
// go directly to the node.

import { KvorumError } from '../base/errors.js';
import type { KvorumClient } from '../client/index.js';
import { submitAbortable, type EngineCallback } from '../client/internal.js';
import type { LeaseId, Revision } from '../kv/commands.js';
import { findFormatLevel } from '../server/lifecycle/state.js';
import type { Member } from '../wire/clients/responses.js';
import type {
  Backend,
  BackendEnv,
  BackendCallOptions,
  ClusterInfo,
  Command,
  LoginOptions,
  LoginResult,
  Principal,
  Query,
  Requester,
  RequestResult,
  Rights,
  TransactionRunner,
  WatchHandle,
  WatchListener,
  WatchRequest,
} from './backend.js';
import { readBackup } from './backups.js';
import { remoteAddressOf, stoppedError, type GatewayContext } from './context.js';
import { GatewayAuthenticator } from './credentials.js';
import { EnginePool } from './engine-pool.js';
import { PrincipalCallerPool } from './local-callers.js';
import { LocalCalls } from './local-calls.js';
import { LoginExtender } from './login-extender.js';
import { isProbe, probeQuery, QueryRunner } from './queries.js';
import { awaitReadBarrier } from './read-barrier.js';
import { checkCommand, validateTimeoutMs } from './validation.js';
import { WatchRunner } from './watches.js';

export class Gateway implements Backend {
  readonly env: BackendEnv;
  readonly localCalls: LocalCalls;
  private readonly context: GatewayContext;
  private readonly engines: EnginePool;
  private readonly callerPool: PrincipalCallerPool;
  private readonly queryRunner: QueryRunner;
  private readonly watchRunner: WatchRunner;
  private readonly authenticator: GatewayAuthenticator;

  constructor(context: GatewayContext) {
    this.env = context.env;
    this.context = context;
    this.localCalls = new LocalCalls(context.node.usageMeter);
    this.authenticator = new GatewayAuthenticator(context);
    this.engines = new EnginePool(context);
    this.callerPool = new PrincipalCallerPool(context);
    this.queryRunner = new QueryRunner(context, this.callerPool);
    this.watchRunner = new WatchRunner(context, this.callerPool);
    const extender = new LoginExtender(this);
    context.node.access.extendLogins = (extensions) => extender.extend(extensions);
  }

  /** The number of users that have an engine. */
  get engineCount(): number {
    return this.engines.size;
  }

  execute<Request extends Command>(command: Request, call: BackendCallOptions): Promise<RequestResult<Request>> {
    return new Promise((resolve, reject) => {
      const timeoutMs = validateTimeoutMs(call);
      checkCommand(command);
      const pooled = this.engines.acquire(call.principal);
      this.localCalls.onRequest(call.principal);
      const done: EngineCallback = (result) => {
        pooled.release();
        if (result instanceof KvorumError) reject(closedToUnavailable(result));
        else resolve(result as unknown as RequestResult<Request>);
      };
      const submitter = pooled.getOrCreatePrincipalView(call.principal).submitterFor(call.principal.connection);
      if (call.signal === undefined) submitter.submitCancellable(command, timeoutMs, done);
      else submitAbortable(submitter, command, timeoutMs, call.signal, done);
    });
  }

  query<Request extends Query>(query: Request, call: BackendCallOptions): Promise<RequestResult<Request>> {
    if (!isProbe(query)) this.localCalls.onRequest(call.principal);
    return this.queryRunner.run(query, call) as unknown as Promise<RequestResult<Request>>;
  }

  async readIndex(call: BackendCallOptions): Promise<Revision> {
    return (await this.query(probeQuery, call)).revision;
  }

  awaitReadBarrier(timeoutMs: number): Promise<void> {
    return this.trackWait(awaitReadBarrier(this.context, timeoutMs));
  }

  /**
   * Waits with a linearizable read, which fetches the commit index. A follower would otherwise learn of the
   * commit only with the next entry or heartbeat.
   */
  async waitForRevision(revision: Revision, call: BackendCallOptions): Promise<void> {
    if ((this.context.node.stateMachine?.revision ?? -1) >= revision) return;
    await this.query({ ...probeQuery, minRevision: revision }, call);
  }

  watch(request: WatchRequest, principal: Principal, creditBytes: number, reader: WatchListener): WatchHandle {
    this.localCalls.onRequest(principal);
    return this.watchRunner.open(request, principal, creditBytes, reader);
  }

  backup(call: BackendCallOptions): AsyncIterable<Uint8Array> {
    this.localCalls.onRequest(call.principal);
    return readBackup(this.context, this.callerPool, call);
  }

  async withClient<T>(
    principal: Principal,
    use: (client: KvorumClient) => Promise<T>,
    runTransaction?: TransactionRunner,
  ): Promise<T> {
    const pooled = this.engines.acquire(principal);
    this.localCalls.onRequest(principal);
    try {
      await this.trackWait(pooled.engine.firstDialCompleted);
      return await use(pooled.getOrCreatePrincipalView(principal).getClient(principal.connection, runTransaction));
    } catch (error) {
      throw KvorumError.is(error) ? closedToUnavailable(error) : error;
    } finally {
      pooled.release();
    }
  }

  authenticate(token: string, address: string): Promise<Principal> {
    return this.authenticator.authenticate(token, address);
  }

  login(user: string, password: string, address: string, options?: LoginOptions): Promise<LoginResult> {
    return this.authenticator.login(user, password, address, options);
  }

  trackToken(principal: Principal, ended: () => void): () => void {
    const { access } = this.context.node;
    const release = access.keepLoginAlive(principal);
    const stopWatching = access.watchToken(principal, () => this.env.timers.defer(ended));
    return () => {
      release();
      stopWatching();
    };
  }

  authorize(requester: Requester, rights: Rights): Promise<void> {
    return this.authenticator.authorize(requester, rights);
  }

  admitRequest(principal: Principal, isWrite: boolean): () => void {
    const excess = this.context.node.access.rateLimiter.checkWithoutCharging(principal, isWrite);
    if (excess !== undefined) throw excess;
    return this.registerConnection(principal);
  }

  registerConnection(principal: Principal): () => void {
    const result = this.context.node.access.connectionLimiter.acquireSlot(principal);
    if (result instanceof KvorumError) throw result;
    return result;
  }

  classifyClient(principal: Principal): ReturnType<Backend['classifyClient']> {
    return this.context.node.access.classifyClient(principal);
  }

  isAccessEnabled(): boolean | undefined {
    return this.context.node.access.isEnabled;
  }

  getPermissions(principal: Principal): ReturnType<Backend['getPermissions']> {
    return this.context.node.access.permissionsOf(principal);
  }

  cluster(): ClusterInfo | undefined {
    const { stateIfServing } = this.context.node;
    if (stateIfServing === undefined) return undefined;
    const { raft, leaderlessMs } = stateIfServing.replica;
    const { revision, compactedRevision, prunedRevision } = stateIfServing.openedStore.stateMachine;
    return {
      clusterId: stateIfServing.bootstrap.clusterId,
      nodeId: stateIfServing.localIdentity.nodeId,
      leaderId: raft.leaderId,
      leaderlessMs,
      term: raft.currentTerm,
      revision,
      compactedRevision,
      oldestWatchRevision: prunedRevision + 1,
      formatLevel: findFormatLevel(stateIfServing),
    };
  }

  members(): readonly Member[] {
    const hello = this.context.node.serverHello();
    return typeof hello === 'string' ? [] : hello.members;
  }

  writtenAtMs(revision: Revision): number | undefined {
    return this.context.node.stateMachine?.writtenAtMs(revision);
  }

  isTtlLease(id: LeaseId): boolean {
    return this.context.node.stateMachine?.isTtlLease(id) === true;
  }

  findLeaseTtlMs(id: LeaseId): number | undefined {
    return this.context.node.stateMachine?.findLeaseTtlMs(id);
  }

  recordRenewal(id: LeaseId, principal: Principal): void {
    const address = remoteAddressOf(principal);
    if (address !== '') this.context.node.usageMeter.renewals.record(id, { address, atMs: this.env.clock.nowMs() });
  }

  status(): ReturnType<Backend['status']> {
    const { node } = this.context;
    return { status: node.status(), health: node.health };
  }

  findUnreadyReason(): Promise<string | undefined> {
    return this.trackWait(new Promise((resolve) => this.context.node.checkReadiness(resolve)));
  }

  /** Ends all watches, and every later one, with `UNAVAILABLE`. Each request that can wait without end waits on one. */
  endWatches(): void {
    this.watchRunner.endAll();
  }

  /** Fails all pending calls and ends all watches with `UNAVAILABLE`. Call it once the node has stopped. */
  close(): void {
    this.queryRunner.close();
    this.authenticator.close();
    this.watchRunner.isClosed = true;
    this.callerPool.close(stoppedError().message);
    this.engines.close();
    this.watchRunner.deliver();
  }

  private trackWait<T>(promise: Promise<T>): Promise<T> {
    const { waitTracker } = this.context;
    if (waitTracker === undefined) return promise;
    waitTracker.beginWait();
    return promise.finally(() => waitTracker.endWait());
  }
}

/**
 * Converts CLOSED to UNAVAILABLE. An engine is closed during a call only when the node stops, and the caller
 * should then try another node.
 */
function closedToUnavailable(error: KvorumError): KvorumError {
  if (error.code !== 'CLOSED') return error;
  const { outcome } = error;
  const effect = outcome === 'unknown' ? '; the request may have taken effect' : '; try another node';
  return new KvorumError('UNAVAILABLE', `this node is stopping${effect}`, { outcome, cause: error });
}
