// Implements exclusive locks, shared locks and semaphores. All three use the same kind of wait queue, and
// differ only in which earlier contenders block a waiter. A contender is a caller that holds the lock or
// waits for it.

import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import type { ClientEngine } from '../engine/engine.js';
import type { OpenLease } from '../leases/open-lease.js';
import { isTimeoutOrUnavailable } from '../leases/ttl-keys.js';
import type { Guard, LeaseState } from '../options.js';
import { WaitScope } from '../calls/wait-scope.js';
import { WaitQueue, tryReadWaitQueue, type Contender, type WaitQueueCalls, type QueuePosition } from './wait-queue.js';
import { LocalWaiters } from './local-waiters.js';
import { permitCount, type LockMode, type ContenderMode } from './modes.js';
import { OpenLock } from './open-lock.js';
import { LocalMutex } from './local-mutex.js';
import type { Lock } from './types.js';
import { LockWaiter } from './waiter.js';

/** The validated options of a lock call. */
export interface LockRequest {
  readonly name: string;
  readonly ttlMs: number;
  readonly lease: LeaseState | undefined;
  /** `undefined`: wait indefinitely. */
  readonly waitMs: number | undefined;
  readonly mode: LockMode;
  readonly signal: AbortSignal | undefined;
}

/** A request for a lock or for leadership in an election, with the value to store in the contender's key. */
export interface ContenderRequest extends Omit<LockRequest, 'mode'> {
  readonly mode: ContenderMode;
  readonly value: string | Uint8Array;
  /** The caller discards the error of a held lock, so the holder is not looked up for it. */
  readonly ignoresHolder?: boolean;
}

export interface LocksCalls {
  readonly kv: WaitQueueCalls;
  /** The client's default call timeout. */
  readonly timeoutMs: number;
  /** Starts granting a lease and returns it immediately. */
  startGrant(ttlMs: number): OpenLease;
  /** Whether the calling code is inside a `withLock` or `lead` function of this client for that name. */
  isInsideLock(name: string): boolean;
}

/**
 * A contender that joins the wait queue also reads some of its keys: the number of permits plus this many.
 * One request then covers a short wait queue.
 */
const extraContendersToRead = 3;

export class Locks {
  readonly #engine: ClientEngine;
  readonly #calls: LocksCalls;
  readonly #mutex = new LocalMutex();
  /** This client's waiters, by lock name. An entry exists while at least one call waits. */
  readonly #waitersByName = new Map<string, LocalWaiters>();
  /**
   * Attempts that were abandoned while the write that joins the wait queue is still in flight, by contender
   * key.
   */
  readonly #abandonedWritesByKey = new Map<string, Promise<unknown>>();
  /** Held locks by key; bounded by the number of keys that this client's leases may have. */
  readonly #heldLocksByKey = new Map<string, OpenLock>();

  constructor(engine: ClientEngine, calls: LocksCalls) {
    this.#engine = engine;
    this.#calls = calls;
  }

  async lock(request: LockRequest): Promise<OpenLock> {
    return this.acquire({ ...request, value: request.mode });
  }

  async tryLock(request: LockRequest): Promise<Lock | undefined> {
    try {
      return await this.acquire({ ...request, value: request.mode, waitMs: 0, ignoresHolder: true });
    } catch (error) {
      // Only a TIMEOUT of the operation `lock` means that the lock is taken. A write that gets no response
      // also fails with TIMEOUT, but names its own operation.
      if (KvorumError.is(error, 'TIMEOUT') && error.details['operation'] === 'lock') return undefined;
      throw error;
    }
  }

  /** Marks a lock of this client as lost after the cluster rejected a write guarded by it. */
  onGuardFailed({ key, token }: Guard, error: KvorumError): void {
    const lock = this.#heldLocksByKey.get(key);
    if (lock?.token === token) lock.markLost(error);
  }

  /** `isRetry`: the caller has contended before, so it keeps retrying through an outage. */
  async acquire(request: ContenderRequest, isRetry = false): Promise<OpenLock> {
    const { name, waitMs, signal } = request;
    const scope = new WaitScope();
    try {
      scope.endOnAbort(signal, (cause) => new KvorumError('ABORTED', `lock ${name} was aborted`, { cause }));
      if (waitMs !== undefined && waitMs > 0) {
        scope.endAfter(this.#engine, waitMs, () =>
          lockHeldError(name, `it was not released within ${waitMs} ms`, { waitMs }),
        );
      }
      if (scope.endError !== undefined) throw scope.endError;
      if (request.lease !== undefined) return await this.#acquireWithLease(request.lease, request, scope);
      let hasQueued = isRetry;
      for (;;) {
        // Do not wait for the lease grant: the write of the contender's key is pipelined after it.
        const lease = this.#calls.startGrant(request.ttlMs);
        try {
          return await this.#acquireWithLease(lease, request, scope, lease);
        } catch (error) {
          // Evaluate both conditions before revoking the lease, because revoking changes the lease's state.
          const isLost = !lease.isAlive || KvorumError.is(error, 'LEASE_NOT_FOUND');
          const isOver = scope.endError !== undefined || isClosed(lease);
          const ended = lease[Symbol.asyncDispose]();
          if (lease.isGranted) await ended;
          if (isOver) throw error;
          const grantError = await scope.race(lease.grantError);
          if (!shouldRetry(grantError, isLost, hasQueued)) throw grantError ?? error;
          hasQueued ||= grantError === undefined && waitMs !== 0;
        }
      }
    } finally {
      scope.close();
    }
  }

  async #acquireWithLease(
    lease: LeaseState,
    request: ContenderRequest,
    waiting: WaitScope,
    ownedLease?: OpenLease,
  ): Promise<OpenLock> {
    const { name, waitMs } = request;
    const waitQueue = new WaitQueue(this.#calls.kv, name, lease, ownedLease?.grantError);
    const scope = new WaitScope();
    const lost = (cause: unknown): KvorumError => {
      if (KvorumError.is(cause)) return cause;
      return new KvorumError('LEASE_NOT_FOUND', `lease ${lease.id} has ended`, { cause });
    };
    try {
      scope.endOnAbort(lease.signal, lost);
      if (waitMs === 0 && this.#mutex.isLocked(waitQueue.key) && lease.isAlive) {
        throw lockHeldError(name, 'another caller with the same lease already holds it or waits for it', {
          waitMs,
        });
      }
      // With `waitMs: 0` the call must not hang during an outage. If the lock has its own lease, the grant
      // fails and ends the call. A lease from the caller may outlive the outage, so that case needs a
      // timeout.
      if (waitMs === 0 && ownedLease === undefined) {
        const { timeoutMs } = this.#calls;
        scope.endAfter(this.#engine, timeoutMs, () => noResponseError(name, timeoutMs));
      }
      const awaited = this.#acquireUnderLocalMutex(waitQueue, request, scope);
      const token = await waiting.race(awaited, () => scope.stop(waiting.endError ?? lost(undefined)));
      const releaseLocalMutex = (): void => this.#mutex.release(waitQueue.key);
      const onEnded = (): void => void this.#heldLocksByKey.delete(waitQueue.key);
      const lock = new OpenLock(this.#engine, waitQueue, {
        name,
        token,
        lease,
        ownedLease,
        releaseLocalMutex,
        onEnded,
      });
      if (lock.isHeld) this.#heldLocksByKey.set(waitQueue.key, lock);
      return lock;
    } finally {
      scope.close();
    }
  }

  /** Tasks that share a lease share one key, so a local mutex serializes them. */
  async #acquireUnderLocalMutex(waitQueue: WaitQueue, request: ContenderRequest, scope: WaitScope): Promise<Revision> {
    const { key } = waitQueue;
    if (this.#mutex.isLocked(key)) this.#rejectDeadlock(request, 1);
    await this.#mutex.acquire(key, scope);
    try {
      // An abandoned attempt does not hold the mutex, or `tryLock` would mistake it for a task that wants the
      // lock.
      const abandoned = this.#abandonedWritesByKey.get(key);
      if (abandoned !== undefined) await scope.race(abandoned);
      return await this.#enqueueAndWait(waitQueue, request, scope);
    } catch (error) {
      const forget = (): void => void this.#abandonedWritesByKey.delete(key);
      if (waitQueue.pendingEnqueue !== undefined)
        this.#abandonedWritesByKey.set(key, waitQueue.pendingEnqueue.then(forget, forget));
      this.#mutex.release(key);
      throw error;
    }
  }

  /** Called when a request is about to wait for one of `permits`. With several, another holder can release its permit. */
  #rejectDeadlock({ name, waitMs }: ContenderRequest, permits: number): void {
    if (waitMs !== undefined || permits > 1 || !this.#calls.isInsideLock(name)) return;
    const message = `lock ${name} is requested inside the function that holds it, and locks are not reentrant; do the work without requesting it again, or give waitMs if the function does not await this request`;
    throw new KvorumError('INVALID_ARGUMENT', message, { details: { operation: 'lock', name } });
  }

  /** Names the oldest contender, which always holds the lock. The one that has blocked the caller may only wait. */
  async #throwWithHolder(
    error: unknown,
    name: string,
    { token: ownToken, contenderSample }: QueuePosition,
  ): Promise<never> {
    if (!KvorumError.is(error, 'TIMEOUT') || error.details['waitMs'] !== 0) throw error;
    const state =
      contenderSample?.isComplete === true ? contenderSample : await tryReadWaitQueue(this.#calls.kv, `${name}/`);
    const token = state?.contenders[0]?.token;
    if (token === undefined || token >= ownToken) throw error;
    throw lockHeldError(name, `its holder has fencing token ${token}`, { waitMs: 0, token });
  }

  async #enqueueAndWait(waitQueue: WaitQueue, request: ContenderRequest, scope: WaitScope): Promise<Revision> {
    const { name, mode, value, waitMs } = request;
    const localWaiters = this.#waitersByName.get(name) ?? new LocalWaiters(name);
    const onBlocked = ({ token }: Contender): void => {
      // The details always have a token. The holder's replaces it if that can be read.
      if (waitMs === 0) throw lockHeldError(name, `a caller with fencing token ${token} is ahead`, { waitMs, token });
      this.#rejectDeadlock(request, permitCount(mode));
    };
    const awaitLock = async (position: QueuePosition): Promise<void> => {
      const [{ kv }, { key }] = [this.#calls, waitQueue];
      const waiter = new LockWaiter(
        { kv, engine: this.#engine, name, key, mode, localWaiters, waitScope: scope, onBlocked },
        position,
      );
      const isLong = position.contenderSample?.isComplete === false && mode !== 'shared';
      if (request.ignoresHolder === true) return waiter.wait(isLong);
      if (waitMs === 0)
        return waiter.wait(isLong).catch((error: unknown) => this.#throwWithHolder(error, name, position));
      const own = { token: position.token, mode };
      try {
        const sleeps = localWaiters.add(own);
        if (sleeps) {
          this.#rejectDeadlock(request, permitCount(mode));
          await localWaiters.sleep(own, scope);
        }
        await waiter.wait(sleeps || isLong);
      } finally {
        localWaiters.remove(own);
      }
    };
    // If earlier calls of this client already want all permits, this call will sleep first. It reads no keys
    // on entry, because they would be outdated when it wakes.
    const isBehind = waitMs !== 0 && mode !== 'shared' && localWaiters.activeCallCount >= permitCount(mode);
    const contenderSampleSize = isBehind ? 0 : permitCount(mode) + extraContendersToRead;
    this.#waitersByName.set(name, localWaiters);
    localWaiters.activeCallCount++;
    try {
      return await waitQueue.wait({ value, contenderSampleSize, awaitLock }, scope);
    } finally {
      if (--localWaiters.activeCallCount === 0) this.#waitersByName.delete(name);
    }
  }
}

function noResponseError(name: string, timeoutMs: number): KvorumError {
  return new KvorumError(
    'UNAVAILABLE',
    `lock ${name}: the cluster did not respond within ${timeoutMs} ms; check that a majority of the nodes is running`,
    {
      details: { operation: 'lock', name, timeoutMs },
    },
  );
}

/** The error for a caller that stops waiting while others hold the lock. */
function lockHeldError(name: string, reason: string, details: { waitMs: number; token?: Revision }): KvorumError {
  return new KvorumError('TIMEOUT', `lock ${name}: ${reason}`, {
    details: { operation: 'lock', name, ...details },
  });
}

/**
 * Whether to rejoin the wait queue with a new lease: the lease was lost, its id was taken, or the cluster is
 * unavailable and the caller has queued before. `grantError` is the error of the grant.
 */
function shouldRetry(grantError: KvorumError | undefined, isLost: boolean, hasQueued: boolean): boolean {
  if (grantError === undefined) return isLost;
  return grantError.code === 'CONFLICT' || (hasQueued && isTimeoutOrUnavailable(grantError));
}

function isClosed({ endError }: OpenLease): boolean {
  return KvorumError.is(endError, 'CLOSED');
}
