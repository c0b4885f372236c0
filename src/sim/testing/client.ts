// The test cluster's clients: the public client on the production engine, each on its own virtual machine.
// The engine subclass only keeps virtual time running while a call is pending, and traces calls. It changes
// no request or response.

import { assertNever } from '../../base/assert.js';
import { fromByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { KvorumClient } from '../../client/client.js';
import { ClientEngine, type EngineOptions } from '../../client/engine/engine.js';
import type { ClientEnv } from '../../client/engine/env.js';
import type { EngineDone, EngineRequest } from '../../client/engine/requests.js';
import { disposedError, type OpenCalls, type VirtualTime } from './time.js';

/** What the test cluster provides to its client engines. */
export interface ClientContext {
  readonly time: VirtualTime;
  readonly calls: OpenCalls;
  /** Adds a line to the trace. */
  readonly trace: (clientName: string, what: string) => void;
  readonly isDisposed: () => boolean;
}

const decoder = new TextDecoder();

export class AwaitedEngine extends ClientEngine {
  private readonly name: string;
  private readonly testContext: ClientContext;

  constructor(name: string, context: ClientContext, env: ClientEnv, options: EngineOptions) {
    super(env, options);
    this.name = name;
    this.testContext = context;
  }

  protected override beginCall(request: EngineRequest, done: EngineDone): EngineDone {
    const { time, trace, isDisposed } = this.testContext;
    const description = describeRequest(request);
    time.begin();
    trace(this.name, description);
    return (result) => {
      time.end();
      const isGone = KvorumError.is(result, 'CLOSED') && isDisposed();
      trace(
        this.name,
        `  ${description}: ${KvorumError.is(result) ? result.code : describeResponse(result)}`,
      );
      done(isGone ? closedWith(result) : result);
    };
  }

  override beginWait(): void {
    this.testContext.time.begin();
  }

  override endWait(): void {
    this.testContext.time.end();
  }

  override close(done: () => void): void {
    const { time, trace } = this.testContext;
    time.begin();
    trace(this.name, 'closes');
    super.close(() => {
      time.end();
      done();
    });
  }
}

/** Creates the public client on `engine`, and registers every promise that it returns with `calls`. */
export function clientOver(engine: ClientEngine, timeoutMs: number, calls: OpenCalls): KvorumClient {
  const client = new KvorumClient(engine, timeoutMs, (done) => done());
  for (const name of Object.getOwnPropertyNames(KvorumClient.prototype)) {
    const method: unknown = Reflect.get(client, name);
    if (name === 'constructor' || typeof method !== 'function') continue;
    const value = trackedCall(method, client, calls);
    Object.defineProperty(client, name, { value, configurable: true, writable: true });
  }
  return client;
}

type Method = (...parameters: unknown[]) => unknown;

/**
 * Wraps a method so that the promise it returns, or the promises of a returned range, are registered with
 * `calls`.
 */
function trackedCall(method: unknown, owner: object, calls: OpenCalls): Method {
  return (...parameters) => {
    const result = calls.make(() => Reflect.apply(method as Method, owner, parameters));
    const isRange = typeof result === 'object' && result !== null && Symbol.asyncIterator in result;
    return isRange ? trackedRange(result, calls) : result;
  };
}

/**
 * Wraps a range or its iterator so that its methods' promises are registered with `calls`. The methods run on
 * the original object, so their internal promises are not registered.
 */
function trackedRange(range: object, calls: OpenCalls): object {
  return new Proxy(range, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name, target);
      const isMethod = typeof value === 'function' && name !== 'constructor';
      return isMethod ? trackedCall(value, target, calls) : value;
    },
  });
}

function closedWith(cause: KvorumError): KvorumError {
  const { code, message } = disposedError();
  return new KvorumError(code, message, { outcome: cause.outcome, cause });
}

function describeRequest(request: EngineRequest): string {
  switch (request.kind) {
    case 'write': {
      const { operation } = request;
      if (operation.kind === 'put' || operation.kind === 'delete') {
        return `${operation.kind} ${shownKey(operation.key)}`;
      }
      return operation.kind;
    }
    case 'get':
    case 'history':
      return `${request.kind} ${shownKey(request.key)}`;
    case 'range':
    case 'count':
    case 'changes':
      return `${request.kind} from ${shownKey(request.start)}`;
    case 'transaction':
    case 'readTransaction':
      return 'transaction';
    case 'status':
      return 'status';
    case 'revisionAt':
      return `revision at ${new Date(request.wallTimeMs).toISOString()}`;
    case 'leases':
      return `leases after ${request.after}`;
    case 'leaseKeys':
      return `keys of lease ${request.leaseId}`;
    case 'raiseFormat':
      return `upgrade the format level to ${request.level}`;
    case 'members':
    case 'listAccess':
    case 'explainAccess':
    case 'whoami':
    case 'login':
      return request.kind;
    case 'changeMember':
      return `${request.change} member ${request.nodeId}`;
    case 'join':
      return `node ${request.name} joins`;
    default:
      return assertNever(request);
  }
}

function describeResponse(response: Exclude<Parameters<EngineDone>[0], KvorumError>): string {
  switch (response.kind) {
    case 'written':
      return `${response.code} at revision ${response.revision}`;
    case 'got': {
      const found = response.record === undefined ? 'nothing' : `revision ${response.record.modRevision}`;
      return `${found} at revision ${response.revision}`;
    }
    case 'page':
    case 'counted':
    case 'status':
    case 'formatRaised':
    case 'members':
    case 'memberChanged':
    case 'joined':
    case 'accessPage':
    case 'accessExplained':
    case 'identity':
    case 'loggedIn':
      return response.kind;
    case 'leases':
      return `${response.leases.length} leases`;
    case 'leaseKeys':
      return `${response.keys.length} keys`;
    case 'changed':
      return `${response.changes.length} changes`;
    case 'dated':
      return `revision ${response.revision}`;
    case 'transacted':
      return `transaction done at revision ${response.revision}`;
    default:
      return assertNever(response);
  }
}

function shownKey(key: string): string {
  return JSON.stringify(decoder.decode(fromByteString(key.slice(0, 60))));
}
