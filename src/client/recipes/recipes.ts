// The client's entry points for its recipes: locks, elections, barriers and queues. Validates arguments and
// gives each recipe the client calls that it needs.

import { fromByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { Guard } from '../../kv/commands.js';
import { timeoutMsMax } from '../../wire/limits.js';
import { checkSignalAcceptsListener } from '../calls/abort-signals.js';
import * as check from '../arguments.js';
import type { ClientEngine } from '../engine/engine.js';
import { defaultCallTimeoutMs } from '../engine/limits.js';
import type { Kvorum } from '../api.js';
import type { Leases } from '../leases/leases.js';
import type { OpenLease } from '../leases/open-lease.js';
import type {
  BarrierOptions,
  LeaderOptions,
  LeadOptions,
  LockOptions,
  QueueOptions,
  TakeOptions,
  TryLockOptions,
} from '../options.js';
import { awaitParties } from './barriers.js';
import { lead, observeLeaders } from './elections.js';
import { explainGuardError, type WaitQueueCalls } from './wait-queue.js';
import { Locks, type LockRequest } from './locks.js';
import { createWaitScope, type WaitScope } from '../calls/wait-scope.js';
import { JobDispatcher } from './queue/dispatcher.js';
import { QueueKeys } from './queue/keys.js';
import { OpenQueue } from './queue/queue.js';
import type { Leader, LeadFunction, Lock, LockedFunction, Queue } from './types.js';
import { parseCandidacy, defaultTtlMs, parseLockRequest } from './options.js';
import { isInsideLock } from '../calls/fences.js';

const decoder = new TextDecoder();

export class Recipes {
  readonly #kv: Kvorum;
  /** For the recipes' own writes, such as claims and releases, which no enclosing lock may fence. */
  readonly #unfencedKv: WaitQueueCalls;
  readonly #engine: ClientEngine;
  readonly #leases: Leases;
  readonly #locks: Locks;
  readonly #timeoutMs: number;
  /**
   * The queue dispatchers, by TTL and queue name. A dispatcher is kept while it has calls, jobs or a lease.
   */
  readonly #dispatchersByQueue = new Map<string, JobDispatcher>();

  /** `timeoutMs` is the client's default call timeout. */
  constructor(kv: Kvorum, engine: ClientEngine, leases: Leases, timeoutMs: number) {
    this.#kv = kv;
    this.#unfencedKv = {
      txn: (transaction, options) => kv.txn(transaction, { guard: null, ...options }),
      delete: (target, options) => kv.delete(target, { guard: null, ...options }),
      range: (options) => kv.range(options),
      watch: (options) => kv.watch(options),
      changesSince: (position, options) => kv.changesSince(position, options),
    };
    this.#engine = engine;
    this.#leases = leases;
    this.#timeoutMs = timeoutMs;
    this.#locks = new Locks(engine, {
      kv: this.#unfencedKv,
      timeoutMs,
      startGrant: (ttlMs) => leases.startGrant(ttlMs, grantOptions(ttlMs)),
      isInsideLock: (name) => isInsideLock(kv, name),
    });
  }

  async lock(name: string, options: LockOptions): Promise<Lock> {
    return this.#locks.lock(this.#parseLockRequest(name, check.checkOptions(options, 'lock')));
  }

  async tryLock(name: string, options: TryLockOptions): Promise<Lock | undefined> {
    return this.#locks.tryLock(this.#parseLockRequest(name, check.checkOptions(options, 'tryLock')));
  }

  async withLock<T>(name: string, fn: LockedFunction<T>, options: LockOptions): Promise<T> {
    const request = this.#parseLockRequest(name, check.checkOptions(options, 'lock'));
    check.checkFunction(fn, 'withLock');
    const lock = await this.#locks.lock(request);
    let result: T;
    try {
      if (!lock.isHeld) throw lock.lossReason;
      result = await this.#leases.lockCallbacks.run(lock, () => lock.runFenced(this.#kv, () => fn(lock)));
    } finally {
      await lock[Symbol.asyncDispose]();
    }
    const cause = lock.lossReason;
    if (cause === undefined) return result;
    const message = `lock ${name} was lost while its function ran, so another holder may have run at the same time`;
    const details = { operation: 'withLock', name, token: lock.token };
    throw new KvorumError('LOCK_LOST', message, { outcome: 'unknown', details, cause });
  }

  async lead<T>(name: string, fn: LeadFunction<T>, options: LeadOptions): Promise<T> {
    const candidacy = parseCandidacy(name, check.checkOptions(options, 'lead'));
    check.checkFunction(fn, 'lead');
    return lead(this.#locks, this.#leases.lockCallbacks, candidacy, (term) => term.runFenced(this.#kv, () => fn(term)));
  }

  leader(name: string, options: LeaderOptions): AsyncGenerator<Leader | undefined, void> {
    const signal = check.checkSignal(check.checkOptions(options, 'leader').signal);
    checkSignalAcceptsListener(signal);
    return observeLeaders({ kv: this.#kv, engine: this.#engine, name: check.checkLockName(name), signal });
  }

  async barrier(name: string, options: BarrierOptions): Promise<void> {
    const given = check.checkOptions(options, 'barrier');
    const [barrierName, parties] = [check.checkLockName(name), check.checkBarrierPartyCount(given.parties)];
    const ttlMs = given.ttlMs === undefined ? defaultTtlMs : check.checkTtl(given.ttlMs);
    const scope = this.#openWaitScope(`barrier ${name}`, given);
    try {
      if (scope.endError !== undefined) throw scope.endError;
      const granting = this.#grantLease(ttlMs);
      const revokeLate = (): void =>
        void granting.then(
          (late) => late[Symbol.asyncDispose](),
          () => undefined,
        );
      await using lease = await scope.race(granting, revokeLate);
      scope.endOnAbort(lease.signal, () => lease.endError ?? new KvorumError('CLOSED', 'the client was closed'));
      const isSingleAttempt = given.waitMs === 0;
      await awaitParties({
        kv: this.#unfencedKv,
        engine: this.#engine,
        name: barrierName,
        parties,
        isSingleAttempt,
        lease,
        waitScope: scope,
      });
    } finally {
      scope.close();
    }
  }

  queue(name: string, options: QueueOptions): Queue {
    const given = check.checkOptions(options, 'queue');
    const ttlMs = given.ttlMs === undefined ? defaultTtlMs : check.checkTtl(given.ttlMs);
    const keys = new QueueKeys(check.checkQueueName(name));
    const calls = {
      kv: this.#kv,
      keys,
      getDispatcher: () => this.#dispatcherFor(keys, ttlMs),
      openWaitScope: (wait: TakeOptions) => this.#openWaitScope(`queue ${name}`, check.checkOptions(wait, 'take')),
    };
    return new OpenQueue(calls, name);
  }

  /** Marks the guard's lock as lost if this client holds it, and returns the error for the write. */
  onGuardFailed(guard: Guard, error: KvorumError): Promise<KvorumError> {
    const key = decoder.decode(fromByteString(guard.key));
    this.#locks.onGuardFailed({ key, token: guard.createRevision }, error);
    return explainGuardError(this.#kv, key, error);
  }

  #parseLockRequest(name: string, options: LockOptions): LockRequest {
    const request = parseLockRequest(name, options);
    // Tasks that share a lease share one key, and can be serialized only within one client.
    if (request.lease === undefined || this.#leases.owns(request.lease)) return request;
    throw check.invalidArgumentError('lease must come from kv.lease of this client, not from another client');
  }

  #openWaitScope(what: string, { waitMs, signal }: TakeOptions): WaitScope {
    const limits = {
      waitMs: check.checkWaitMs(waitMs),
      timeoutMs: this.#timeoutMs,
      signal: check.checkSignal(signal),
    };
    return createWaitScope(this.#engine, what, limits);
  }

  #dispatcherFor(keys: QueueKeys, ttlMs: number): JobDispatcher {
    const id = `${ttlMs} ${keys.prefix}`;
    const dispatcher: JobDispatcher =
      this.#dispatchersByQueue.get(id) ??
      new JobDispatcher({
        kv: this.#unfencedKv,
        engine: this.#engine,
        keys,
        grantLease: () => this.#grantLease(ttlMs),
        onRetired: () => {
          if (this.#dispatchersByQueue.get(id) === dispatcher) this.#dispatchersByQueue.delete(id);
        },
      });
    this.#dispatchersByQueue.set(id, dispatcher);
    return dispatcher;
  }

  #grantLease(ttlMs: number): Promise<OpenLease> {
    return this.#leases.grant(ttlMs, grantOptions(ttlMs));
  }
}

/** The timeout for granting a lease. */
function grantOptions(ttlMs: number): { timeoutMs: number } {
  return { timeoutMs: Math.min(Math.max(ttlMs, defaultCallTimeoutMs), timeoutMsMax) };
}
