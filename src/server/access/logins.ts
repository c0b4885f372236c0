// Logins, on the leader: checks a password, then proposes the command that adds the token. Passwords are
// hashed one at a time, because the log's syncs share the thread pool. An unknown user costs the same as a
// wrong password and gets the same response.

import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { isSameHash, extractSalt } from '../../certificates/passwords.js';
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
import { unconfirmedMessage } from './freshness-guard.js';
import type { AccessGate } from './gate.js';
import { LoginBackOff } from './login-back-off.js';
import type { PasswordHasher } from './password-hashers.js';
import { requiredRights } from './rights.js';

interface Login {
  readonly caller: Caller;
  readonly frame: LoginRequest;
  readonly address: string;
  readonly deadlineMs: number;
}

interface ProposedLogin extends Login {
  readonly term: Term;
  readonly token: Token;
  readonly tokenText: string;
}

/** Limits on queued logins, in total and per remote address. */
const queuedLoginsMax = 256;
const queuedLoginsPerAddressMax = 64;

export const loginFailedMessage = 'the login failed: the user name or the password is wrong';

export class Logins {
  private readonly replica: ReplicaHandle;
  private readonly gate: AccessGate;
  private readonly hasher: PasswordHasher;
  private readonly backOff: LoginBackOff;
  private readonly queuedLogins: Login[] = [];
  private isHashing = false;
  private isHalted = false;
  /** By log index. */
  private readonly proposedByIndex = new Map<LogIndex, ProposedLogin>();

  constructor(replica: ReplicaHandle, gate: AccessGate, hasher: PasswordHasher) {
    this.replica = replica;
    this.gate = gate;
    this.hasher = hasher;
    this.backOff = new LoginBackOff(replica.context.env.clock);
  }

  request(caller: Caller, frame: LoginRequest): void {
    const { address } = caller;
    const deadlineMs = this.replica.context.env.clock.nowMs() + frame.timeoutMs;
    const login = { caller, frame, address, deadlineMs };
    if (!this.replica.acceptsWrites()) return fail(login, this.replica.notLeader());
    // The ReadIndex round ensures that this node has applied any recent password change or format upgrade.
    this.gate.freshness.awaitFresh(frame.timeoutMs / 2, frame.password.length, (isConfirmed) => {
      const error = isConfirmed ? this.findRejection(login) : new KvorumError('UNAVAILABLE', unconfirmedMessage);
      if (error !== undefined) return fail(login, error);
      this.queuedLogins.push(login);
      this.checkNext();
    });
  }

  applied(index: LogIndex, term: Term, [result]: readonly CommandResult[]): void {
    const login = this.proposedByIndex.size === 0 ? undefined : this.proposedByIndex.get(index);
    if (login === undefined) return;
    this.proposedByIndex.delete(index);
    if (term !== login.term) return fail(login, this.replica.notLeader());
    if (result?.code === 'DENIED') return this.deny(login);
    if (result?.code !== 'OK') {
      const message = `the cluster has reached its limit of ${accessLimits.tokensMax} tokens; revoke some`;
      return fail(login, new KvorumError('TOO_LARGE', message));
    }
    const { caller, frame, address, tokenText, token } = login;
    const principal = { name: caller.principal.name, tokenId: token.id };
    const rights = requiredRights(frame);
    this.gate.authorizer.observe?.({
      principal,
      address,
      user: frame.user,
      rights,
      outcome: 'applied',
      result,
    });
    caller.respond({ kind: 'loggedIn', requestId: frame.requestId, token: tokenText, expiresMs: token.expiresMs });
  }

  /**
   * Fails the pending logins. A token that was already proposed may still be committed, but no client ever
   * receives it, and it expires.
   */
  leadershipEnded(): void {
    const logins = [...this.queuedLogins.splice(0), ...this.proposedByIndex.values()];
    this.proposedByIndex.clear();
    for (const login of logins) fail(login, this.replica.notLeader());
  }

  halt(): void {
    this.isHalted = true;
  }

  private findRejection({ address, frame }: Login): KvorumError | undefined {
    const { formatLevel, software } = this.replica.context;
    if (formatLevel < software.commandLevels.login) return unsupportedError('login');
    const ofAddress = address === '' ? 0 : this.queuedLogins.filter((other) => other.address === address).length;
    if (this.queuedLogins.length >= queuedLoginsMax || ofAddress >= queuedLoginsPerAddressMax) {
      const message = `too many logins are waiting (the limit is ${queuedLoginsMax}, and ${queuedLoginsPerAddressMax} per address); retry later, and reuse tokens`;
      return new KvorumError('OVERLOADED', message);
    }
    return this.backOff.errorFor(address, frame.user);
  }

  private checkNext(): void {
    const { clock, timers } = this.replica.context.env;
    while (!this.isHashing && !this.isHalted) {
      const login = this.queuedLogins.shift();
      if (login === undefined) return;
      const { caller, frame, address, deadlineMs } = login;
      const isAbandoned = caller.isGone || caller.isCancelled(frame.requestId) || clock.nowMs() >= deadlineMs;
      // The back-off is checked again, or guesses that were queued together would all be tried.
      const error = isAbandoned
        ? new KvorumError('OVERLOADED', 'the login timed out while waiting behind other logins; retry later')
        : this.backOff.errorFor(address, frame.user);
      if (error !== undefined) {
        fail(login, error);
        continue;
      }
      const stored = this.gate.authorizer.table.users.get(frame.user)?.passwordHash;
      this.isHashing = true;
      const done = (hash: ByteString | undefined): void => void timers.defer(() => this.onHashed(login, stored, hash));
      this.hasher(frame.password, extractSalt(stored), done, this.queuedLogins.length > 0);
    }
  }

  private onHashed(login: Login, stored: ByteString | undefined, hash: ByteString | undefined): void {
    this.isHashing = false;
    if (this.isHalted) return;
    if (hash === undefined) fail(login, new KvorumError('UNAVAILABLE', 'cannot hash the password; retry'));
    else if (stored !== undefined && isSameHash(stored, hash)) this.propose(login, stored);
    else this.deny(login);
    this.checkNext();
  }

  private propose(login: Login, passwordHash: ByteString): void {
    const { env, loop, formatLevel } = this.replica.context;
    const { user } = login.frame;
    this.backOff.succeeded(login.address, user);
    if (!this.replica.acceptsWrites()) return fail(login, this.replica.notLeader());
    const { id, sha256, text: tokenText } = mintToken(env.entropy);
    const createdMs = Math.floor(env.clock.wallMs());
    const expiresMs = createdMs + accessLimits.loginTtlMs;
    const token = { id, user, sha256, createdMs, expiresMs, note: '', isLogin: true };
    const command = encodeCommand({ kind: 'login', token, passwordHash });
    const payload = encodeEntryPayload(this.replica.clusterClock.stamp(), formatLevel, [command]);
    const result = loop.step({ kind: 'propose', proposals: [{ kind: 'command', payload }] })?.proposal;
    if (result?.accepted === true)
      this.proposedByIndex.set(result.firstIndex, { ...login, term: result.term, token, tokenText });
    else fail(login, new KvorumError('OVERLOADED', "the leader's log is not accepting entries now; retry"));
  }

  private deny(login: Login): void {
    const { caller, frame, address } = login;
    const { authorizer } = this.gate;
    this.backOff.failed(address, frame.user);
    authorizer.observe?.({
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
