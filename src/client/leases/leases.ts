// The leases of one client: grants and renews them, replaces the lost leases of `keepAlive` registrations,
// and revokes them on close.

import { exponentialBackoffMs } from '../../base/backoff.js';
import { fromByteString, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { GrantLeaseOperation, LeaseId, RevokeLeaseOperation } from '../../kv/commands.js';
import type { LeaseKeysResponse, LeasesResponse, WriteResponse } from '../../wire/clients/responses.js';
import { timeoutMsMax, wireLimits } from '../../wire/limits.js';
import { isAborted, cancelOnAbort, stopListening } from '../calls/abort-signals.js';
import { rejectExtraArguments } from '../calls/extra-arguments.js';
import type { ClientEngine, RequestSubmitter } from '../engine/engine.js';
import type { ClockReading } from '../engine/liveness.js';
import type { CallOptions, Guard, LeaseState, WriteOptions } from '../options.js';
import { WaitScope, timeLeftMs } from '../calls/wait-scope.js';
import { endSubscriptions } from '../watch/subscription.js';
import { RunningLockCallbacks } from './holders.js';
import { LeaseRenewer } from './renewer.js';
import { OpenLease, type LeaseCalls } from './open-lease.js';
import type { Lease, LeaseReport, RegisterFunction, Registration } from './types.js';
import { defineInspectFields } from '../calls/printable.js';
import { withoutFences } from '../calls/fences.js';

interface LeaseKeysQuery {
  readonly leaseId: LeaseId;
  readonly after: ByteString;
  readonly limit: number;
}

/** The requests that leases need. Arguments are already validated, and each rejects with the call's error. */
export interface LeaseClusterCalls {
  write(operation: GrantLeaseOperation | RevokeLeaseOperation, options: WriteOptions): Promise<WriteResponse>;
  listLeases(after: LeaseId, limit: number, options: CallOptions): Promise<LeasesResponse>;
  listLeaseKeys(page: LeaseKeysQuery, options: CallOptions): Promise<LeaseKeysResponse>;
}

/** Keys per page. */
const leaseKeysPageMax = wireLimits.pageRecordsMax;

/** Options with a resolved timeout. */
export interface OptionsWithTimeout extends WriteOptions {
  readonly timeoutMs: number;
}

/** How long `close` waits for leases to be revoked. */
const closeTimeoutMs = 1_000;
/** How long `close` waits for the functions of `withLock` and `lead` to return. */
const closeGraceMs = 4_000;
/** The back-off between attempts to re-register. */
const retryMsMin = 100;
const retryMsMax = 2_000;

const decoder = new TextDecoder();

/** A lease that may exist in the cluster. `mayExist` resolves when the grant has succeeded or failed. */
interface InFlightLease {
  readonly id: LeaseId;
  readonly mayExist: Promise<boolean>;
}

export class Leases {
  /** The functions that run under locks of this client. */
  readonly lockCallbacks = new RunningLockCallbacks();
  readonly #engine: ClientEngine;
  readonly #calls: LeaseClusterCalls;
  readonly #renewer: LeaseRenewer;
  readonly #openLeases = new Set<OpenLease>();
  /** All leases of this client, including ended ones. */
  readonly #ownedLeases = new WeakSet<LeaseState>();
  /** Leases that are not open, but whose grant or revocation is under way. */
  readonly #inFlightLeases = new Set<InFlightLease>();
  #closedError: KvorumError | undefined;
  readonly #leaseCalls: LeaseCalls = {
    revoke: (lease, options) =>
      this.#trackInFlight(toInFlightLease(lease), async ({ id, mayExist }) => {
        if (await mayExist) await this.#revoke(id, options);
      }),
    revokeAndCheckGuard: (lease, guard, options) =>
      this.#trackInFlight(toInFlightLease(lease), ({ id }) => this.#revokeAndCheckGuard(id, guard, options)),
    listKeys: (id, options) => this.listKeys(id, options),
    onEnded: (lease) => void this.#openLeases.delete(lease),
  };

  constructor(engine: ClientEngine, submitter: RequestSubmitter, calls: LeaseClusterCalls) {
    this.#engine = engine;
    this.#calls = calls;
    this.#renewer = new LeaseRenewer(engine, submitter);
  }

  /** Whether `close` has anything to revoke. */
  get hasOpenLeases(): boolean {
    return this.#openLeases.size + this.#inFlightLeases.size > 0;
  }

  /** Whether this client created the lease. */
  owns(lease: LeaseState): boolean {
    return this.#ownedLeases.has(lease);
  }

  /** Grants a lease that this client renews. `timeoutMs` covers all attempts. */
  async grant(ttlMs: number, options: OptionsWithTimeout): Promise<OpenLease> {
    const { timeoutMs, ...rest } = options;
    const untilMs = this.#engine.nowMs() + timeoutMs;
    for (;;) {
      const sentAt = this.#engine.readClocks();
      const remainingMs = timeLeftMs(untilMs, sentAt.nowMs);
      const open = (id: LeaseId): OpenLease => this.#openGrantedLease({ id, ttlMs, sentAt });
      const lease = await this.#tryToGrant({ ttlMs }, { ...rest, timeoutMs: remainingMs }, open);
      // If the response took so long that the lease has already expired, grant another.
      if (lease?.isAlive === true) return lease;
    }
  }

  /**
   * Requests a lease and returns it before the response arrives, so that writes under it can be pipelined.
   * The lease's `grantError` reports whether the grant failed.
   */
  startGrant(ttlMs: number, options: OptionsWithTimeout): OpenLease {
    if (this.#closedError !== undefined) throw this.#closedError;
    const [id, sentAt] = [this.#engine.randomId(), this.#engine.readClocks()];
    const granting = this.#calls.write({ kind: 'grantLease', leaseId: id, ttlMs }, options);
    return this.#openGrantedLease({ id, ttlMs, sentAt }, granting);
  }

  /** Grants a lease that this client does not renew. */
  async grantWithoutRenewal(ttlMs: number, options: WriteOptions, holdsTtlKeys = false): Promise<LeaseId> {
    for (;;) {
      const id = await this.#tryToGrant(
        holdsTtlKeys ? { ttlMs, holdsTtlKeys } : { ttlMs },
        options,
        (granted) => granted,
      );
      if (id !== undefined) return id;
    }
  }

  async list(options: CallOptions): Promise<readonly LeaseReport[]> {
    const found: LeaseReport[] = [];
    for (;;) {
      const { leases, more } = await this.#calls.listLeases(found.at(-1)?.id ?? 0, wireLimits.pageRecordsMax, options);
      for (const { leaseId: id, ttlMs, remainingMs, keyCount: keys } of leases) {
        found.push({ id, ttlMs, remainingMs, keys });
      }
      if (!more) return found;
    }
  }

  async listKeys(id: LeaseId, options: CallOptions): Promise<readonly string[]> {
    const found: ByteString[] = [];
    for (;;) {
      const { keys, more } = await this.#calls.listLeaseKeys(
        { leaseId: id, after: found.at(-1) ?? '', limit: leaseKeysPageMax },
        options,
      );
      for (const { key } of keys) found.push(key);
      if (!more) return found.map((key) => decoder.decode(fromByteString(key)));
    }
  }

  /** Resolves once the first registration has succeeded. */
  async keepRegistered(register: RegisterFunction, ttlMs: number, options: OptionsWithTimeout): Promise<Registration> {
    const lease = await this.grant(ttlMs, options);
    try {
      await register(lease);
    } catch (error) {
      await lease[Symbol.asyncDispose]();
      throw error;
    }
    const retryOptions = { ...options, timeoutMs: Math.min(ttlMs, timeoutMsMax), signal: undefined };
    return new RenewedRegistration(this.#engine, register, lease, () => this.grant(ttlMs, retryOptions));
  }

  /**
   * Revokes all leases, if the cluster can be reached. If a `withLock` or `lead` function is still running
   * under a lease, that lease is revoked after the function returns. If the function does not return in time,
   * the lease is left to expire.
   */
  async close(): Promise<void> {
    const closed = new KvorumError('CLOSED', 'the client was closed');
    this.#closedError = closed;
    const returns = this.lockCallbacks.completionsByLease(this.#openLeases);
    const leases = [...this.#inFlightLeases, ...[...this.#openLeases].map(toInFlightLease)];
    for (const lease of [...this.#openLeases]) lease.close(closed);
    // End the watches first, because a `withLock` or `lead` function may be waiting for one.
    endSubscriptions(this.#engine, closed);
    this.#engine.beginCallerWait();
    await Promise.allSettled(
      leases.map(async ({ id, mayExist }) => {
        const returned = returns.get(id);
        if (returned !== undefined) await this.#awaitWithTimeout(closeGraceMs, returned, closed);
        const revoked = mayExist.then((exists) =>
          exists ? this.#revoke(id, { timeoutMs: closeTimeoutMs }) : undefined,
        );
        await this.#awaitWithTimeout(closeTimeoutMs, revoked, closed);
      }),
    );
    this.#engine.endCallerWait();
  }

  async #awaitWithTimeout(timeMs: number, awaited: Promise<unknown>, error: KvorumError): Promise<void> {
    const scope = new WaitScope();
    scope.endAfter(this.#engine, timeMs, () => error);
    await scope.race(awaited).finally(() => scope.close());
  }

  async #trackInFlight<T>(lease: InFlightLease, action: (lease: InFlightLease) => Promise<T>): Promise<T> {
    this.#inFlightLeases.add(lease);
    try {
      return await action(lease);
    } finally {
      this.#inFlightLeases.delete(lease);
    }
  }

  #openGrantedLease(
    granted: { readonly id: LeaseId; readonly ttlMs: number; readonly sentAt: ClockReading },
    granting?: Promise<unknown>,
  ): OpenLease {
    const lease = new OpenLease(this.#engine, this.#renewer, this.#leaseCalls, granted, granting);
    this.#openLeases.add(lease);
    this.#ownedLeases.add(lease);
    return lease;
  }

  /**
   * Grants a lease with a random id, or returns `undefined` if that id is taken. `accept` is called while the
   * grant is still tracked as in flight, so that a concurrent `close` cannot miss the lease.
   */
  async #tryToGrant<T>(
    grant: Pick<GrantLeaseOperation, 'ttlMs' | 'holdsTtlKeys' | 'shared'>,
    options: WriteOptions,
    accept: (id: LeaseId) => T,
  ): Promise<T | undefined> {
    if (this.#closedError !== undefined) throw this.#closedError;
    const id = this.#engine.randomId();
    const granting = this.#calls.write({ kind: 'grantLease', leaseId: id, ...grant }, options);
    const lease = { id, mayExist: granting.then(() => true, mayHaveBeenGranted) };
    return this.#trackInFlight(lease, async () => {
      try {
        await granting;
      } catch (error) {
        if (KvorumError.is(error, 'CONFLICT')) return undefined;
        // The caller never learns the id, so only this code can revoke the lease.
        if (mayHaveBeenGranted(error)) {
          this.#trackInFlight(lease, () => this.#revoke(id, { timeoutMs: closeTimeoutMs })).catch(() => undefined);
        }
        throw error;
      }
      if (this.#closedError !== undefined) throw this.#closedError;
      return accept(id);
    });
  }

  async #revokeAndCheckGuard(leaseId: LeaseId, guard: Guard, options: CallOptions): Promise<boolean> {
    try {
      await this.#calls.write({ kind: 'revokeLease', leaseId }, { ...options, guard });
      return true;
    } catch (error) {
      if (!KvorumError.is(error, 'GUARD_FAILED') && !KvorumError.is(error, 'LEASE_NOT_FOUND')) throw error;
    }
    await this.#revoke(leaseId, options);
    return false;
  }

  async #revoke(leaseId: LeaseId, options: WriteOptions): Promise<void> {
    try {
      await this.#calls.write({ kind: 'revokeLease', leaseId }, options);
    } catch (error) {
      // A lease that is already gone counts as revoked.
      if (!KvorumError.is(error, 'LEASE_NOT_FOUND')) throw error;
    }
  }
}

function toInFlightLease({ id, grantError: rejection }: OpenLease): InFlightLease {
  return { id, mayExist: rejection.then((error) => error === undefined || mayHaveBeenGranted(error)) };
}

/** After CONFLICT the id is that of another lease, which must not be revoked. */
function mayHaveBeenGranted(error: unknown): boolean {
  return KvorumError.is(error) && error.outcome !== 'none' && error.code !== 'CONFLICT';
}

class RenewedRegistration implements Registration {
  readonly #engine: ClientEngine;
  readonly #register: RegisterFunction;
  readonly #grant: () => Promise<OpenLease>;
  readonly #leaseLostListener = { cancel: (): void => void this.#registerWithNewLease() };
  #lease: OpenLease | undefined;
  /** The replacement lease, while the `register` function is writing its keys. */
  #nextLease: OpenLease | undefined;
  #isClosed = false;
  #failureCount = 0;

  constructor(engine: ClientEngine, register: RegisterFunction, lease: OpenLease, grant: () => Promise<OpenLease>) {
    this.#engine = engine;
    this.#register = register;
    this.#grant = grant;
    this.#adoptLease(lease);
  }

  get lease(): Lease | undefined {
    return this.#lease;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const lease = this.#lease ?? this.#nextLease;
    if (lease === undefined) return;
    stopListening(lease.signal, this.#leaseLostListener);
    this.#lease = undefined;
    await lease[Symbol.asyncDispose]();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #adoptLease(lease: OpenLease): void {
    this.#lease = lease;
    this.#failureCount = 0;
    const { signal } = lease;
    if (isAborted(signal)) this.#leaseLostListener.cancel();
    else cancelOnAbort(signal, this.#leaseLostListener);
  }

  /** Grants a new lease and registers under it, retrying until both succeed. */
  async #registerWithNewLease(): Promise<void> {
    // The lease ended because the client was closed.
    if (KvorumError.is(this.#lease?.endError, 'CLOSED')) this.#isClosed = true;
    this.#lease = undefined;
    if (this.#isClosed) return;
    let lease: OpenLease | undefined;
    try {
      const granted = await this.#grant();
      this.#nextLease = lease = granted;
      if (!this.#isClosed) await withoutFences(() => this.#register(granted));
      if (lease.isAlive && !this.#isClosed) {
        this.#nextLease = undefined;
        this.#adoptLease(lease);
        return;
      }
    } catch (error) {
      if (KvorumError.is(error, 'CLOSED')) return;
      // If the grant's guard has failed, it will never hold again, so stop. A guard that failed inside
      // `register` is retried, because `register` may use a different guard each time.
      if (lease === undefined && KvorumError.is(error, 'GUARD_FAILED')) return;
    }
    await lease?.[Symbol.asyncDispose]();
    const retryMs = exponentialBackoffMs(this.#failureCount++, retryMsMin, retryMsMax);
    this.#engine.sleepRandom(retryMs / 2, retryMs, () => void this.#registerWithNewLease());
  }

  static {
    defineInspectFields(this.prototype, 'Registration', ({ lease }) => ({ lease }));
  }
}

rejectExtraArguments(RenewedRegistration.prototype, { close: 0 });
