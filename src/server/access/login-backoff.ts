// Slows down password guessing. Failures count per address and user together, so guesses from one address do
// not lock the user out elsewhere. A repeated password is no new guess and counts once, so an instance that retries an
// old password does not lock out the others at its address.

import { exponentialBackoffMs } from '../../base/backoff.js';
import type { ByteString } from '../../base/bytes.js';
import type { Clock, Millis } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';

/** The number of consecutive failures that cause no delay. Each further failure doubles the delay. */
const failuresBeforeDelay = 4;
const delayMsMin = 1_000;
const delayMsMax = 60_000;
const forgetAfterMs = 15 * 60_000;
const failureEntriesMax = 10_000;
const wrongDigestsMax = 8;

interface LoginFailures {
  readonly count: number;
  readonly lastFailureMs: Millis;
  /** The keyed digests of the latest wrong passwords. A digest covers the stored hash, so it never becomes right. */
  readonly wrongDigests: readonly ByteString[];
}

export class LoginBackoff {
  private readonly clock: Pick<Clock, 'nowMs'>;
  /** In the order of their last failure. */
  private readonly failuresByKey = new Map<string, LoginFailures>();

  constructor(clock: Pick<Clock, 'nowMs'>) {
    this.clock = clock;
  }

  /** `OVERLOADED` while the next attempt must wait, otherwise `undefined`. */
  findBackoffError(address: string, user: string): KvorumError | undefined {
    const found = this.failuresByKey.get(failureKey(address, user));
    if (found === undefined || found.count <= failuresBeforeDelay) return undefined;
    const delayMs = exponentialBackoffMs(found.count - failuresBeforeDelay - 1, delayMsMin, delayMsMax);
    const leftMs = found.lastFailureMs + delayMs - this.clock.nowMs();
    if (leftMs <= 0) return undefined;
    const message = `too many failed logins for this user from this address; retry in ${Math.ceil(leftMs / 1_000)} s`;
    return new KvorumError('OVERLOADED', message);
  }

  /** Whether this password has already counted as a failure. */
  isRepeatedFailure(address: string, user: string, digest: ByteString): boolean {
    return this.failuresByKey.get(failureKey(address, user))?.wrongDigests.includes(digest) === true;
  }

  recordFailure(address: string, user: string, digest: ByteString): void {
    if (this.isRepeatedFailure(address, user, digest)) return;
    const key = failureKey(address, user);
    const lastFailureMs = this.clock.nowMs();
    const before = this.failuresByKey.get(key);
    const count = before === undefined || lastFailureMs - before.lastFailureMs > forgetAfterMs ? 1 : before.count + 1;
    const wrongDigests = [...(before?.wrongDigests ?? []), digest].slice(-wrongDigestsMax);
    this.failuresByKey.delete(key);
    this.failuresByKey.set(key, { count, lastFailureMs, wrongDigests });
    const [oldest = key] = this.failuresByKey.keys();
    if (this.failuresByKey.size > failureEntriesMax) this.failuresByKey.delete(oldest);
  }

  /** A right password may have counted on arrival, because scrypt accepts several forms, such as with trailing zeros. */
  recordSuccess(address: string, user: string, digest: ByteString): void {
    const key = failureKey(address, user);
    const before = this.failuresByKey.get(key);
    if (before === undefined) return;
    const wrongDigests = before.wrongDigests.filter((wrong) => wrong !== digest);
    this.failuresByKey.set(key, { ...before, count: 0, wrongDigests });
  }
}

function failureKey(address: string, user: string): string {
  return `${address} ${user}`;
}
