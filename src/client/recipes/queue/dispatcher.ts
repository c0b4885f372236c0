// Serves the `take` calls of one client on one queue, in call order. The dispatcher claims items for all the
// calls together under one lease, and revokes the lease when no call is waiting and no job is open.

import { KvorumError } from '../../../base/errors.js';
import type { ClientEngine } from '../../engine/engine.js';
import type { Timer } from '../../engine/timer-queue.js';
import type { Kvorum } from '../../api.js';
import type { OpenLease } from '../../leases/open-lease.js';
import { isTimeoutOrUnavailable } from '../../leases/ttl-keys.js';
import { WaitScope } from '../../calls/wait-scope.js';
import { Claimer, type Claim } from './claimer.js';
import { OpenJob } from './job.js';
import type { QueueKeys } from './keys.js';

export interface JobDispatcherOptions {
  readonly kv: Pick<Kvorum, 'txn' | 'watch'>;
  readonly engine: ClientEngine;
  readonly keys: QueueKeys;
  grantLease(): Promise<OpenLease>;
  /** Called when the dispatcher shuts down. The dispatcher must not be used afterwards. */
  onRetired(): void;
}

interface Consumer {
  /** The `Queue` object on which `take` was called. */
  readonly owner: object;
  /**
   * True once the call has had to wait for an item. From then on, the call keeps waiting through an outage
   * instead of failing.
   */
  hasWaited: boolean;
  resolve(job: OpenJob | undefined): void;
  reject(error: unknown): void;
}

/** An unused lease is kept this long for the next `take`. */
const lingerMs = 1_000;
/** The most items that one round claims. */
const claimBatchMax = 100;

export class JobDispatcher {
  readonly #options: JobDispatcherOptions;
  readonly #claimer: Claimer;
  readonly #waitingConsumers = new Set<Consumer>();
  /** Calls with `waitMs: 0`. */
  readonly #nonBlockingConsumers = new Set<Consumer>();
  /** The running `#serve` loop for `#waitingConsumers` and for `#nonBlockingConsumers`, if any. */
  readonly #serveLoops = new Map<Set<Consumer>, Promise<void>>();
  /** Open jobs, with the queue object that took each. */
  readonly #ownersByJob = new Map<OpenJob, object>();
  readonly #housekeepingTimer: Timer;
  #lease: OpenLease | undefined;
  #pendingGrant: Promise<OpenLease> | undefined;
  /** The cancellation scope of the current claim round for the calls in `#waitingConsumers`. */
  #claimScope: WaitScope | undefined;
  /** The current round has found no item and waits. */
  #isWaiting = false;

  constructor(options: JobDispatcherOptions) {
    this.#options = options;
    this.#claimer = new Claimer(options.kv, options.engine, options.keys);
    this.#housekeepingTimer = options.engine.createTimer(() => void this.#runHousekeeping());
  }

  /** Resolves with `undefined` only if `once` is set and no item is free. */
  take(owner: object, once: boolean, scope: WaitScope): Promise<OpenJob | undefined> {
    const consumers = once ? this.#nonBlockingConsumers : this.#waitingConsumers;
    return new Promise((resolve, reject) => {
      const consumer: Consumer = { owner, hasWaited: !once && this.#isWaiting, resolve, reject };
      consumers.add(consumer);
      // A call leaves `consumers` in the same synchronous step in which it is settled, so no job goes to a
      // call that has given up.
      scope.onEnd((error) => this.#rejectConsumers(consumers, [consumer], error));
      if (!this.#serveLoops.has(consumers)) this.#serveLoops.set(consumers, this.#serve(consumers));
    });
  }

  /** Fails the calls of one queue object and gives back its jobs. */
  async dispose(owner: object, error: KvorumError): Promise<void> {
    for (const consumers of [this.#waitingConsumers, this.#nonBlockingConsumers]) {
      this.#rejectConsumers(
        consumers,
        [...consumers].filter((consumer) => consumer.owner === owner),
        error,
      );
    }
    const jobs = [...this.#ownersByJob].flatMap(([job, consumer]) => (consumer === owner ? [job] : []));
    for (const job of jobs) job.abort(error);
    if (this.#waitingConsumers.size + this.#nonBlockingConsumers.size > 0 || jobs.length < this.#ownersByJob.size) {
      await Promise.all(jobs.map((job) => job[Symbol.asyncDispose]()));
    } else {
      // Revoking the lease also removes any claim or waiting key whose write is still in flight.
      await this.#retire();
    }
  }

  async #serve(consumers: Set<Consumer>): Promise<void> {
    // Calls that are made together are served together.
    await Promise.resolve();
    while (consumers.size > 0) {
      const served = [...consumers];
      let lease: OpenLease | undefined;
      try {
        if (consumers === this.#nonBlockingConsumers) {
          await this.#tryClaimOnce(served.slice(0, claimBatchMax), async () => (lease = await this.#ensureLease()));
        } else {
          lease = await this.#ensureLease();
          await this.#waitForJobs(lease);
        }
      } catch (error) {
        if (!KvorumError.is(error, 'CLOSED') && (lease?.isAlive === false || error === noConsumersError)) continue;
        if (KvorumError.is(error, 'LEASE_NOT_FOUND')) lease?.onNotFound();
        else
          this.#rejectConsumers(
            consumers,
            served.filter(({ hasWaited }) => !hasWaited || !isTimeoutOrUnavailable(error)),
            error,
          );
      }
    }
    this.#serveLoops.delete(consumers);
    this.#scheduleHousekeeping();
  }

  async #waitForJobs(lease: OpenLease): Promise<void> {
    const consumers = this.#waitingConsumers;
    if (consumers.size === 0) return;
    const scope = new WaitScope();
    this.#claimScope = scope;
    try {
      scope.endOnAbort(lease.signal, (cause) => cause as KvorumError);
      await this.#claimer.take({
        lease,
        waitScope: scope,
        wantedItemCount: () => Math.min(consumers.size, claimBatchMax),
        onWaiting: () => {
          this.#isWaiting = true;
          for (const consumer of consumers) consumer.hasWaited = true;
        },
        onClaim: (claim) => this.#deliver(consumers, claim, lease),
      });
    } finally {
      this.#isWaiting = false;
      scope.close();
    }
  }

  async #tryClaimOnce(consumers: readonly Consumer[], leased: () => Promise<OpenLease>): Promise<void> {
    for (let hasLost = false; ; hasLost = true) {
      const left = consumers.filter((consumer) => this.#nonBlockingConsumers.has(consumer));
      if (left.length === 0) return;
      const { unclaimedIds, reservedForEarlierWaitersCount } = await this.#claimer.readQueueView(
        hasLost ? claimBatchMax : left.length,
      );
      for (const consumer of left.slice(unclaimedIds.length))
        if (this.#nonBlockingConsumers.delete(consumer)) consumer.resolve(undefined);
      if (unclaimedIds.length === 0) return;
      // After losing a race, start at a random position, to avoid the items that the other clients choose.
      const spare = Math.max(0, unclaimedIds.length - left.length);
      const from = hasLost
        ? this.#options.engine.randomId() % (spare + 1)
        : Math.min(reservedForEarlierWaitersCount, spare);
      const lease = await leased();
      const onClaim = (claim: Claim): void => this.#deliver(this.#nonBlockingConsumers, claim, lease);
      await this.#claimer.claim(unclaimedIds.slice(from, from + left.length), { lease, onClaim });
    }
  }

  #deliver(consumers: Set<Consumer>, claim: Claim, lease: OpenLease): void {
    // If the lease has ended, the claim is deleted with it, and another worker may already have the item.
    if (!lease.isAlive) return;
    const job = new OpenJob(this.#options.kv, claim, lease, (ended) => {
      this.#ownersByJob.delete(ended);
      this.#scheduleHousekeeping();
    });
    const [consumer] = consumers;
    this.#ownersByJob.set(job, consumer?.owner ?? this);
    this.#scheduleHousekeeping();
    if (consumer === undefined) return void job[Symbol.asyncDispose]();
    consumers.delete(consumer);
    consumer.resolve(job);
  }

  #rejectConsumers(consumers: Set<Consumer>, dismissed: readonly Consumer[], error: unknown): void {
    for (const consumer of dismissed) if (consumers.delete(consumer)) consumer.reject(error);
    if (this.#waitingConsumers.size === 0) this.#claimScope?.stop(noConsumersError);
  }

  async #ensureLease(): Promise<OpenLease> {
    if (this.#lease?.isAlive === true) return this.#lease;
    this.#pendingGrant ??= this.#grantLease().finally(() => (this.#pendingGrant = undefined));
    return this.#pendingGrant;
  }

  async #grantLease(): Promise<OpenLease> {
    const lease = await this.#options.grantLease();
    this.#lease = lease;
    const { signal } = lease;
    signal.addEventListener('abort', () => {
      const jobs = [...this.#ownersByJob.keys()];
      this.#ownersByJob.clear();
      for (const job of jobs) job.abort(signal.reason);
      this.#scheduleHousekeeping();
    });
    return lease;
  }

  get #isIdle(): boolean {
    return this.#serveLoops.size + this.#ownersByJob.size === 0;
  }

  #scheduleHousekeeping(): void {
    const nowMs = this.#options.engine.nowMs();
    if (this.#isIdle) this.#housekeepingTimer.set(nowMs + lingerMs);
    else if (!this.#housekeepingTimer.isSet) this.#housekeepingTimer.set(nowMs + (this.#lease?.ttlMs ?? lingerMs));
  }

  async #runHousekeeping(): Promise<void> {
    if (this.#isIdle) return this.#retire();
    const jobs = [...this.#ownersByJob.keys()];
    if (jobs.length === 0) return;
    // Find jobs whose claim key is gone. An application may finish a job in its own transaction, without
    // calling `done`.
    const claims = await this.#lease?.keys().then(
      (keys) => new Set(keys),
      () => undefined,
    );
    for (const job of jobs) {
      if (claims?.has(job.key) !== false || !this.#ownersByJob.delete(job)) continue;
      job.abort(new KvorumError('GUARD_FAILED', `the claim ${job.key} was deleted`));
    }
    this.#scheduleHousekeeping();
  }

  async #retire(): Promise<void> {
    this.#options.onRetired();
    this.#housekeepingTimer.clear();
    // A lease that is still being granted has no keys, so the caller need not wait for it.
    void this.#pendingGrant?.then(
      (lease) => lease[Symbol.asyncDispose](),
      () => undefined,
    );
    await this.#lease?.[Symbol.asyncDispose]();
  }
}

/** Ends a round whose calls have all given up. Callers never see it. */
const noConsumersError = new KvorumError('ABORTED', 'no take() call is waiting for a job');
