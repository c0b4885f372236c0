// Lets a write wait for something before it is sent, without being overtaken: the client's later writes wait behind it.

import { KvorumError } from '../../base/errors.js';
import * as check from '../arguments.js';
import type { ClientEngine } from '../engine/engine.js';
import { refusalError } from '../engine/failures.js';
import type { WriteOptions } from '../options.js';
import { KeyWaiters, limitScope, type CallEnding } from './key-waiters.js';
import { timeLeftMs, WaitScope } from './wait-scope.js';

const waitersMax = 100_000;

export class WriteHold {
  readonly #engine: ClientEngine;
  readonly #defaultTimeoutMs: number;
  readonly #waiters = new KeyWaiters();
  #isActive = false;

  constructor(engine: ClientEngine, defaultTimeoutMs: number) {
    this.#engine = engine;
    this.#defaultTimeoutMs = defaultTimeoutMs;
  }

  /** While it is true, every write must go through `run`. */
  get isActive(): boolean {
    return this.#isActive;
  }

  /** `send` gets the value of `awaited`, and must submit its request before it first waits. */
  async run<Awaited, Response>(
    options: WriteOptions,
    awaited: Awaited | Promise<Awaited>,
    send: (options: WriteOptions, awaited: Awaited) => Promise<Response | KvorumError>,
  ): Promise<Response | KvorumError> {
    if (this.#waiters.size >= waitersMax)
      return refusalError(
        `${waitersMax} writes of this client are waiting, which is the limit; wait for some to finish`,
        { details: { waitersMax } },
      );
    const timeoutMs = check.checkTimeout(options.timeoutMs, this.#defaultTimeoutMs);
    const deadlineMs = this.#engine.nowMs() + timeoutMs;
    const scope = new WaitScope();
    const errorOf: CallEnding['errorOf'] = (code, reason, cause) =>
      new KvorumError(code, `${reason} while the client asked the cluster for its rights; nothing was changed`, {
        cause,
      });
    const onDeadline = (): void => scope.stop(errorOf('TIMEOUT', `timed out after ${timeoutMs} ms`));
    limitScope(this.#engine, scope, { deadlineMs, signal: check.checkSignal(options.signal) }, { errorOf, onDeadline });
    const error = this.#isActive ? await this.#waiters.wait(this.#engine, scope, undefined) : undefined;
    if (error !== undefined) return error;
    this.#isActive = true;
    try {
      const value = await scope.race(Promise.resolve(awaited));
      // The response is not awaited here, so that the next write follows at once.
      return send({ ...options, timeoutMs: timeLeftMs(deadlineMs, this.#engine.nowMs()) }, value);
    } catch (cause) {
      if (KvorumError.is(cause)) return cause;
      throw cause;
    } finally {
      scope.close();
      this.#isActive = this.#waiters.startNext();
    }
  }
}
