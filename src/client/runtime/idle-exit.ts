// The engine for `allowExitOnIdle`, which lets the process exit while the client is idle. Its sockets and
// timers are unreferenced, and one referenced timer holds the process open while any call is in flight.

import { timeoutMsMax } from '../../wire/limits.js';
import { ClientEngine, type EngineOptions } from '../engine/engine.js';
import type { ClientEnv } from '../engine/env.js';
import type { EngineCallback, EngineRequest } from '../engine/requests.js';
import { platform } from '../links/platform.js';

export class IdleExitEngine extends ClientEngine {
  readonly #keepAliveTimer = platform.setTimeout(() => undefined, timeoutMsMax).unref();
  readonly #whenDrained: (done: () => void) => void;
  #inFlightCount = 0;

  /** `whenDrained` calls back once all sockets have closed. */
  constructor(env: ClientEnv, options: EngineOptions, whenDrained: (done: () => void) => void) {
    super(env, options);
    this.#whenDrained = whenDrained;
  }

  protected override wrapCallback(_request: EngineRequest, done: EngineCallback): EngineCallback {
    this.#trackActivity();
    return (result) => {
      this.#endActivity();
      done(result);
    };
  }

  override beginCallerWait(): void {
    this.#trackActivity();
  }

  override endCallerWait(): void {
    this.#endActivity();
  }

  override close(done: () => void): void {
    this.#trackActivity();
    super.close(() => {
      done();
      this.#whenDrained(() => this.#endActivity());
    });
  }

  #trackActivity(): void {
    // Restart the timer, so that it outlasts the longest possible call.
    if (this.#inFlightCount++ === 0) this.#keepAliveTimer.refresh().ref();
  }

  #endActivity(): void {
    if (--this.#inFlightCount === 0) this.#keepAliveTimer.unref();
  }
}
