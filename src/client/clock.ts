// The client's time, timers and randomness. Code that takes them from here instead of from globals runs
// unchanged, and reproducibly, in the virtual time of `kvorum/testing`.

import { KvorumError } from '../base/errors.js';
import { timeoutMsMax } from '../wire/limits.js';
import * as check from './arguments.js';
import type { ClientEngine } from './engine/engine.js';
import { WaitScope } from './wait-scope.js';

/**
 * The time, timers and randomness of a client: the real ones after `connect`, and virtual, seeded ones in
 * `kvorum/testing`.
 */
export interface ClientClock {
  /** Monotonic milliseconds since an arbitrary origin, for measuring durations. */
  nowMs(): number;
  /** Milliseconds since 1970 on this machine, like `Date.now()`. */
  wallMs(): number;
  /** A random number that is at least 0 and less than 1. */
  random(): number;
  /** Returns 0 to 65,536 random bytes. They are cryptographically secure, except in `kvorum/testing`. */
  randomBytes(length: number): Uint8Array;
  /**
   * Resolves after `ms` (0 to 2,147,483,647). Fails with ABORTED or CLOSED. Like a pending call, it advances
   * virtual time and keeps the process alive.
   */
  sleep(ms: number, options?: { readonly signal?: AbortSignal | undefined }): Promise<void>;
  /**
   * Calls back once, after `ms` (0 to 2,147,483,647), or earlier with `isClosed` set when the client closes.
   * Returns a function that cancels the timer. A timer does not advance virtual time by itself.
   */
  setTimer(ms: number, callback: (isClosed: boolean) => void): () => void;
}

const randomBytesMax = 65_536;

/** @internal */
export function clockOf(engine: ClientEngine): ClientClock {
  return {
    nowMs: () => engine.nowMs(),
    wallMs: () => engine.wallMs(),
    random: () => (engine.drawId() - 1) / 2 ** 53,
    randomBytes(length) {
      if (Number.isInteger(length) && length >= 0 && length <= randomBytesMax)
        return engine.randomBytes(length);
      throw check.invalid(
        `length must be an integer 0 .. ${randomBytesMax}, not ${check.describeArgument(length)}`,
      );
    },
    sleep: async (ms, options) => sleep(engine, delayOf(ms), check.signalOf(options?.signal)),
    setTimer(ms, callback) {
      if (typeof callback !== 'function') {
        throw check.invalid(`setTimer takes a function, not ${check.describeArgument(callback)}`);
      }
      return engine.deadline(engine.nowMs() + delayOf(ms), (isClosed) => {
        // A completed wait stops virtual time until the promises that the callback settles have run.
        engine.beginWait();
        engine.endWait();
        callback(isClosed);
      });
    },
  };
}

function delayOf(ms: unknown): number {
  if (typeof ms === 'number' && ms >= 0 && ms <= timeoutMsMax) return ms;
  throw check.invalid(`the delay must be 0 .. ${timeoutMsMax} ms, not ${check.describeArgument(ms)}`);
}

function sleep(engine: ClientEngine, ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const scope = new WaitScope();
    scope.endWith(signal, (cause) => new KvorumError('ABORTED', 'sleep was aborted', { cause }));
    engine.beginWait();
    const cancel = engine.deadline(engine.nowMs() + ms, (isClosed) => {
      if (isClosed) {
        scope.stop(new KvorumError('CLOSED', 'sleep: the client was closed'));
        return;
      }
      scope.close();
      engine.endWait();
      resolve();
    });
    scope.onEnd((error) => {
      cancel();
      engine.endWait();
      reject(error);
    });
  });
}
