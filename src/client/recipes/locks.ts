// Exclusive locks, shared locks and semaphores. All use one wait queue, and differ in which earlier
// contenders block a waiter.

import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import type { ClientEngine } from '../engine/engine.js';
import { enclosingLocks, type HeldLock } from '../leases/holders.js';
import type { OpenLease } from '../leases/open-lease.js';
import { isLate } from '../leases/timed-keys.js';
import { platform } from '../links/platform.js';
import type { Guard, LeaseState } from '../options.js';
import { Patience } from '../patience.js';
import { Line, type Contender, type LineCalls, type Place } from './line.js';
import { LocalWaiters } from './local-waiters.js';
import { placesOf, type LockMode, type Mode } from './modes.js';
import { OpenLock } from './open-lock.js';
import { Turns } from './turns.js';
import type { Lock } from './types.js';
import { Waiter } from './waiter.js';

/** The validated options of a lock call. */
export interface LockWish {
  readonly name: string;
  readonly ttlMs: number;
  readonly lease: LeaseState | undefined;
  /** `undefined`: wait indefinitely. */
  readonly waitMs: number | undefined;
  readonly mode: LockMode;
  readonly signal: AbortSignal | undefined;
}

/** A lock or a candidacy, with the value of its key. */
export interface Contention extends Omit<LockWish, 'mode'> {
  readonly mode: Mode;
  readonly value: string | Uint8Array;
}

export interface LocksCalls {
  readonly kv: LineCalls;
  /** The client's default call timeout. */
  readonly timeoutMs: number;
  /** Starts granting a lease and returns it immediately. */
  begin(ttlMs: number): OpenLease;
}

/**
 * An entering contender reads this many keys beyond its permits, which covers a short wait queue in one
 * request.
 */
const sampleExtra = 3;

export class Locks {
  readonly #engine: ClientEngine;
  readonly #calls: LocksCalls;
  readonly #turns = new Turns();
  /** By lock name, while a call waits. */
  readonly #local = new Map<string, LocalWaiters>();
  /** By their keys: attempts that were given up and are still entering. Each has a write under way. */
  readonly #abandoned = new Map<string, Promise<unknown>>();
  /** Held locks by key; bounded by the number of keys that this client's leases may have. */
  readonly #held = new Map<string, OpenLock>();

  constructor(engine: ClientEngine, calls: LocksCalls) {
    this.#engine = engine;
    this.#calls = calls;
  }

  async take(wish: LockWish): Promise<OpenLock> {
    return this.stand({ ...wish, value: wish.mode });
  }

  async takeIfFree(wish: LockWish): Promise<Lock | undefined> {
    try {
      return await this.take({ ...wish, waitMs: 0 });
    } catch (error) {
      // A write without a response also fails with TIMEOUT, but names its own operation.
      if (KvorumError.is(error, 'TIMEOUT') && error.details['operation'] === 'lock') return undefined;
      throw error;
    }
  }

  /** Marks a lock of this client as lost after the cluster rejected a write guarded by it. */
  guardFailed({ key, token }: Guard, error: KvorumError): void {
    const lock = this.#held.get(key);
    if (lock?.token === token) lock.lose(error);
  }

  /** `isAgain`: the caller has contended before, so it keeps retrying through an outage. */
  async stand(wish: Contention, isAgain = false): Promise<OpenLock> {
    const { name, waitMs, signal } = wish;
    const patience = new Patience();
    try {
      patience.endWith(signal, (cause) => new KvorumError('ABORTED', `lock ${name} was aborted`, { cause }));
      if (waitMs !== undefined && waitMs > 0) {
        patience.endAfter(this.#engine, waitMs, () =>
          heldError(name, `others held it for ${waitMs} ms`, { waitMs }),
        );
      }
      if (patience.end !== undefined) throw patience.end;
      if (wish.lease !== undefined) return await this.#standWith(wish.lease, wish, patience);
      let hasStood = isAgain;
      for (;;) {
        // The lease grant and the contender's key are pipelined.
        const lease = this.#calls.begin(wish.ttlMs);
        try {
          return await this.#standWith(lease, wish, patience, lease);
        } catch (error) {
          // Evaluate these before the lease is revoked.
          const isLost = !lease.isAlive || KvorumError.is(error, 'LEASE_NOT_FOUND');
          const isOver = patience.end !== undefined || isClosed(lease);
          const ended = lease[Symbol.asyncDispose]();
          if (lease.isGranted) await ended;
          if (isOver) throw error;
          const refusal = await patience.race(lease.refusal);
          if (!triesAgain(refusal, isLost, hasStood)) throw refusal ?? error;
          hasStood ||= refusal === undefined && waitMs !== 0;
        }
      }
    } finally {
      patience.close();
    }
  }

  async #standWith(
    lease: LeaseState,
    wish: Contention,
    waiting: Patience,
    own?: OpenLease,
  ): Promise<OpenLock> {
    const { name, waitMs } = wish;
    const line = new Line(this.#calls.kv, name, lease, own?.refusal);
    const patience = new Patience();
    const lost = (cause: unknown): KvorumError => {
      if (KvorumError.is(cause)) return cause;
      return new KvorumError('LEASE_NOT_FOUND', `lease ${lease.id} has ended`, { cause });
    };
    try {
      patience.endWith(lease.signal, lost);
      if (waitMs === 0 && this.#turns.isTaken(line.key) && lease.isAlive) {
        throw heldError(name, 'another task with the same lease came first', { waitMs });
      }
      // During an outage the grant of the lock's own lease fails. A caller's lease may outlive the outage, so
      // the call needs a timeout.
      if (waitMs === 0 && own === undefined) {
        const { timeoutMs } = this.#calls;
        patience.endAfter(this.#engine, timeoutMs, () => unansweredError(name, timeoutMs));
      }
      const awaited = this.#inLine(line, wish, patience);
      const token = await waiting.race(awaited, () => patience.stop(waiting.end ?? lost(undefined)));
      const left = (): void => this.#turns.leave(line.key);
      const ended = (): void => void this.#held.delete(line.key);
      const lock = new OpenLock(this.#engine, line, { name, token, lease, own, left, ended });
      if (lock.isHeld) this.#held.set(line.key, lock);
      return lock;
    } finally {
      patience.close();
    }
  }

  /** Tasks that share a lease share one key, so a local mutex serializes them. */
  async #inLine(line: Line, wish: Contention, patience: Patience): Promise<Revision> {
    const { key } = line;
    if (this.#turns.isTaken(key)) warnIfNested(wish.name);
    await this.#turns.take(key, patience);
    try {
      // An abandoned attempt does not hold the mutex, or `tryLock` would mistake it for a task that wants the
      // lock.
      const abandoned = this.#abandoned.get(key);
      if (abandoned !== undefined) await patience.race(abandoned);
      return await this.#enterAndWait(line, wish, patience);
    } catch (error) {
      const forget = (): void => void this.#abandoned.delete(key);
      if (line.entering !== undefined) this.#abandoned.set(key, line.entering.then(forget, forget));
      this.#turns.leave(key);
      throw error;
    }
  }

  async #enterAndWait(line: Line, wish: Contention, patience: Patience): Promise<Revision> {
    const { name, mode, value, waitMs } = wish;
    const local = this.#local.get(name) ?? new LocalWaiters(name);
    const onBlocked = ({ token }: Contender): void => {
      if (waitMs === 0) throw heldError(name, `it is held under token ${token}`, { waitMs, token });
      warnIfNested(name);
    };
    const awaitTurn = async (place: Place): Promise<void> => {
      const [{ kv }, { key }] = [this.#calls, line];
      const waiter = new Waiter(
        { kv, engine: this.#engine, name, key, mode, local, patience, onBlocked },
        place,
      );
      const isLong = place.sample?.isComplete === false && mode !== 'shared';
      if (waitMs === 0) return waiter.wait(isLong);
      const own = { token: place.token, mode };
      try {
        const sleeps = local.add(own);
        if (sleeps) {
          warnIfNested(name);
          await local.sleep(own, patience);
        }
        await waiter.wait(sleeps || isLong);
      } finally {
        local.remove(own);
      }
    };
    // It will sleep while earlier calls of this client wait, and anything it read now would be outdated by
    // then.
    const isBehind = waitMs !== 0 && mode !== 'shared' && local.calls >= placesOf(mode);
    const sampleSize = isBehind ? 0 : placesOf(mode) + sampleExtra;
    this.#local.set(name, local);
    local.calls++;
    try {
      return await line.wait({ value, sampleSize, awaitTurn }, patience);
    } finally {
      if (--local.calls === 0) this.#local.delete(name);
    }
  }
}

const warned = new WeakSet<HeldLock>();

/** Only a warning, because the function need not await the inner call, and then there is no deadlock. */
function warnIfNested(name: string): void {
  const outer = enclosingLocks().find((lock) => lock.name === name && lock.isHeld);
  if (outer === undefined || warned.has(outer)) return;
  warned.add(outer);
  platform.warn(
    `lock ${name} is requested inside the function that holds it; locks are not reentrant, so awaiting it there is a deadlock`,
  );
}

function unansweredError(name: string, timeoutMs: number): KvorumError {
  return new KvorumError(
    'UNAVAILABLE',
    `lock ${name}: the cluster did not respond within ${timeoutMs} ms; check that a majority of the nodes is running`,
    {
      details: { operation: 'lock', name, timeoutMs },
    },
  );
}

/** The error for a caller that stops waiting while others hold the lock. */
function heldError(name: string, reason: string, details: { waitMs: number; token?: Revision }): KvorumError {
  return new KvorumError('TIMEOUT', `lock ${name}: ${reason}`, {
    details: { operation: 'lock', name, ...details },
  });
}

/**
 * Whether to rejoin the wait queue with a new lease: the lease was lost, its id was taken, or the cluster is
 * unavailable and the caller has queued before. `refusal` is the error of the grant.
 */
function triesAgain(refusal: KvorumError | undefined, isLost: boolean, hasStood: boolean): boolean {
  if (refusal === undefined) return isLost;
  return refusal.code === 'CONFLICT' || (hasStood && isLate(refusal));
}

function isClosed({ end }: OpenLease): boolean {
  return KvorumError.is(end, 'CLOSED');
}
