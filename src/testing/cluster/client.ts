// The test cluster's clients: the public client on the production engine, each on its own virtual machine.
// The engine subclass only keeps virtual time running while a call is pending, and traces calls. It changes
// no request or response.

import { fromByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { KvorumClient } from '../../client/client.js';
import type { Connection } from '../../client/engine/connection.js';
import { ClientEngine, type EngineOptions } from '../../client/engine/engine.js';
import type { ClientEnv } from '../../client/engine/env.js';
import { isFinalRejection } from '../../client/engine/failures.js';
import type { EngineCallback, EngineRequest, EngineResult } from '../../client/engine/requests.js';
import { disposedError, type PendingCalls, type VirtualTime } from './time.js';

/** What the test cluster provides to its client engines. */
export interface ClientContext {
  readonly time: VirtualTime;
  readonly pendingCalls: PendingCalls;
  /** Adds a line to the trace. */
  readonly trace: (clientName: string, what: string) => void;
  readonly isDisposed: () => boolean;
}

const decoder = new TextDecoder();

export class TestClientEngine extends ClientEngine {
  readonly name: string;
  private readonly testContext: ClientContext;
  /** The latest connection to each address. */
  private readonly connectionByAddress = new Map<string, Connection>();
  private isClosing = false;
  private isDead = false;
  /** The calls and waits of this client that keep virtual time running. */
  private timeHoldCount = 0;

  constructor(name: string, context: ClientContext, env: ClientEnv, options: EngineOptions) {
    super(env, options);
    this.name = name;
    this.testContext = context;
  }

  /** Whether the client has been closed or denied access, so that it is not going to connect. */
  get hasGivenUp(): boolean {
    const isDenied = ({ state, lastError }: Connection): boolean => state !== 'ready' && isFinalRejection(lastError);
    return this.isClosing || [...this.connectionByAddress.values()].some(isDenied);
  }

  /** The leader that the node at `address` has named, if the client is connected to that node. */
  leaderIdReportedBy(address: string): string | undefined {
    const connection = this.connectionByAddress.get(address);
    return connection?.state === 'ready' ? connection.leaderId : undefined;
  }

  override onReady(connection: Connection): void {
    this.connectionByAddress.set(connection.address, connection);
    super.onReady(connection);
  }

  override onConnectionLost(...parameters: Parameters<ClientEngine['onConnectionLost']>): void {
    this.connectionByAddress.set(parameters[0].address, parameters[0]);
    super.onConnectionLost(...parameters);
  }

  protected override wrapCallback(request: EngineRequest, done: EngineCallback): EngineCallback {
    const { trace, isDisposed } = this.testContext;
    const description = formatForTrace(requestFormatters, request);
    this.beginCallerWait();
    trace(this.name, description);
    return (result) => {
      this.endCallerWait();
      const isGone = KvorumError.is(result, 'CLOSED') && isDisposed();
      trace(
        this.name,
        `  ${description}: ${KvorumError.is(result) ? result.code : formatForTrace(responseFormatters, result)}`,
      );
      done(isGone ? closedError(result) : result);
    };
  }

  override beginCallerWait(): void {
    if (this.isDead) return;
    this.timeHoldCount += 1;
    this.testContext.time.beginCall();
  }

  override endCallerWait(): void {
    if (this.isDead) return;
    this.timeHoldCount -= 1;
    this.testContext.time.endCall();
  }

  /** The calls of a dead process never complete, so they must not keep virtual time running. */
  onProcessDied(): void {
    while (this.timeHoldCount > 0) this.endCallerWait();
    this.isDead = true;
  }

  override close(done: () => void): void {
    const { trace } = this.testContext;
    this.isClosing = true;
    this.beginCallerWait();
    trace(this.name, 'closes');
    super.close(() => {
      this.endCallerWait();
      done();
    });
  }
}

/** Creates the public client on `engine`, and registers every promise that it returns with `calls`. */
export function createTrackedClient(
  engine: ClientEngine,
  timeoutMs: number,
  calls: PendingCalls,
  hasToken: boolean,
): KvorumClient {
  const client = new KvorumClient(engine, timeoutMs, (done) => done(), engine, undefined, hasToken);
  for (const name of Object.getOwnPropertyNames(KvorumClient.prototype)) {
    const method: unknown = Reflect.get(client, name);
    if (name === 'constructor' || typeof method !== 'function') continue;
    const value = trackMethodCalls(method, client, calls);
    Object.defineProperty(client, name, { value, configurable: true, writable: true });
  }
  return client;
}

type Method = (...parameters: unknown[]) => unknown;

/**
 * Wraps a method so that the promise it returns, or the promises of a returned range, are registered with
 * `calls`.
 */
function trackMethodCalls(method: unknown, owner: object, calls: PendingCalls): Method {
  return (...parameters) => {
    const result = calls.track(() => Reflect.apply(method as Method, owner, parameters));
    const isRange = typeof result === 'object' && result !== null && Symbol.asyncIterator in result;
    return isRange ? trackRangeCalls(result, calls) : result;
  };
}

/**
 * Wraps a range or its iterator so that its methods' promises are registered with `calls`. The methods run on
 * the original object, so their internal promises are not registered.
 */
function trackRangeCalls(range: object, calls: PendingCalls): object {
  return new Proxy(range, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name, target);
      const isMethod = typeof value === 'function' && name !== 'constructor';
      return isMethod ? trackMethodCalls(value, target, calls) : value;
    },
  });
}

function closedError(cause: KvorumError): KvorumError {
  const { code, message } = disposedError();
  return new KvorumError(code, message, { outcome: cause.outcome, cause });
}

/** The trace text of some kinds of a union. The others are shown by their kind. */
type TraceFormatters<T extends { readonly kind: string }> = {
  readonly [Kind in T['kind']]?: (given: Extract<T, { kind: Kind }>) => string;
};

const requestFormatters: TraceFormatters<EngineRequest> = {
  write: ({ operation }) =>
    operation.kind === 'put' || operation.kind === 'delete'
      ? `${operation.kind} ${formatKey(operation.key)}`
      : operation.kind,
  get: ({ key }) => `get ${formatKey(key)}`,
  history: ({ key }) => `history ${formatKey(key)}`,
  range: ({ start }) => `range from ${formatKey(start)}`,
  count: ({ start }) => `count from ${formatKey(start)}`,
  changes: ({ start }) => `changes from ${formatKey(start)}`,
  readTransaction: () => 'transaction',
  revisionAt: ({ wallTimeMs }) => `revision at ${new Date(wallTimeMs).toISOString()}`,
  leases: ({ after }) => `leases after ${after}`,
  leaseTimes: ({ leases }) => `time left of ${leases.length} leases`,
  leaseKeys: ({ leaseId }) => `keys of lease ${leaseId}`,
  raiseFormat: ({ level }) => `upgrade the format level to ${level}`,
  changeMember: ({ change, nodeId }) => `${change} member ${nodeId}`,
  join: ({ name }) => `node ${name} joins`,
};

const responseFormatters: TraceFormatters<EngineResult> = {
  written: ({ code, revision }) => `${code} at revision ${revision}`,
  getResponse: ({ record, revision }) =>
    `${record === undefined ? 'nothing' : `revision ${record.modRevision}`} at revision ${revision}`,
  leases: ({ leases }) => `${leases.length} leases`,
  leaseTimes: ({ leases }) => `${leases.length} leases`,
  leaseKeys: ({ keys }) => `${keys.length} keys`,
  changesResponse: ({ changes }) => `${changes.length} changes`,
  revisionAtResponse: ({ revision }) => `revision ${revision}`,
  transacted: ({ revision }) => `transaction done at revision ${revision}`,
};

function formatForTrace<T extends { readonly kind: string }>(texts: TraceFormatters<T>, given: T): string {
  const text = texts[given.kind as T['kind']] as ((given: T) => string) | undefined;
  return text?.(given) ?? given.kind;
}

function formatKey(key: string): string {
  return JSON.stringify(decoder.decode(fromByteString(key.slice(0, 60))));
}
