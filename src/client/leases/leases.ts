// The leases of one client: granted, kept up, granted again after a loss, and ended with the client.

import { fromByteString, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { GrantLeaseOperation, LeaseId, RevokeLeaseOperation } from '../../kv/commands.js';
import type { LeaseKeysAnswer, LeasesAnswer, WriteAnswer } from '../../wire/clients/answers.js';
import { timeoutMsMax, wireLimits } from '../../wire/limits.js';
import { isAborted, listenTo, stopListening } from '../abort-signals.js';
import type { ClientEngine } from '../engine/engine.js';
import type { Moment } from '../engine/liveness.js';
import type { CallOptions, LeaseState, WriteOptions } from '../options.js';
import { LeaseKeeper } from './keeper.js';
import { OpenLease, type LeaseCalls } from './open-lease.js';
import type { Lease, LeaseReport, RegisterFunction, Registration } from './types.js';

interface LeaseKeysPage {
  readonly leaseId: LeaseId;
  readonly after: ByteString;
  readonly limit: number;
}

/** What is asked of the cluster, with arguments that were checked; each fails with the error of the call. */
export interface ClusterCalls {
  write(operation: GrantLeaseOperation | RevokeLeaseOperation, options: WriteOptions): Promise<WriteAnswer>;
  leases(after: LeaseId, limit: number, options: CallOptions): Promise<LeasesAnswer>;
  leaseKeys(page: LeaseKeysPage, options: CallOptions): Promise<LeaseKeysAnswer>;
}

/** Keys that are asked for at once. */
const leaseKeysPageMax = wireLimits.pageRecordsMax;

/** Options whose time is known. */
export interface TimedOptions extends WriteOptions {
  readonly timeoutMs: number;
}

/** A client that is closed revokes its leases, and waits no longer for it. */
const closeTimeoutMs = 1_000;
/** Between two tries to register again. */
const againMsMin = 100;
const againMsMax = 2_000;

const decoder = new TextDecoder();

export class Leases {
  readonly #engine: ClientEngine;
  readonly #calls: ClusterCalls;
  readonly #keeper: LeaseKeeper;
  readonly #open = new Set<OpenLease>();
  /** Also those that have ended. */
  readonly #own = new WeakSet<LeaseState>();
  readonly #leaseCalls: LeaseCalls = {
    revoke: (id, options) => this.#revoke(id, options),
    keys: (id, options) => this.keysOf(id, options),
    ended: (lease) => void this.#open.delete(lease),
  };

  constructor(engine: ClientEngine, calls: ClusterCalls) {
    this.#engine = engine;
    this.#calls = calls;
    this.#keeper = new LeaseKeeper(engine);
  }

  get hasOpen(): boolean {
    return this.#open.size > 0;
  }

  /** Whether it is a lease of this client, or was. */
  owns(lease: LeaseState): boolean {
    return this.#own.has(lease);
  }

  /** `timeoutMs`: for all of it. */
  async grant(ttlMs: number, options: TimedOptions): Promise<OpenLease> {
    const { timeoutMs, ...rest } = options;
    const untilMs = this.#engine.nowMs() + timeoutMs;
    for (;;) {
      const sent = this.#engine.moment();
      const leftMs = Math.max(1, Math.ceil(untilMs - sent.nowMs));
      const id = await this.#tryToGrant(ttlMs, { ...rest, timeoutMs: leftMs });
      if (id === undefined) continue;
      const lease = this.#opened({ id, ttlMs, sent });
      // If it took so long to be heard of that nothing is left of it: another one.
      if (lease.isAlive) return lease;
    }
  }

  /**
   * Asks for a lease and returns it before the cluster has answered, so that writes under it are sent right
   * behind. Its `refusal` tells whether it was granted.
   */
  begin(ttlMs: number, options: TimedOptions): OpenLease {
    const [id, sent] = [this.#engine.drawId(), this.#engine.moment()];
    const granting = this.#calls.write({ kind: 'grantLease', leaseId: id, ttlMs }, options);
    return this.#opened({ id, ttlMs, sent }, granting);
  }

  /** A lease that this client does not keep. */
  async grantUnkept(ttlMs: number, options: WriteOptions): Promise<LeaseId> {
    for (;;) {
      const id = await this.#tryToGrant(ttlMs, options);
      if (id !== undefined) return id;
    }
  }

  async list(options: CallOptions): Promise<readonly LeaseReport[]> {
    const found: LeaseReport[] = [];
    for (;;) {
      const { leases, more } = await this.#calls.leases(
        found.at(-1)?.id ?? 0,
        wireLimits.pageRecordsMax,
        options,
      );
      for (const { leaseId: id, ttlMs, remainingMs, keyCount: keys } of leases) {
        found.push({ id, ttlMs, remainingMs, keys });
      }
      if (!more) return found;
    }
  }

  async keysOf(id: LeaseId, options: CallOptions): Promise<readonly string[]> {
    const found: ByteString[] = [];
    for (;;) {
      const { keys, more } = await this.#calls.leaseKeys(
        { leaseId: id, after: found.at(-1) ?? '', limit: leaseKeysPageMax },
        options,
      );
      for (const { key } of keys) found.push(key);
      if (!more) return found.map((key) => decoder.decode(fromByteString(key)));
    }
  }

  /** The first one has been registered when it resolves. */
  async keep(register: RegisterFunction, ttlMs: number, options: TimedOptions): Promise<Registration> {
    const lease = await this.grant(ttlMs, options);
    try {
      await register(lease);
    } catch (error) {
      await lease[Symbol.asyncDispose]();
      throw error;
    }
    const again = { timeoutMs: Math.min(ttlMs, timeoutMsMax), guard: options.guard };
    return new KeptRegistration(this.#engine, register, lease, () => this.grant(ttlMs, again));
  }

  /**
   * Ends them all: what was written under them is gone with the client, as far as the cluster can be reached.
   */
  async close(): Promise<void> {
    const open = [...this.#open];
    const closed = new KvorumError('CLOSED', 'the client was closed');
    for (const lease of open) lease.close(closed);
    const options = { timeoutMs: closeTimeoutMs };
    const granted = open.filter(({ isGranted }) => isGranted);
    await Promise.all(granted.map(({ id }) => this.#revoke(id, options).catch(() => undefined)));
  }

  #opened(
    granted: { readonly id: LeaseId; readonly ttlMs: number; readonly sent: Moment },
    granting?: Promise<unknown>,
  ): OpenLease {
    const lease = new OpenLease(this.#engine, this.#keeper, this.#leaseCalls, granted, granting);
    this.#open.add(lease);
    this.#own.add(lease);
    return lease;
  }

  /** `undefined`: the id that was drawn is taken. */
  async #tryToGrant(ttlMs: number, options: WriteOptions): Promise<LeaseId | undefined> {
    const leaseId = this.#engine.drawId();
    try {
      await this.#calls.write({ kind: 'grantLease', leaseId, ttlMs }, options);
      return leaseId;
    } catch (error) {
      if (KvorumError.is(error, 'CONFLICT')) return undefined;
      throw error;
    }
  }

  async #revoke(leaseId: LeaseId, options: WriteOptions): Promise<void> {
    try {
      await this.#calls.write({ kind: 'revokeLease', leaseId }, options);
    } catch (error) {
      // That was wanted.
      if (!KvorumError.is(error, 'LEASE_NOT_FOUND')) throw error;
    }
  }
}

class KeptRegistration implements Registration {
  readonly #engine: ClientEngine;
  readonly #register: RegisterFunction;
  readonly #grant: () => Promise<OpenLease>;
  readonly #lost = { cancel: (): void => void this.#begin() };
  #lease: OpenLease | undefined;
  #isClosed = false;
  #failures = 0;

  constructor(
    engine: ClientEngine,
    register: RegisterFunction,
    lease: OpenLease,
    grant: () => Promise<OpenLease>,
  ) {
    this.#engine = engine;
    this.#register = register;
    this.#grant = grant;
    this.#hold(lease);
  }

  get lease(): Lease | undefined {
    return this.#lease;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const lease = this.#lease;
    if (lease === undefined) return;
    stopListening(lease.signal, this.#lost);
    this.#lease = undefined;
    await lease[Symbol.asyncDispose]();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #hold(lease: OpenLease): void {
    this.#lease = lease;
    this.#failures = 0;
    const { signal } = lease;
    if (isAborted(signal)) this.#lost.cancel();
    else listenTo(signal, this.#lost);
  }

  /** Another lease, and all that belongs under it, until that has worked. */
  async #begin(): Promise<void> {
    // A client that was closed has ended the lease.
    if (KvorumError.is(this.#lease?.end, 'CLOSED')) this.#isClosed = true;
    this.#lease = undefined;
    if (this.#isClosed) return;
    let lease: OpenLease | undefined;
    try {
      lease = await this.#grant();
      await this.#register(lease);
      if (lease.isAlive && !this.#isClosed) {
        this.#hold(lease);
        return;
      }
    } catch (error) {
      if (KvorumError.is(error, 'CLOSED')) return;
      // The guard of the grant, which never holds again. `register` may have other ones each time.
      if (lease === undefined && KvorumError.is(error, 'GUARD_FAILED')) return;
    }
    await lease?.[Symbol.asyncDispose]();
    const againMs = Math.min(againMsMin * 2 ** this.#failures++, againMsMax);
    this.#engine.pause(againMs / 2, againMs, () => void this.#begin());
  }
}
