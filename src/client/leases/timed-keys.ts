// Keys that go by themselves some time after they were written (`ttlMs` of a put). Keys that are written at
// about the same time share a lease that nobody keeps: a put takes one write, where a lease of its own would
// take two, and a cluster holds more keys than leases. The lease lives longer than is asked for by as much as
// it is shared for, so that no key goes early.

import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { LeaseId } from '../../kv/commands.js';
import { errorOfKey } from '../call-errors.js';
import type { ClientEngine } from '../engine/engine.js';
import { storeLimits } from '../engine/limits.js';
import type { Moment } from '../engine/liveness.js';
import type { CallOptions } from '../options.js';
import { Patience } from '../patience.js';

interface SharedLease {
  readonly id: Promise<LeaseId>;
  readonly asked: Moment;
  /** Until when `id` may be waited for; `undefined`: it is there. */
  grantingUntilMs: number | undefined;
  /** Writes under it so far, each of a key at most. */
  writes: number;
}

interface TimedWrite {
  readonly ttlMs: number;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

type Write<T> = (leaseId: LeaseId, timeoutMs: number) => Promise<T>;

/** Shared for so long, as a part of the time that is asked for. */
const sharePart = 1 / 20;
const shareMsMax = 60_000;
/** Times that are in use at once; the one that came first makes way. */
const timesMax = 64;
/** How often a write whose lease was full, or had ended, is done under another one. */
const triesMax = 5;

/** A lease that nobody keeps. */
export type GrantUnkept = (ttlMs: number, options: CallOptions) => Promise<LeaseId>;

export class TimedKeys {
  readonly #engine: ClientEngine;
  readonly #grant: GrantUnkept;
  readonly #shared = new Map<number, SharedLease>();

  constructor(engine: ClientEngine, grant: GrantUnkept) {
    this.#engine = engine;
    this.#grant = grant;
  }

  /** Writes under a lease that ends no earlier than `ttlMs` after the call. `timeoutMs`: for all of it. */
  async write<T>(key: ByteString, { ttlMs, timeoutMs, signal }: TimedWrite, write: Write<T>): Promise<T> {
    // The signal ends the wait for a lease, not its grant: others may wait for the same one.
    const patience = new Patience();
    try {
      patience.endWith(signal, (cause) => abortedError(key, cause));
      return await this.#writeUnderLease(ttlMs, timeoutMs, patience, write);
    } finally {
      patience.close();
    }
  }

  async #writeUnderLease<T>(
    ttlMs: number,
    timeoutMs: number,
    patience: Patience,
    write: Write<T>,
  ): Promise<T> {
    const untilMs = this.#engine.nowMs() + timeoutMs;
    for (let tries = 1; ; tries++) {
      const leftMs = (): number => Math.max(1, Math.ceil(untilMs - this.#engine.nowMs()));
      if (patience.end !== undefined) throw patience.end;
      const shared = this.#leaseFor(ttlMs, untilMs, leftMs());
      let isGranted = false;
      try {
        const id = await patience.race(shared.id);
        isGranted = true;
        return await write(id, leftMs());
      } catch (error) {
        const isOfLease = KvorumError.is(error, 'LEASE_LIMIT') || KvorumError.is(error, 'LEASE_NOT_FOUND');
        if (isGranted ? !isOfLease : error === patience.end) throw error;
        if (this.#shared.get(ttlMs) === shared) this.#shared.delete(ttlMs);
        // It may have been granted within the time of a call that had less.
        const isOver = isGranted ? tries === triesMax : this.#engine.nowMs() >= untilMs || !isLate(error);
        if (isOver) throw error;
      }
    }
  }

  #leaseFor(ttlMs: number, untilMs: number, timeoutMs: number): SharedLease {
    const shareMs = Math.min(ttlMs * sharePart, shareMsMax, storeLimits.leaseTtlMsMax - ttlMs);
    const known = this.#shared.get(ttlMs);
    if (known !== undefined && known.writes < storeLimits.leaseKeysMax) {
      const isInTime = known.grantingUntilMs === undefined || known.grantingUntilMs <= untilMs;
      if (isInTime && this.#engine.elapsedMs(known.asked) < shareMs) {
        known.writes++;
        return known;
      }
    }
    const shared: SharedLease = {
      id: this.#grant(ttlMs + Math.floor(shareMs), { timeoutMs }),
      asked: this.#engine.moment(),
      grantingUntilMs: untilMs,
      writes: 1,
    };
    // Whoever awaits it hears that it failed.
    shared.id.then(() => (shared.grantingUntilMs = undefined)).catch(() => undefined);
    const first = this.#shared.keys().next().value;
    this.#shared.delete(ttlMs);
    if (this.#shared.size >= timesMax && first !== undefined) this.#shared.delete(first);
    this.#shared.set(ttlMs, shared);
    return shared;
  }
}

function abortedError(key: ByteString, cause: unknown): KvorumError {
  const error = new KvorumError('ABORTED', 'the call was aborted before it was sent', { cause });
  return errorOfKey('put', key, error);
}

/** No answer in time: there may be one later. */
export function isLate(error: unknown): boolean {
  return KvorumError.is(error, 'TIMEOUT') || KvorumError.is(error, 'UNAVAILABLE');
}
