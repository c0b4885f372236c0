// Token checks, logins and authorization for the HTTP and etcd APIs, as promises over the node's access
// control.

import { toBytes } from '../base/bytes.js';
import { KvorumError } from '../base/errors.js';
import { errorFromResponse, retryActionFor } from '../client/internal.js';
import { accessLimits } from '../kv/access/model.js';
import { isValidAccessName } from '../kv/access/validation.js';
import { commandLevels } from '../kv/format-level.js';
import type { Requester } from '../server/access/authorizer.js';
import { loginFailedMessage } from '../server/access/logins.js';
import type { Rights } from '../server/access/rights.js';
import { anonymousPrincipal, type Principal, type ResponseFrame } from '../server/api/caller.js';
import type { LoginRequest } from '../wire/clients/requests.js';
import type { LoginOptions, LoginResult } from './backend.js';
import { stoppedError, type GatewayContext } from './context.js';
import { PrincipalCaller } from './local-callers.js';

/** The default timeout of a login, and the longest wait for a leader. */
const loginTimeoutMs = 10_000;
const retryMs = 100;

export class GatewayAuthenticator {
  private readonly context: GatewayContext;
  /** Fails a pending call. */
  private readonly pendingRejects = new Set<(error: KvorumError) => void>();
  private isClosed = false;

  constructor(context: GatewayContext) {
    this.context = context;
  }

  authenticate(token: string, address: string): Promise<Principal> {
    return this.callWithCallback((done) => this.context.node.access.authenticate(token, address, done));
  }

  authorize(requester: Requester, rights: Rights): Promise<undefined> {
    return this.callWithCallback((done) => this.context.node.access.authorize(requester, rights, done));
  }

  /** Retries while there is no leader. */
  async login(user: string, text: string, address: string, options: LoginOptions = {}): Promise<LoginResult> {
    const { clock, timers } = this.context.env;
    const password = toBytes(text);
    // No user has such a name or password, so a quick refusal reveals nothing.
    if (!isValidAccessName(user) || password.length === 0 || password.length > accessLimits.passwordBytesMax) {
      throw new KvorumError('DENIED', loginFailedMessage);
    }
    const deadlineMs = clock.nowMs() + (options.timeoutMs ?? loginTimeoutMs);
    let retryUntilMs = Infinity;
    for (;;) {
      const timeoutMs = Math.max(1, Math.ceil(deadlineMs - clock.nowMs()));
      const frame = { kind: 'login', requestId: 1, timeoutMs, user, password } as const;
      // A leader that does not know sliding logins would close the link over the extra field.
      const formatLevel = this.context.node.stateMachine?.formatLevel ?? 0;
      const isSliding = options.isSliding === true && formatLevel >= commandLevels.slidingLogin;
      const response = await this.send(isSliding ? { ...frame, isSliding } : frame, address);
      if (response.kind === 'loggedIn') return { token: response.token, expiresMs: response.expiresMs };
      if (response.kind !== 'error') throw new KvorumError('PROTOCOL', `a login got the response ${response.kind}`);
      const { code, message } = response;
      retryUntilMs = Math.min(retryUntilMs, deadlineMs, clock.nowMs() + loginTimeoutMs);
      if (retryActionFor(code, false, false) !== 'retry' || clock.nowMs() + 2 * retryMs >= retryUntilMs) {
        throw errorFromResponse(code === 'NOT_LEADER' ? 'UNAVAILABLE' : code, message, 'none');
      }
      await this.callWithCallback<undefined>((done) => timers.set(retryMs, () => done(undefined)));
    }
  }

  /** Fails all pending calls. */
  close(): void {
    this.isClosed = true;
    for (const fail of this.pendingRejects) fail(stoppedError());
  }

  /** Each login has its own caller, which carries the client's address to the leader. */
  private async send(frame: LoginRequest, address: string): Promise<ResponseFrame> {
    const { node } = this.context;
    const caller = new PrincipalCaller(anonymousPrincipal, address);
    try {
      return await this.callWithCallback<ResponseFrame>((done) => {
        caller.responseHandlers.set(frame.requestId, done);
        node.handleRequest(caller, frame);
      });
    } finally {
      node.localRequests.release(caller);
    }
  }

  private callWithCallback<T>(start: (done: (result: T | KvorumError) => void) => void): Promise<T> {
    const { waitTracker } = this.context;
    return new Promise((resolve, reject) => {
      if (this.isClosed) throw stoppedError();
      const done = (result: T | KvorumError): void => {
        if (!this.pendingRejects.delete(done)) return;
        waitTracker?.endWait();
        if (result instanceof KvorumError) reject(result);
        else resolve(result);
      };
      this.pendingRejects.add(done);
      waitTracker?.beginWait();
      start(done);
    });
  }
}
