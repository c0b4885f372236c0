// Makes large responses take turns, so that clients that list at the same time do not fill the buffer budget, which
// would close their connections. The README of the gateway describes the rules.

import type { Millis, TimerHandle } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { TurnQueue } from '../base/scheduling/turn-queue.js';
import { timeoutMsMax } from '../wire/limits.js';
import type { BackendEnv } from './backend.js';

/** A response of up to this size is not counted, and never waits. */
export const uncountedResponseBytesMax = 16_384;
/** A response of up to this size needs no turn while its own share of the budget lasts. */
export const smallResponseBytesMax = 131_072;
/** While a large response is built, it counts as at least this size, because its final size is unknown. */
const turnBytes = 4 * 1_048_576;
/** A response grows to this size without a pause. It covers all that a gRPC Range in key order keeps in memory. */
const unpausedBytesMax = 6 * 1_048_576;
/** A response that is still unsent after this time no longer makes others wait. The buffer budget still counts it. */
export const slowReaderAfterMs: Millis = 5_000;
/** With more responses in progress, a new one will probably have to wait if it is large. */
const uncontendedBuildsMax = 16;

// Shared instances, because thousands of calls may need them in one tick.
const noTurnError = new Error('the response must wait for its turn');
const abortedError = new KvorumError('ABORTED', 'the request ended while its response waited for memory');
const timeoutError = new KvorumError(
  'TIMEOUT',
  'the response waited for memory behind other large responses until its timeout; retry, or request less data at a time',
);

/** The call for which a response is built. */
export interface ResponseOwner {
  /** Users take turns. */
  readonly principal: { readonly name: string };
  /** The connections of one user take turns. Default: the call has a connection of its own. */
  readonly connection?: object | undefined;
  readonly deadlineMs: Millis;
  readonly signal: AbortSignal;
}

interface Waiter {
  readonly user: string;
  readonly connection: object;
  /** `undefined` once the call has given up. */
  start: (() => void) | undefined;
}

/** A connection with responses that have been unsent for `slowReaderAfterMs`. */
interface SlowConnection {
  overdueBytes: number;
  /** The calls whose turn came while it had too many such bytes. */
  readonly skippedWaiters: Set<Waiter>;
}

/** The memory for the responses of one API. Calls use it through a `ResponseReservation`. */
export class ResponseBudget {
  readonly env: Pick<BackendEnv, 'clock' | 'timers'>;
  /** The responses that are being built or wait for their turn. */
  buildCount = 0;
  /** The counted bytes of the responses with and without a turn. */
  readonly usedBytes = { large: 0, small: 0 };
  readonly smallBytesMax: number;
  private readonly largeBytesMax: number;
  private readonly waiters = new TurnQueue<Waiter>();
  private readonly slowConnections = new WeakMap<object, SlowConnection>();
  private abandonedCount = 0;
  private readonly pausedBuilds = new Map<ResponseReservation, () => void>();
  /** The one response that may grow beyond the budget, so that half-built responses cannot deadlock. */
  private overdraftHolder: ResponseReservation | undefined;

  constructor(env: ResponseBudget['env'], bufferedBytesMax: number) {
    this.env = env;
    this.largeBytesMax = Math.max(turnBytes, bufferedBytesMax / 4);
    this.smallBytesMax = bufferedBytesMax / 8;
  }

  /** Never true while a call is queued, because `resumeWaiters` hands out every free turn at once. */
  get hasFreeTurn(): boolean {
    return this.usedBytes.large + turnBytes <= this.largeBytesMax;
  }

  /** Whether the connection must read its earlier responses before it gets more. */
  isBacklogged(connection: object): boolean {
    return (this.slowConnections.get(connection)?.overdueBytes ?? 0) >= turnBytes;
  }

  /** Negative once they have been sent. */
  addOverdueBytes(connection: object, bytes: number): void {
    const slow = this.slowConnections.get(connection) ?? { overdueBytes: 0, skippedWaiters: new Set() };
    this.slowConnections.set(connection, slow);
    slow.overdueBytes += bytes;
    if (this.isBacklogged(connection)) return;
    for (const waiter of slow.skippedWaiters) this.waiters.add(waiter.user, connection, waiter);
    slow.skippedWaiters.clear();
    this.resumeWaiters();
  }

  /** Calls `takeTurn` as soon as a turn is free for this call, and then resolves. */
  waitForTurn(owner: ResponseOwner, takeTurn: () => void): Promise<void> {
    const { clock, timers } = this.env;
    const { connection = owner, deadlineMs, signal } = owner;
    if (signal.aborted) return Promise.reject(abortedError);
    return new Promise((resolve, reject) => {
      const stopWaiting = (): void => {
        if (timer !== undefined) timers.clear(timer);
        signal.removeEventListener('abort', giveUp);
      };
      const giveUp = (): void => {
        stopWaiting();
        this.abandon(waiter);
        reject(signal.aborted ? abortedError : timeoutError);
      };
      const waiter: Waiter = {
        user: owner.principal.name,
        connection,
        start: () => {
          stopWaiting();
          takeTurn();
          resolve();
        },
      };
      const leftMs = Math.max(0, deadlineMs - clock.nowMs());
      const timer = leftMs < timeoutMsMax ? timers.set(leftMs, giveUp) : undefined;
      signal.addEventListener('abort', giveUp);
      this.waiters.add(waiter.user, connection, waiter);
      this.resumeWaiters();
    });
  }

  waitForCapacity(reservation: ResponseReservation): Promise<void> {
    return new Promise((resolve) => {
      this.pausedBuilds.set(reservation, resolve);
      this.resumeWaiters();
    });
  }

  onReleased(reservation: ResponseReservation): void {
    if (this.overdraftHolder === reservation) this.overdraftHolder = undefined;
    this.resumeWaiters();
  }

  resumeWaiters(): void {
    for (const [reservation, resume] of this.pausedBuilds) {
      if (this.usedBytes.large > this.largeBytesMax) {
        this.overdraftHolder ??= reservation;
        if (this.overdraftHolder !== reservation) continue;
      }
      this.pausedBuilds.delete(reservation);
      resume();
    }
    while (this.waiters.size > 0 && this.hasFreeTurn) {
      const [waiter] = this.waiters.take(1);
      if (waiter?.start === undefined) this.abandonedCount--;
      else if (this.isBacklogged(waiter.connection))
        this.slowConnections.get(waiter.connection)?.skippedWaiters.add(waiter);
      else waiter.start();
    }
  }

  /** Abandoned waiters are removed in bulk, because a connection that closes abandons thousands at once. */
  private abandon(waiter: Waiter): void {
    if (this.slowConnections.get(waiter.connection)?.skippedWaiters.delete(waiter) === true) return;
    waiter.start = undefined;
    if (2 * ++this.abandonedCount < this.waiters.size) return;
    this.waiters.takeMatching(({ start }) => start === undefined);
    this.abandonedCount = 0;
  }
}

/** The memory of one response, from its first record until it is sent. After `release` it can be used again. */
export class ResponseReservation {
  private readonly budget: ResponseBudget;
  private readonly owner: ResponseOwner;
  private share: 'small' | 'large' = 'small';
  private bytes = 0;
  private countedBytes = 0;
  private overdueBytes = 0;
  private slowReaderTimer: TimerHandle | undefined;

  constructor(budget: ResponseBudget, owner: ResponseOwner) {
    this.budget = budget;
    this.owner = owner;
  }

  /** If so, the call should read little at a time, because what it has read is discarded when it has to wait. */
  get isLikelyToWait(): boolean {
    return this.share === 'small' && (!this.budget.hasFreeTurn || this.budget.buildCount > uncontendedBuildsMax);
  }

  /**
   * Runs `build`, which reports its memory with `resize` and must have no effects before that. If the response is
   * large and no turn is free, `build` runs again in the call's turn, so that a waiting call holds no data. With
   * `isLarge`, it waits for its turn first. This replaces the previous response of the reservation.
   */
  async run<T>(build: () => Promise<T>, isLarge = false): Promise<T> {
    this.budget.buildCount++;
    try {
      for (let needsTurn = isLarge; ; needsTurn = true) {
        this.release();
        if (needsTurn) await this.budget.waitForTurn(this.owner, () => this.count('large', turnBytes));
        try {
          const response = await build();
          this.onBuilt();
          return response;
        } catch (error) {
          this.release();
          if (error !== noTurnError) throw error;
        }
      }
    } finally {
      this.budget.buildCount--;
    }
  }

  /** Sets the size of the response so far. Call it only within `run`, which handles what it throws. */
  resize(bytes: number): void {
    const { budget } = this;
    this.bytes = bytes;
    if (this.share === 'small') {
      if (bytes <= uncountedResponseBytesMax) return;
      if (budget.isBacklogged(this.connection)) throw noTurnError;
      const freeBytes = budget.smallBytesMax - budget.usedBytes.small + this.countedBytes;
      if (bytes <= Math.min(smallResponseBytesMax, freeBytes)) return this.count('small', bytes);
      if (!budget.hasFreeTurn) throw noTurnError;
    }
    this.count('large', Math.max(bytes, turnBytes, this.countedBytes));
  }

  /** Await it before each further page of the response is read. */
  waitForCapacity(): Promise<void> | undefined {
    return this.bytes > unpausedBytesMax ? this.budget.waitForCapacity(this) : undefined;
  }

  /** Call it when the response has been sent or discarded. */
  release(): void {
    if (this.overdueBytes > 0) this.budget.addOverdueBytes(this.connection, -this.overdueBytes);
    this.bytes = this.overdueBytes = 0;
    this.stopCounting();
  }

  private get connection(): object {
    return this.owner.connection ?? this.owner;
  }

  private stopCounting(): void {
    if (this.countedBytes === 0) return;
    if (this.slowReaderTimer !== undefined) this.budget.env.timers.clear(this.slowReaderTimer);
    this.slowReaderTimer = undefined;
    this.count('small', 0);
    this.budget.onReleased(this);
  }

  private onBuilt(): void {
    if (this.bytes <= uncountedResponseBytesMax) return this.release();
    this.count(this.share, this.bytes);
    this.slowReaderTimer = this.budget.env.timers.set(slowReaderAfterMs, () => {
      this.overdueBytes = this.bytes;
      this.budget.addOverdueBytes(this.connection, this.overdueBytes);
      this.stopCounting();
    });
    this.budget.resumeWaiters();
  }

  private count(share: ResponseReservation['share'], bytes: number): void {
    const { usedBytes } = this.budget;
    usedBytes[this.share] -= this.countedBytes;
    usedBytes[share] += bytes;
    this.share = share;
    this.countedBytes = bytes;
  }
}
