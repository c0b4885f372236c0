// One lease of this client, from the write that granted it to its end.

import { KvorumError } from '../../base/errors.js';
import type { LeaseId } from '../../kv/commands.js';
import type { ClientEngine } from '../engine/engine.js';
import { msBetween, type Moment } from '../engine/liveness.js';
import type { Alarm } from '../engine/timer-queue.js';
import type { CallOptions, Guard, WriteOptions } from '../options.js';
import type { KeptLease, LeaseKeeper } from './keeper.js';
import type { Lease } from './types.js';
import { showFields } from '../printable.js';

/** What a lease asks of the cluster. */
export interface LeaseCalls {
  /** Waits for the response to the grant first. */
  revoke(lease: OpenLease, options: WriteOptions): Promise<void>;
  /** As `revoke`, whether or not the guard holds. Resolves with whether it did. */
  revokeAndCheck(lease: OpenLease, guard: Guard, options: CallOptions): Promise<boolean>;
  keys(id: LeaseId, options: CallOptions): Promise<readonly string[]>;
  /** It is not kept any more. */
  ended(lease: OpenLease): void;
}

/** Of its time: kept after so much, given up a bit before the cluster may end it. */
const keepPart = 1 / 3;
const marginPart = 1 / 10;
/** Leases whose turns are that close, in parts of their time and at most, are kept by one write. */
const gatherPart = 1 / 30;
const gatherMsMax = 100;

export class OpenLease implements Lease, KeptLease {
  readonly id: LeaseId;
  readonly ttlMs: number;
  /** Resolves when the cluster has answered: with why there is no such lease, if there is none. */
  readonly refusal: Promise<KvorumError | undefined>;
  readonly #engine: ClientEngine;
  readonly #keeper: LeaseKeeper;
  readonly #calls: LeaseCalls;
  readonly #alarm: Alarm;
  /** When the write was sent by which the cluster last began its time anew. */
  #confirmed: Moment;
  /** Why it is over. */
  #end: KvorumError | undefined;
  /** Made when somebody asks for its signal. */
  #controller: AbortController | undefined;
  #isGranted = false;

  /** `granting`: the write that was sent then, unless that has been answered. */
  constructor(
    engine: ClientEngine,
    keeper: LeaseKeeper,
    calls: LeaseCalls,
    lease: { readonly id: LeaseId; readonly ttlMs: number; readonly sent: Moment },
    granting: Promise<unknown> = Promise.resolve(),
  ) {
    this.#engine = engine;
    this.#keeper = keeper;
    this.#calls = calls;
    this.id = lease.id;
    this.ttlMs = lease.ttlMs;
    this.#confirmed = lease.sent;
    this.#alarm = engine.alarm(() => this.#look());
    this.#await(this.ttlMs * keepPart);
    this.refusal = granting.then(
      () => void (this.#isGranted = true),
      (error: unknown) => {
        // Calls fail with nothing else.
        const refusal = error as KvorumError;
        this.close(refusal);
        return refusal;
      },
    );
  }

  /** The cluster has said so, whatever became of it since. */
  get isGranted(): boolean {
    return this.#isGranted;
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (!this.isAlive) this.#controller.abort(this.#end);
    }
    return this.#controller.signal;
  }

  get isAlive(): boolean {
    return this.remainingMs > 0;
  }

  get remainingMs(): number {
    return this.remainingAt(this.#engine.moment());
  }

  remainingAt(now: Moment): number {
    if (this.#end !== undefined) return 0;
    const leftMs = this.#lifeMs - msBetween(this.#confirmed, now);
    if (leftMs > 0) return leftMs;
    this.#lose('could not be kept in time');
    return 0;
  }

  /** Why it is over; `undefined` while it is alive. */
  get end(): KvorumError | undefined {
    return this.#end;
  }

  keys(options: CallOptions = {}): Promise<readonly string[]> {
    return this.#calls.keys(this.id, options);
  }

  async revoke(options: WriteOptions = {}): Promise<void> {
    const revoked = new KvorumError('LEASE_NOT_FOUND', `lease ${this.id} was revoked`);
    // Whoever works under it stops first. Not with a guard: left unkept, it would end whatever that says.
    if (options.guard === undefined) this.close(revoked);
    try {
      await this.#calls.revoke(this, options);
    } catch (error) {
      const isRefused = KvorumError.is(error) && error.outcome === 'none';
      if (!isRefused) this.close(revoked);
      throw error;
    }
    this.close(revoked);
  }

  /** Revokes the lease of a lock. Resolves with whether the lock's key existed until then. */
  revokeAndCheck(guard: Guard, options: CallOptions): Promise<boolean> {
    const isAlive = this.isAlive;
    this.close(new KvorumError('LEASE_NOT_FOUND', `lease ${this.id} was revoked`));
    if (isAlive) return this.#calls.revokeAndCheck(this, guard, options);
    return this.#calls.revoke(this, options).then(() => false);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // It ends by itself if it cannot be revoked.
    await this.revoke().catch(() => undefined);
  }

  /** It is not kept any more, for this reason. */
  close(reason: KvorumError): void {
    if (this.#end !== undefined) return;
    this.#end = reason;
    this.#alarm.clear();
    this.#calls.ended(this);
    this.#controller?.abort(reason);
  }

  kept(sent: Moment): void {
    if (this.#end !== undefined || sent.nowMs < this.#confirmed.nowMs) return;
    this.#confirmed = sent;
    this.#await(this.ttlMs * keepPart);
  }

  notKept(): void {
    if (this.isAlive) this.#await(this.#engine.elapsedMs(this.#confirmed) + this.ttlMs * gatherPart);
  }

  gone(): void {
    this.#lose('has ended at the cluster');
  }

  /** As long as it is taken for alive after it was confirmed. */
  get #lifeMs(): number {
    return this.ttlMs * (1 - marginPart);
  }

  /** Looks at it when so much has passed since it was confirmed, or when it is over if that comes first. */
  #await(afterMs: number): void {
    const stepMs = Math.min(gatherMsMax, this.ttlMs * gatherPart);
    const atMs = this.#confirmed.nowMs + afterMs;
    // Rounded down, so that many go off together.
    this.#alarm.set(Math.min(Math.floor(atMs / stepMs) * stepMs, this.#confirmed.nowMs + this.#lifeMs));
  }

  #look(): void {
    if (!this.isAlive) return;
    this.#keeper.keep(this);
    // Until it is heard what became of that: the moment at which it would be over.
    this.#alarm.set(this.#confirmed.nowMs + this.#lifeMs);
  }

  #lose(how: string): void {
    const fact = `lease ${this.id} of ${this.ttlMs} ms ${how}: what was written under it is gone, or will be`;
    this.close(new KvorumError('LEASE_NOT_FOUND', fact));
  }

  static {
    showFields(this.prototype, 'Lease', ({ id, ttlMs, isAlive, remainingMs }) => ({
      id,
      ttlMs,
      isAlive,
      remainingMs,
    }));
  }
}
