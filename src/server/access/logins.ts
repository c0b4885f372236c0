// Logins, on the leader: has each password verified (password-checks.ts), then proposes the commands that add the
// tokens, many in one entry. An unknown user and a wrong password get the same response.

import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { FairQueue } from '../../base/fair-queue.js';
import { ScheduledCall } from '../../base/scheduled-call.js';
import { mintToken } from '../../certificates/tokens.js';
import { accessLimits, type Token } from '../../kv/access/model.js';
import type { CommandResult } from '../../kv/commands.js';
import type { LogIndex, Term } from '../../raft/types.js';
import type { LoginRequest } from '../../wire/clients/requests.js';
import { encodeCommand } from '../../wire/commands/command-codec.js';
import { encodeEntryPayload } from '../../wire/commands/entry-codec.js';
import { errorResponse, type Caller } from '../api/caller.js';
import { unsupportedError } from '../api/level-check.js';
import type { ReplicaHandle } from '../replica/services.js';
import { staleAccessTableMessage } from './freshness-guard.js';
import type { AccessGate } from './gate.js';
import { PasswordChecks } from './password-checks.js';
import type { PasswordHasher } from './password-hashers.js';
import { requiredRights } from './rights.js';

interface Login {
  readonly caller: Caller;
  readonly frame: LoginRequest;
  readonly address: string;
}

interface VerifiedLogin extends Login {
  /** The stored hash that the password matched. */
  readonly passwordHash: ByteString;
}

interface ProposedLogin extends VerifiedLogin {
  readonly token: Token;
  readonly tokenText: string;
}

interface ProposedLoginBatch {
  readonly index: LogIndex;
  readonly term: Term;
  readonly proposedMs: number;
  readonly logins: readonly ProposedLogin[];
}

/** Limits on the verified logins that wait for the log, in total and per user. */
const waitingLoginsMax = 32_768;
const userWaitingLoginsMax = 8_192;
const loginsPerLogEntryMax = 128;

/**
 * A login over its user's limit revokes a token, after which all writes in flight must be authorized again. The
 * next logins then wait for this many times the latency of the log, so that those writes can commit.
 */
const pauseToLogLatencyRatio = 4;
const pauseMsMin = 25;
const pauseMsMax = 1_000;

export const loginFailedMessage = 'the login failed: the user name or the password is wrong';

export class Logins {
  private readonly replica: ReplicaHandle;
  private readonly gate: AccessGate;
  private readonly passwords: PasswordChecks;
  /** By user. */
  private readonly waitingLogins = new FairQueue<VerifiedLogin>();
  /** Only one entry is in flight at a time. */
  private proposedBatch: ProposedLoginBatch | undefined;
  private readonly proposalCall = new ScheduledCall(() => {
    if (this.waitingLogins.size > 0) this.propose();
  });
  /** The access revision after the last entry of logins. */
  private accessRevision: number;

  constructor(replica: ReplicaHandle, gate: AccessGate, hasher: PasswordHasher) {
    this.replica = replica;
    this.gate = gate;
    this.passwords = new PasswordChecks({ table: gate.authorizer.table, hasher, env: replica.context.env });
    this.accessRevision = gate.accessRevision;
  }

  handleRequest(caller: Caller, frame: LoginRequest): void {
    const { context } = this.replica;
    const { clock } = context.env;
    const { address } = caller;
    const deadlineMs = clock.nowMs() + frame.timeoutMs;
    const login = { caller, frame, address };
    if (!this.replica.acceptsWrites()) return fail(login, this.replica.notLeaderError());
    // The ReadIndex round ensures that this node has applied any recent password change or format upgrade.
    this.gate.freshnessGuard.awaitFresh(frame.timeoutMs / 2, frame.password.length, (isConfirmed) => {
      if (!isConfirmed) return fail(login, new KvorumError('UNAVAILABLE', staleAccessTableMessage));
      if (context.formatLevel < context.formatSupport.commandLevels.login)
        return fail(login, unsupportedError('login'));
      this.passwords.verify({
        user: frame.user,
        password: frame.password,
        address,
        isAbandoned: () => caller.isGone || caller.isCancelled(frame.requestId) || clock.nowMs() >= deadlineMs,
        done: (result) => {
          if (result instanceof KvorumError) fail(login, result);
          else if (result === undefined) this.deny(login);
          else this.enqueue({ ...login, passwordHash: result });
        },
      });
    });
  }

  onEntryApplied(index: LogIndex, term: Term, results: readonly CommandResult[]): void {
    const { proposedBatch } = this;
    if (proposedBatch?.index !== index) return;
    this.proposedBatch = undefined;
    for (const [at, login] of proposedBatch.logins.entries()) {
      if (term === proposedBatch.term) this.respond(login, results[at]);
      else fail(login, this.replica.notLeaderError());
    }
    const latencyMs = this.replica.context.env.clock.nowMs() - proposedBatch.proposedMs;
    const pauseMs = Math.min(pauseMsMax, Math.max(pauseMsMin, pauseToLogLatencyRatio * latencyMs));
    this.scheduleProposal(this.gate.accessRevision === this.accessRevision ? 0 : pauseMs);
    this.accessRevision = this.gate.accessRevision;
  }

  /**
   * Fails the pending logins. A token that was already proposed may still be committed, but no client ever
   * receives it, and it expires.
   */
  onLeadershipEnded(): void {
    const error = this.replica.notLeaderError();
    const logins = [...this.waitingLogins.take(Infinity), ...(this.proposedBatch?.logins ?? [])];
    this.proposedBatch = undefined;
    this.passwords.failQueued(error);
    for (const login of logins) fail(login, error);
  }

  halt(): void {
    this.proposalCall.halt();
    this.passwords.halt();
  }

  private enqueue(login: VerifiedLogin): void {
    const { user } = login.frame;
    if (this.waitingLogins.size >= waitingLoginsMax || this.waitingLogins.countInGroup(user) >= userWaitingLoginsMax) {
      const message = `too many logins are waiting for the log (the limit is ${waitingLoginsMax}, and ${userWaitingLoginsMax} per user); retry later, and reuse tokens`;
      return fail(login, new KvorumError('OVERLOADED', message));
    }
    this.waitingLogins.add(user, login);
    this.scheduleProposal(0);
  }

  private scheduleProposal(delayMs: number): void {
    if (this.proposedBatch !== undefined) return;
    const { timers } = this.replica.context.env;
    if (delayMs > 0) this.proposalCall.after(timers, delayMs);
    else this.proposalCall.defer(timers);
  }

  private propose(): void {
    if (!this.replica.acceptsWrites()) return this.onLeadershipEnded();
    const { env, loop, formatLevel } = this.replica.context;
    const logins = this.waitingLogins.take(loginsPerLogEntryMax).map((login) => this.issueToken(login));
    const commands = logins.map(({ token, passwordHash }) => encodeCommand({ kind: 'login', token, passwordHash }));
    const payload = encodeEntryPayload(this.replica.clusterClock.nextEntryTimes(), formatLevel, commands);
    const result = loop.step({ kind: 'propose', proposals: [{ kind: 'command', payload }] })?.proposalResult;
    if (result?.accepted === true) {
      this.proposedBatch = { index: result.firstIndex, term: result.term, proposedMs: env.clock.nowMs(), logins };
      return;
    }
    const error = new KvorumError('OVERLOADED', "the leader's log is not accepting entries now; retry");
    for (const login of logins) fail(login, error);
    this.scheduleProposal(pauseMsMin);
  }

  private issueToken(login: VerifiedLogin): ProposedLogin {
    const { env, formatLevel, formatSupport } = this.replica.context;
    const { id, sha256, text: tokenText } = mintToken(env.entropy);
    const createdMs = Math.floor(env.clock.wallMs());
    const expiresMs = createdMs + accessLimits.loginTtlMs;
    const token = { id, user: login.frame.user, sha256, createdMs, expiresMs, note: '', isLogin: true };
    const isSliding = login.frame.isSliding === true && formatLevel >= formatSupport.commandLevels.slidingLogin;
    return { ...login, tokenText, token: isSliding ? { ...token, isSliding } : token };
  }

  private respond(login: ProposedLogin, result: CommandResult | undefined): void {
    if (result?.code === 'DENIED') return this.deny(login);
    if (result?.code !== 'OK') {
      const message = `the cluster has reached its limit of ${accessLimits.tokensMax} tokens; revoke some`;
      return fail(login, new KvorumError('TOO_LARGE', message));
    }
    const { caller, frame, address, tokenText, token } = login;
    const principal = { name: caller.principal.name, tokenId: token.id };
    const rights = requiredRights(frame);
    this.gate.authorizer.observer?.({
      principal,
      address,
      user: frame.user,
      rights,
      outcome: 'applied',
      result,
    });
    caller.respond({ kind: 'loggedIn', requestId: frame.requestId, token: tokenText, expiresMs: token.expiresMs });
  }

  private deny(login: Login): void {
    const { caller, frame, address } = login;
    const { authorizer } = this.gate;
    authorizer.observer?.({
      principal: caller.principal,
      address,
      // A name that is not a user's may be a password that was typed into the wrong field.
      user: authorizer.table.users.has(frame.user) ? frame.user : undefined,
      rights: requiredRights(frame),
      outcome: 'denied',
      denial: { reason: 'user', message: loginFailedMessage },
    });
    fail(login, new KvorumError('DENIED', loginFailedMessage));
  }
}

function fail({ caller, frame }: Login, { code, message }: KvorumError): void {
  caller.respond(errorResponse(frame.requestId, code, message));
}
