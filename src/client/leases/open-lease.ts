// The client's handle on one lease. It schedules the lease's renewals, tracks how long the lease is certain
// to stay alive, and aborts its signal when the lease ends.

import { KvorumError } from '../../base/errors.js';
import type { LeaseId } from '../../kv/commands.js';
import { checkGuard, checkOptions } from '../arguments.js';
import { rejectExtraArguments } from '../calls/extra-arguments.js';
import type { ClientEngine } from '../engine/engine.js';
import { msBetween, type ClockReading } from '../engine/liveness.js';
import type { Timer } from '../engine/timer-queue.js';
import type { CallOptions, Guard, WriteOptions } from '../options.js';
import type { RenewableLease, LeaseRenewer } from './renewer.js';
import type { Lease } from './types.js';
import { defineInspectFields } from '../calls/printable.js';
import { withoutFences } from '../calls/fences.js';

/** The requests and callbacks that a lease needs. */
export interface LeaseCalls {
  /** Waits for the response to the grant, and then revokes the lease. */
  revoke(lease: OpenLease, options: WriteOptions): Promise<void>;
  /** Revokes the lease whether or not the guard holds. Resolves with true if the guard held. */
  revokeAndCheckGuard(lease: OpenLease, guard: Guard, options: CallOptions): Promise<boolean>;
  listKeys(id: LeaseId, options: CallOptions): Promise<readonly string[]>;
  /** The lease is no longer renewed. */
  onEnded(lease: OpenLease): void;
}

/**
 * Fractions of the TTL: when to renew, and how much earlier than the cluster to consider the lease expired.
 */
const renewAfterTtlFraction = 1 / 3;
const expiryMarginTtlFraction = 1 / 10;
/** Renewals due within this fraction of the TTL, and at most `renewalBatchWindowMsMax`, share one write. */
const renewalBatchTtlFraction = 1 / 30;
const renewalBatchWindowMsMax = 100;

export class OpenLease implements Lease, RenewableLease {
  readonly id: LeaseId;
  readonly ttlMs: number;
  /** Resolves when the grant completes: with its error, or `undefined` on success. */
  readonly grantError: Promise<KvorumError | undefined>;
  readonly #engine: ClientEngine;
  readonly #renewer: LeaseRenewer;
  readonly #calls: LeaseCalls;
  readonly #timer: Timer;
  /** When the last successful grant or renewal was sent. */
  #lastRenewalSentAt: ClockReading;
  /** Why the lease ended. */
  #endError: KvorumError | undefined;
  /** Created on first access to `signal`. */
  #controller: AbortController | undefined;
  #isGranted: boolean;

  /** `granting`: the grant request, if it is still in flight. */
  constructor(
    engine: ClientEngine,
    renewer: LeaseRenewer,
    calls: LeaseCalls,
    lease: { readonly id: LeaseId; readonly ttlMs: number; readonly sentAt: ClockReading },
    granting?: Promise<unknown>,
  ) {
    this.#engine = engine;
    this.#renewer = renewer;
    this.#calls = calls;
    this.id = lease.id;
    this.ttlMs = lease.ttlMs;
    this.#lastRenewalSentAt = lease.sentAt;
    this.#timer = engine.createTimer(() => this.#onTimer());
    this.#scheduleTimer(this.ttlMs * renewAfterTtlFraction);
    this.#isGranted = granting === undefined;
    this.grantError = Promise.resolve(granting).then(
      () => void (this.#isGranted = true),
      (error: unknown) => {
        // Calls reject only with `KvorumError`.
        const grantError = error as KvorumError;
        this.close(grantError);
        return grantError;
      },
    );
  }

  /** Whether the grant succeeded, even if the lease has ended since. */
  get isGranted(): boolean {
    return this.#isGranted;
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (!this.isAlive) this.#controller.abort(this.#endError);
    }
    return this.#controller.signal;
  }

  get isAlive(): boolean {
    return this.remainingMs > 0;
  }

  get remainingMs(): number {
    return this.remainingAt(this.#engine.readClocks());
  }

  remainingAt(now: ClockReading): number {
    if (this.#endError !== undefined) return 0;
    const remainingMs = this.#ttlMinusMarginMs - msBetween(this.#lastRenewalSentAt, now);
    if (remainingMs > 0) return remainingMs;
    this.#markLost('could not be renewed in time');
    return 0;
  }

  /** Why the lease ended; `undefined` while it is alive. */
  get endError(): KvorumError | undefined {
    return this.#endError;
  }

  async keys(options: CallOptions = {}): Promise<readonly string[]> {
    return this.#calls.listKeys(this.id, checkOptions(options, 'leaseKeys'));
  }

  async revoke(given: WriteOptions = {}): Promise<void> {
    const options = checkOptions(given, 'revokeLease');
    const revoked = new KvorumError('LEASE_NOT_FOUND', `lease ${this.id} was revoked`);
    // Without a guard, close the lease first, so that work under it stops before its keys are deleted. With a
    // guard, wait for the response: closing stops the renewals, so the lease would expire even if the guard
    // failed.
    if (checkGuard(options.guard) === undefined) this.close(revoked);
    try {
      await this.#calls.revoke(this, options);
    } catch (error) {
      const isRejected = KvorumError.is(error) && error.outcome === 'none';
      if (!isRejected) this.close(revoked);
      throw error;
    }
    this.close(revoked);
  }

  /** Revokes the lease of a lock. Resolves with whether the lock's key existed until then. */
  revokeAndCheckGuard(guard: Guard, options: CallOptions): Promise<boolean> {
    const isAlive = this.isAlive;
    this.close(new KvorumError('LEASE_NOT_FOUND', `lease ${this.id} was revoked`));
    if (isAlive) return this.#calls.revokeAndCheckGuard(this, guard, options);
    return this.#calls.revoke(this, options).then(() => false);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // If the revocation fails, the lease expires.
    await this.revoke().catch(() => undefined);
  }

  /** Stops renewing the lease and aborts its signal with `reason`. */
  close(reason: KvorumError): void {
    if (this.#endError !== undefined) return;
    this.#endError = reason;
    this.#timer.clear();
    this.#calls.onEnded(this);
    withoutFences(() => this.#controller?.abort(reason));
  }

  onRenewed(sent: ClockReading): void {
    if (this.#endError !== undefined || sent.nowMs < this.#lastRenewalSentAt.nowMs) return;
    this.#lastRenewalSentAt = sent;
    this.#scheduleTimer(this.ttlMs * renewAfterTtlFraction);
  }

  onRenewalFailed(): void {
    if (this.isAlive)
      this.#scheduleTimer(this.#engine.elapsedMs(this.#lastRenewalSentAt) + this.ttlMs * renewalBatchTtlFraction);
  }

  onNotFound(): void {
    this.#markLost('has expired or was revoked');
  }

  /** How long the lease counts as alive after its last confirmation. */
  get #ttlMinusMarginMs(): number {
    return this.ttlMs * (1 - expiryMarginTtlFraction);
  }

  /** Sets the timer for `afterMs` after the last confirmation, or for the expiry if that is earlier. */
  #scheduleTimer(afterMs: number): void {
    const stepMs = Math.min(renewalBatchWindowMsMax, this.ttlMs * renewalBatchTtlFraction);
    const atMs = this.#lastRenewalSentAt.nowMs + afterMs;
    // Rounded down, so that renewals are batched.
    this.#timer.set(
      Math.min(Math.floor(atMs / stepMs) * stepMs, this.#lastRenewalSentAt.nowMs + this.#ttlMinusMarginMs),
    );
  }

  #onTimer(): void {
    if (!this.isAlive) return;
    // A renewal that overtook the grant would report the lease as lost.
    if (this.#isGranted) this.#renewer.scheduleRenewal(this);
    else void this.grantError.then(() => this.#onTimer());
    // Until the renewal completes, the next event is the expiry.
    this.#timer.set(this.#lastRenewalSentAt.nowMs + this.#ttlMinusMarginMs);
  }

  #markLost(how: string): void {
    const message = `lease ${this.id} of ${this.ttlMs} ms ${how}: its keys have been or will be deleted`;
    this.close(new KvorumError('LEASE_NOT_FOUND', message));
  }

  static {
    defineInspectFields(this.prototype, 'Lease', ({ id, ttlMs, isAlive, remainingMs }) => ({
      id,
      ttlMs,
      isAlive,
      remainingMs,
    }));
  }
}

rejectExtraArguments(OpenLease.prototype, { keys: 1, revoke: 1 });
