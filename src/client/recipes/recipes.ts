// What callers coordinate with, in one place: arguments are checked here, and each recipe gets what it asks
// of the cluster.

import { fromByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { Guard } from '../../kv/commands.js';
import { timeoutMsMax } from '../../wire/limits.js';
import { tryToListen } from '../abort-signals.js';
import * as check from '../arguments.js';
import type { ClientEngine } from '../engine/engine.js';
import { defaultCallTimeoutMs } from '../engine/limits.js';
import type { Kvorum } from '../kvorum.js';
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
import { lead, leaders } from './elections.js';
import { guardError } from './line.js';
import { Locks, type LockWish } from './locks.js';
import { patienceOf } from '../patience.js';
import { OpenQueue } from './queues.js';
import type { Leader, LeadFunction, Lock, LockedFunction, Queue } from './types.js';
import { candidacyOf, defaultTtlMs, lockWishOf } from './wishes.js';

const decoder = new TextDecoder();

export class Recipes {
  readonly #kv: Kvorum;
  readonly #engine: ClientEngine;
  readonly #leases: Leases;
  readonly #locks: Locks;

  /** `timeoutMs`: of a call of this client. */
  constructor(kv: Kvorum, engine: ClientEngine, leases: Leases, timeoutMs: number) {
    this.#kv = kv;
    this.#engine = engine;
    this.#leases = leases;
    this.#locks = new Locks(engine, { kv, timeoutMs, begin: (ttlMs) => leases.begin(ttlMs, timeOf(ttlMs)) });
  }

  async lock(name: string, options: LockOptions): Promise<Lock> {
    return this.#locks.take(this.#wishOf(name, check.optionsOf(options, 'lock')));
  }

  async tryLock(name: string, options: TryLockOptions): Promise<Lock | undefined> {
    return this.#locks.takeIfFree(this.#wishOf(name, check.optionsOf(options, 'tryLock')));
  }

  async withLock<T>(name: string, fn: LockedFunction<T>, options: LockOptions): Promise<T> {
    const wish = this.#wishOf(name, check.optionsOf(options, 'lock'));
    check.functionOf(fn, 'withLock');
    await using lock = await this.#locks.take(wish);
    return await fn(lock);
  }

  async lead<T>(name: string, fn: LeadFunction<T>, options: LeadOptions): Promise<T> {
    const candidacy = candidacyOf(name, check.optionsOf(options, 'lead'));
    check.functionOf(fn, 'lead');
    return lead(this.#locks, candidacy, fn);
  }

  leader(name: string, options: LeaderOptions): AsyncGenerator<Leader | undefined, void> {
    const signal = check.signalOf(check.optionsOf(options, 'leader').signal);
    tryToListen(signal);
    return leaders(this.#kv, check.lockNameOf(name), signal);
  }

  async barrier(name: string, options: BarrierOptions): Promise<void> {
    const given = check.optionsOf(options, 'barrier');
    const [place, parties] = [check.lockNameOf(name), check.partiesOf(given.parties)];
    const ttlMs = given.ttlMs === undefined ? defaultTtlMs : check.ttlOf(given.ttlMs);
    const patience = patienceOf(this.#engine, `barrier ${name}`, {
      waitMs: check.waitOf(given.waitMs),
      signal: check.signalOf(given.signal),
    });
    try {
      await using lease = await this.#grant(ttlMs);
      patience.endWith(lease.signal, () => lease.end ?? new KvorumError('CLOSED', 'the client was closed'));
      await awaitParties(this.#kv, place, parties, lease, patience);
    } finally {
      patience.close();
    }
  }

  queue(name: string, options: QueueOptions): Queue {
    const given = check.optionsOf(options, 'queue');
    const ttlMs = given.ttlMs === undefined ? defaultTtlMs : check.ttlOf(given.ttlMs);
    const calls = {
      kv: this.#kv,
      grant: () => this.#grant(ttlMs),
      patience: (wait: TakeOptions) => {
        const { waitMs, signal } = check.optionsOf(wait, 'take');
        return patienceOf(this.#engine, `queue ${name}`, {
          waitMs: check.waitOf(waitMs),
          signal: check.signalOf(signal),
        });
      },
    };
    return new OpenQueue(calls, check.queueNameOf(name));
  }

  /** Ends the lock that the guard names, if this client holds it; gives the error of the write. */
  guardFailed(guard: Guard, error: KvorumError): Promise<KvorumError> {
    const key = decoder.decode(fromByteString(guard.key));
    this.#locks.guardFailed({ key, token: guard.createRevision }, error);
    return guardError(this.#kv, key, error);
  }

  #wishOf(name: string, options: LockOptions): LockWish {
    const wish = lockWishOf(name, options);
    // Who uses one lease has one key in line, and only within one client do they take turns with it.
    if (wish.lease === undefined || this.#leases.owns(wish.lease)) return wish;
    throw check.invalid('lease must be what kv.lease of this client gives, not that of another client');
  }

  #grant(ttlMs: number): Promise<OpenLease> {
    return this.#leases.grant(ttlMs, timeOf(ttlMs));
  }
}

/** Of the write that grants a lease. */
function timeOf(ttlMs: number): { timeoutMs: number } {
  return { timeoutMs: Math.min(Math.max(ttlMs, defaultCallTimeoutMs), timeoutMsMax) };
}
