// Locks, shared locks and semaphores: one line, and what each asks of those who came before.

import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import { listenTo, stopListening } from '../abort-signals.js';
import type { ClientEngine } from '../engine/engine.js';
import type { OpenLease } from '../leases/open-lease.js';
import { isLate } from '../leases/timed-keys.js';
import type { CallOptions, Guard, LeaseState } from '../options.js';
import { Line, type Blockers, type Contender, type LineCalls } from './line.js';
import { Patience } from '../patience.js';
import { Turns } from './turns.js';
import type { Lock } from './types.js';

/** What is wanted, as it was checked. */
export interface LockWish {
  readonly name: string;
  readonly ttlMs: number;
  readonly lease: LeaseState | undefined;
  /** `undefined`: for as long as it takes. */
  readonly waitMs: number | undefined;
  readonly mode: LockMode;
  readonly signal: AbortSignal | undefined;
}

/** Who may hold it at the same time. As text it is the value of a key in line. */
export type LockMode = 'exclusive' | 'shared' | `places ${number}`;

export interface LocksCalls {
  readonly kv: LineCalls;
  /** Of a call of this client. */
  readonly timeoutMs: number;
  /** A lease that is being granted. */
  begin(ttlMs: number): OpenLease;
}

const defaultReleaseMs = 10_000;
/** In place of the error that says so: to make one takes 30 µs, and mostly nobody asks for it. */
const released = Symbol('released');

export class Locks {
  readonly #engine: ClientEngine;
  readonly #calls: LocksCalls;
  readonly #turns = new Turns();
  /** By their keys: attempts that were given up and are still entering. Each has a write under way. */
  readonly #abandoned = new Map<string, Promise<unknown>>();
  /** By their keys; no more than the leases of this client may have keys. */
  readonly #held = new Map<string, OpenLock>();

  constructor(engine: ClientEngine, calls: LocksCalls) {
    this.#engine = engine;
    this.#calls = calls;
  }

  async take(wish: LockWish): Promise<Lock> {
    return this.stand(wish, wish.mode, blockersOf(wish.name, wish.mode));
  }

  async takeIfFree(wish: LockWish): Promise<Lock | undefined> {
    try {
      return await this.take({ ...wish, waitMs: 0 });
    } catch (error) {
      // A write that nobody answered is late too, under the name of its own operation.
      if (KvorumError.is(error, 'TIMEOUT') && error.details['operation'] === 'lock') return undefined;
      throw error;
    }
  }

  /** The cluster has refused a write under this guard: if that is a lock of this client, it is lost. */
  guardFailed({ key, token }: Guard, error: KvorumError): void {
    const lock = this.#held.get(key);
    if (lock?.token === token) lock.lose(error);
  }

  /**
   * `value`: of the key in line. `isAgain`: it has stood there before, and an outage is no reason to give up.
   */
  async stand(
    wish: Omit<LockWish, 'mode'>,
    value: string | Uint8Array,
    blockers: Blockers,
    isAgain = false,
  ): Promise<OpenLock> {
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
      if (wish.lease !== undefined) return await this.#standWith(wish.lease, wish, value, blockers, patience);
      let hasStood = isAgain;
      for (;;) {
        // The lease and the place in line are asked for together.
        const lease = this.#calls.begin(wish.ttlMs);
        try {
          return await this.#standWith(lease, wish, value, blockers, patience, lease);
        } catch (error) {
          // To be seen before the lease is given up.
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
    { name, waitMs }: Omit<LockWish, 'mode'>,
    value: string | Uint8Array,
    blockers: Blockers,
    waiting: Patience,
    own?: OpenLease,
  ): Promise<OpenLock> {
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
      // A lease of its own is not granted when nobody answers. One that was given may outlive any outage.
      if (waitMs === 0 && own === undefined) {
        const { timeoutMs } = this.#calls;
        patience.endAfter(this.#engine, timeoutMs, () => unansweredError(name, timeoutMs));
      }
      const awaited = this.#inLine(
        line,
        value,
        waitMs === 0 ? onlyIfFree(name, blockers) : blockers,
        patience,
      );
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

  /** Tasks that use one lease have one key in line: they take turns. */
  async #inLine(
    line: Line,
    value: string | Uint8Array,
    blockers: Blockers,
    patience: Patience,
  ): Promise<Revision> {
    const { key } = line;
    await this.#turns.take(key, patience);
    try {
      // Not waited for as a turn: whoever only tries would take it for a task that wants the lock.
      const abandoned = this.#abandoned.get(key);
      if (abandoned !== undefined) await patience.race(abandoned);
      return await line.wait(value, blockers, patience);
    } catch (error) {
      const forget = (): void => void this.#abandoned.delete(key);
      if (line.entering !== undefined) this.#abandoned.set(key, line.entering.then(forget, forget));
      this.#turns.leave(key);
      throw error;
    }
  }
}

function unansweredError(name: string, timeoutMs: number): KvorumError {
  const fact = `the cluster did not tell within ${timeoutMs} ms whether it is free`;
  return new KvorumError('UNAVAILABLE', `lock ${name}: ${fact}; check that a majority of the nodes runs`, {
    details: { operation: 'lock', name, timeoutMs },
  });
}

/** Others have the lock, and whoever wanted it waits no longer. */
function heldError(name: string, fact: string, details: { waitMs: number; token?: Revision }): KvorumError {
  return new KvorumError('TIMEOUT', `lock ${name}: ${fact}`, {
    details: { operation: 'lock', name, ...details },
  });
}

/**
 * Whether somebody goes to the end of the line with another lease: his was lost, or its id was taken, or
 * nobody answers and he has stood in line before. `refusal`: why there was no lease.
 */
function triesAgain(refusal: KvorumError | undefined, isLost: boolean, hasStood: boolean): boolean {
  if (refusal === undefined) return isLost;
  return refusal.code === 'CONFLICT' || (hasStood && isLate(refusal));
}

function isClosed({ end }: OpenLease): boolean {
  return KvorumError.is(end, 'CLOSED');
}

/** Whoever does not wait. */
function onlyIfFree(name: string, blockers: Blockers): Blockers {
  return (before) => {
    const [holder] = blockers(before);
    if (holder === undefined) return [];
    throw heldError(name, `it is held under token ${holder.token}`, { waitMs: 0, token: holder.token });
  };
}

function blockersOf(name: string, mode: LockMode): Blockers {
  return (before) => {
    for (const contender of before) checkMode(name, mode, modeOf(contender));
    if (mode === 'exclusive') return before.slice(-1);
    if (mode === 'shared') return before.filter((one) => modeOf(one) !== 'shared').slice(-1);
    return before.length < Number(mode.slice('places '.length)) ? [] : before;
  };
}

/** Keys of etcd's own recipes have no value: their locks are exclusive. */
function modeOf({ entry }: Contender): string {
  return entry.text() || 'exclusive';
}

function checkMode(name: string, mode: string, other: string): void {
  const isSemaphore = mode.startsWith('places') || other.startsWith('places');
  if (!isSemaphore || mode === other) return;
  const words = (one: string): string => (one.startsWith('places') ? one.replace('places', 'places:') : one);
  const message = `lock ${name}: it is used with ${words(other)}, and was asked for with ${words(mode)}`;
  throw new KvorumError('INVALID_ARGUMENT', `${message}; all must say the same`);
}

export class OpenLock implements Lock {
  readonly name: string;
  readonly token: Revision;
  readonly lease: LeaseState;
  readonly #engine: ClientEngine;
  readonly #line: Line;
  /** The lease, when it is for this lock alone. */
  readonly #own: OpenLease | undefined;
  /** The next task with this lease has its turn. */
  readonly #left: () => void;
  /** It is not held any more. */
  readonly #ended: () => void;
  readonly #lost = { cancel: (cause: unknown): void => this.#over(cause) };
  /** Why it is not held any more. */
  #end: unknown;
  /** Made when somebody asks for its signal. */
  #controller: AbortController | undefined;
  #release: Promise<void> | undefined;

  constructor(
    engine: ClientEngine,
    line: Line,
    held: {
      readonly name: string;
      readonly token: Revision;
      readonly lease: LeaseState;
      readonly own: OpenLease | undefined;
      readonly left: () => void;
      readonly ended: () => void;
    },
  ) {
    this.#engine = engine;
    this.#line = line;
    this.name = held.name;
    this.token = held.token;
    this.lease = held.lease;
    this.#own = held.own;
    this.#left = held.left;
    this.#ended = held.ended;
    listenTo(this.lease.signal, this.#lost);
  }

  get key(): string {
    return this.#line.key;
  }

  get isHeld(): boolean {
    return this.#end === undefined && this.lease.isAlive;
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (!this.isHeld) this.#controller.abort(this.#reason);
    }
    return this.#controller.signal;
  }

  async release(options: CallOptions = {}): Promise<void> {
    const isFirst = this.#release === undefined;
    // Whoever works under it stops first.
    this.#over(released);
    const time = { timeoutMs: options.timeoutMs, signal: options.signal };
    this.#release ??= this.#own === undefined ? this.#line.leave(this.token) : this.#own.revoke(time);
    if (isFirst) this.#release.then(this.#left, this.#left);
    const patience = new Patience();
    const { timeoutMs = defaultReleaseMs, signal } = options;
    try {
      const message = `release of lock ${this.name}`;
      patience.endWith(signal, (cause) => unknownYet('ABORTED', `${message} was aborted`, cause));
      patience.endAfter(this.#engine, timeoutMs, () =>
        unknownYet('TIMEOUT', `${message}: no answer in time`),
      );
      await patience.race(this.#release);
    } finally {
      patience.close();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release().catch(() => undefined);
  }

  /** Its key is gone. Its lease and its turn last until it is released. */
  lose(cause: KvorumError): void {
    // Looks at the clock first: where the time of its lease is over, that is the reason.
    if (this.isHeld) this.#over(cause);
  }

  #over(cause: unknown): void {
    if (this.#end !== undefined) return;
    this.#end = cause;
    this.#ended();
    stopListening(this.lease.signal, this.#lost);
    this.#controller?.abort(this.#reason);
  }

  get #reason(): unknown {
    return this.#end === released ? new KvorumError('ABORTED', `lock ${this.name} was released`) : this.#end;
  }
}

function unknownYet(code: 'ABORTED' | 'TIMEOUT', message: string, cause?: unknown): KvorumError {
  return new KvorumError(code, `${message}; it is tried on`, { outcome: 'unknown', cause });
}
