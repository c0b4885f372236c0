// Verifies the passwords of logins. Passwords are hashed one at a time, because the log's syncs share the thread
// pool. Logins with the same user and password share one hash, and a password that was right is remembered. An
// unknown user costs the same as a wrong password.

import { createHmac } from 'node:crypto';
import type { ByteString } from '../../base/bytes.js';
import type { Clock, Entropy, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { FairQueue } from '../../base/fair-queue.js';
import { extractSalt, isSameHash } from '../../certificates/passwords.js';
import { accessLimits, type AccessView } from '../../kv/access/model.js';
import { LoginBackoff } from './login-backoff.js';
import type { PasswordHasher } from './password-hashers.js';

export interface PasswordAttempt {
  readonly user: string;
  readonly password: Uint8Array;
  /** Empty for this machine. */
  readonly address: string;
  /** Whether the client no longer waits for the result. */
  isAbandoned(): boolean;
  /** Called once, with the stored hash that the password matches, `undefined` if it is wrong, or an error. */
  done(result: ByteString | undefined | KvorumError): void;
}

export interface PasswordChecksOptions {
  readonly table: Pick<AccessView, 'users'>;
  readonly hasher: PasswordHasher;
  readonly env: { readonly clock: Clock; readonly entropy: Entropy; readonly timers: Pick<Timers, 'defer'> };
}

/** The attempts that wait for one hash. */
interface PendingHash {
  readonly digest: ByteString;
  readonly user: string;
  readonly password: Uint8Array;
  readonly storedHash: ByteString | undefined;
  /** Another password is known to be right, so the attempts have counted as failures already. */
  readonly isKnownWrong: boolean;
  attempts: PasswordAttempt[];
}

/** A password that was right. It holds only while the user's hash is `stored`. */
interface VerifiedPassword extends Pick<PendingHash, 'digest' | 'storedHash'> {
  wrongGuessCount: number;
}

/**
 * A remembered password is forgotten after this many wrong guesses. They are answered without a hash, and the
 * back-off is per address, so nothing else would limit the guesses of many addresses.
 */
export const cachedWrongGuessesMax = 100;

/** Limits on the different passwords that wait to be hashed, and on the attempts that wait for one of them. */
export const passwordCheckLimits = { checksMax: 4_096, addressChecksMax: 1_024, attemptsMax: 16_384 } as const;

export class PasswordChecks {
  private readonly options: PasswordChecksOptions;
  private readonly backoff: LoginBackoff;
  /** By the address of the first attempt. */
  private readonly queue = new FairQueue<PendingHash>();
  /** The queued checks and the running one. */
  private readonly checksByDigest = new Map<ByteString, PendingHash>();
  /** The last right password of each user, oldest first. */
  private readonly verifiedByUser = new Map<string, VerifiedPassword>();
  /** The key of the digests. It never leaves this process. */
  private digestKey: Uint8Array | undefined;
  private attemptCount = 0;
  private isHashing = false;
  private isHalted = false;

  constructor(options: PasswordChecksOptions) {
    this.options = options;
    this.backoff = new LoginBackoff(options.env.clock);
  }

  verify(attempt: PasswordAttempt): void {
    const { user, password, address } = attempt;
    // The back-off also refuses the right password, or guessing could continue at full speed.
    const delayed = this.backoff.findBackoffError(address, user);
    if (delayed !== undefined) return attempt.done(delayed);
    const storedHash = this.options.table.users.get(user)?.passwordHash;
    const digest = this.digestAttempt(attempt, storedHash);
    if (this.backoff.isRepeatedFailure(address, user, digest)) return attempt.done(undefined);
    const verified = this.verifiedByUser.get(user);
    const isKnown = verified !== undefined && verified.storedHash === storedHash;
    if (isKnown && isSameHash(verified.digest, digest)) return this.succeed(attempt, storedHash, digest);
    // The missing quick response already shows that this guess is wrong, so it counts even if it is never hashed.
    if (isKnown) this.backoff.recordFailure(address, user, digest);
    if (isKnown && ++verified.wrongGuessCount >= cachedWrongGuessesMax) this.verifiedByUser.delete(user);
    const shared = this.checksByDigest.get(digest);
    if (this.isFull(address, shared)) return attempt.done(queueFullError());
    this.attemptCount++;
    if (shared !== undefined) return void shared.attempts.push(attempt);
    const check = { digest, user, password, storedHash, isKnownWrong: isKnown, attempts: [attempt] };
    this.checksByDigest.set(digest, check);
    this.queue.add(address, check);
    this.hashNext();
  }

  /** Fails the attempts that wait in the queue. */
  failQueued(error: KvorumError): void {
    for (const check of this.queue.take(Infinity)) for (const attempt of this.takeAttempts(check)) attempt.done(error);
  }

  halt(): void {
    this.isHalted = true;
  }

  private digestAttempt({ user, password }: PasswordAttempt, stored: ByteString | undefined): ByteString {
    this.digestKey ??= this.options.env.entropy.bytes(32);
    const hmac = createHmac('sha256', this.digestKey).update(JSON.stringify([user, stored]));
    return hmac.update(password).digest().toString('latin1');
  }

  private isFull(address: string, shared: PendingHash | undefined): boolean {
    const { checksMax, addressChecksMax, attemptsMax } = passwordCheckLimits;
    if (shared !== undefined) return this.attemptCount >= attemptsMax;
    return this.queue.size >= checksMax || (address !== '' && this.queue.countInGroup(address) >= addressChecksMax);
  }

  private hashNext(): void {
    const { hasher, env } = this.options;
    while (!this.isHashing && !this.isHalted) {
      const [check] = this.queue.take(1);
      if (check === undefined) return;
      const attempts = this.takeAttempts(check).filter((attempt) => this.admitOrFailAttempt(check, attempt));
      if (attempts.length === 0) continue;
      check.attempts = attempts;
      this.attemptCount += attempts.length;
      this.checksByDigest.set(check.digest, check);
      this.isHashing = true;
      const done = (hash: ByteString | undefined): void => env.timers.defer(() => this.onHashed(check, hash));
      hasher(check.password, extractSalt(check.storedHash), done, this.queue.size > 0);
    }
  }

  /** Fails the attempt if it is not. The back-off is checked again, or guesses that queued together would all be tried. */
  private admitOrFailAttempt({ isKnownWrong }: PendingHash, attempt: PasswordAttempt): boolean {
    let error = isKnownWrong ? undefined : this.backoff.findBackoffError(attempt.address, attempt.user);
    if (attempt.isAbandoned())
      error = new KvorumError('OVERLOADED', 'the login timed out while waiting behind other logins; retry later');
    if (error !== undefined) attempt.done(error);
    return error === undefined;
  }

  private onHashed(check: PendingHash, hash: ByteString | undefined): void {
    this.isHashing = false;
    if (this.isHalted) return;
    const { user, digest, storedHash, isKnownWrong } = check;
    const isRight = hash !== undefined && storedHash !== undefined && isSameHash(storedHash, hash);
    if (isRight) this.cacheVerified(user, { digest, storedHash, wrongGuessCount: 0 });
    for (const attempt of this.takeAttempts(check)) {
      if (hash === undefined) attempt.done(new KvorumError('UNAVAILABLE', 'cannot hash the password; retry'));
      else if (isRight) this.succeed(attempt, storedHash, digest);
      else if (this.admitOrFailAttempt(check, attempt)) {
        if (!isKnownWrong) this.backoff.recordFailure(attempt.address, user, digest);
        attempt.done(undefined);
      }
    }
    this.hashNext();
  }

  private takeAttempts({ digest, attempts }: PendingHash): PasswordAttempt[] {
    this.checksByDigest.delete(digest);
    this.attemptCount -= attempts.length;
    return attempts;
  }

  private succeed(attempt: PasswordAttempt, stored: ByteString | undefined, digest: ByteString): void {
    this.backoff.recordSuccess(attempt.address, attempt.user, digest);
    attempt.done(stored);
  }

  private cacheVerified(user: string, verified: VerifiedPassword): void {
    this.verifiedByUser.delete(user);
    this.verifiedByUser.set(user, verified);
    const [oldest = user] = this.verifiedByUser.keys();
    if (this.verifiedByUser.size > accessLimits.usersMax) this.verifiedByUser.delete(oldest);
  }
}

function queueFullError(): KvorumError {
  const { checksMax, addressChecksMax, attemptsMax } = passwordCheckLimits;
  const message = `too many logins are waiting (the limits are ${checksMax} different passwords, ${addressChecksMax} per address, and ${attemptsMax} logins); retry later, and reuse tokens`;
  return new KvorumError('OVERLOADED', message);
}
