// The client's time, timers and randomness. Code that takes them from here instead of from globals runs
// unchanged, and reproducibly, in the virtual time of `kvorum/testing`.

import { KvorumError } from '../../base/errors.js';
import { timeoutMsMax } from '../../wire/limits.js';
import * as check from '../arguments.js';
import type { ClientClock } from './clock-types.js';
import type { ClientEngine } from '../engine/engine.js';
import { WaitScope } from '../calls/wait-scope.js';
import { withoutFences } from '../calls/fences.js';

const randomBytesMax = 65_536;

type ClockSource = Pick<
  ClientEngine,
  'nowMs' | 'wallMs' | 'randomId' | 'randomBytes' | 'setDeadline' | 'beginCallerWait' | 'endCallerWait'
>;

export function createClientClock(engine: ClockSource): ClientClock {
  return {
    nowMs: () => engine.nowMs(),
    wallMs: () => engine.wallMs(),
    random: () => (engine.randomId() - 1) / 2 ** 53,
    randomBytes(length) {
      if (Number.isInteger(length) && length >= 0 && length <= randomBytesMax) return engine.randomBytes(length);
      throw check.invalidArgumentError(
        `length must be an integer 0 .. ${randomBytesMax}, not ${check.describeArgument(length)}`,
      );
    },
    sleep: async (ms, options) => sleep(engine, checkDelay(ms), check.checkSignal(options?.signal)),
    setTimer(ms, callback) {
      if (typeof callback !== 'function') {
        throw check.invalidArgumentError(`setTimer takes a function, not ${check.describeArgument(callback)}`);
      }
      return engine.setDeadline(engine.nowMs() + checkDelay(ms), (isClosed) => {
        // In `kvorum/testing`, the end of a wait pauses virtual time until pending promise callbacks have
        // run. This empty wait gives the promises that `callback` settles that chance.
        engine.beginCallerWait();
        engine.endCallerWait();
        withoutFences(() => callback(isClosed));
      });
    },
  };
}

function checkDelay(ms: unknown): number {
  if (typeof ms === 'number' && ms >= 0 && ms <= timeoutMsMax) return ms;
  throw check.invalidArgumentError(`the delay must be 0 .. ${timeoutMsMax} ms, not ${check.describeArgument(ms)}`);
}

function sleep(engine: ClockSource, ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const scope = new WaitScope();
    scope.endOnAbort(signal, (cause) => new KvorumError('ABORTED', 'sleep was aborted', { cause }));
    engine.beginCallerWait();
    const cancel = engine.setDeadline(engine.nowMs() + ms, (isClosed) => {
      if (isClosed) {
        scope.stop(new KvorumError('CLOSED', 'sleep: the client was closed'));
        return;
      }
      scope.close();
      engine.endCallerWait();
      resolve();
    });
    scope.onEnd((error) => {
      cancel();
      engine.endCallerWait();
      reject(error);
    });
  });
}

/** Resolves after a random time between `msMin` and `msMax`. */
export function sleepRandom(engine: ClientEngine, msMin: number, msMax: number): Promise<void> {
  return new Promise((resolve) => {
    engine.beginCallerWait();
    engine.sleepRandom(msMin, msMax, () => {
      engine.endCallerWait();
      resolve();
    });
  });
}
