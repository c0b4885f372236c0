// One process of a service, from its start to its crash.

import { KvorumError } from '../../../base/errors.js';
import type { KvorumClient } from '../../../client/client.js';
import { hostContext, type Host, type HostEvents } from '../globals/host.js';
import { describeError, isAssertionError } from '../report/errors.js';
import { describeResponse } from '../requests/words.js';
import type { Attempt } from '../globals/work.js';
import { createClient, ExploreEngine, type Submission } from './client.js';
import { Lifecycle } from './lifecycle.js';
import type { Stage } from './stage.js';

export const wakingText = 'wakes up and goes on';

export interface InstanceOptions {
  readonly name: string;
  readonly service: string;
  readonly timeoutMs: number;
  /** The scenario's host, whose timers no fault affects. */
  readonly director: Host;
  onSubmission(instance: Instance, submission: Submission): void;
  restart(): void;
}

const restartDelayMs = 500;
/** How long a caller waits for an instance that is frozen or cut off. */
const callerTimeoutMs = 2_000;
/** A job that exits whenever it is done would otherwise keep the run from settling. */
const disturbingExitsMax = 5;

/** How an attempt has ended. It is `unanswered` if the instance has died, is shutting down or was silent. */
export type AttemptOutcome<Result> =
  | { readonly type: 'served'; readonly value: Result }
  | { readonly type: 'thrown' | 'unanswered'; readonly error: unknown };

export class Instance {
  readonly service: string;
  readonly host: Host;
  readonly engine: ExploreEngine;
  readonly lifecycle: Lifecycle;
  /** What the user's `start` has returned. */
  started: { readonly value: unknown } | undefined;
  /** What `process.exit(0)` has thrown. */
  cleanExitError: Error | undefined;
  private readonly stage: Stage;
  private readonly options: InstanceOptions;
  /** One function for each pending attempt of a caller, which fails it. */
  private readonly attempts = new Set<(error: KvorumError) => void>();
  private unresponsiveUntilMs = 0;

  constructor(stage: Stage, options: InstanceOptions) {
    this.stage = stage;
    this.options = options;
    this.service = options.service;
    const events: HostEvents = {
      onUncaught: (error, origin, promise) => this.lifecycle.onUncaught(error, origin, promise),
      onExit: (code, error) => {
        if (code === 0) this.cleanExitError = error;
        this.lifecycle.exit(code, error);
      },
      onSignal: (signal) => this.lifecycle.receiveSignal(signal),
      emitSignal: (signal) => this.lifecycle.emitSignal(signal),
      onHang: (reason) => stage.hang(reason),
      captureWarning: (text) => stage.captureWarning(options.name, text),
      onTimerSet: (delayMs) => stage.observeTimer(delayMs),
    };
    const { host, env } = stage.cluster.createHost(options.name, events, () => this.engine.networkHandler);
    this.host = host;
    this.engine = new ExploreEngine(stage, host, env, (submission) => options.onSubmission(this, submission));
    this.lifecycle = new Lifecycle(stage, host, {
      service: options.service,
      director: options.director,
      hasStarted: () => this.started !== undefined,
      isIdle: () => this.engine.hasClosed && this.attempts.size === 0,
      end: (how, isVoluntary) => this.end(how, restartDelayMs, isVoluntary),
    });
    stage.hosts.push(host);
  }

  get isAvailable(): boolean {
    return this.started !== undefined && this.host.process.state === 'running' && !this.lifecycle.isStopping;
  }

  start(start: (kv: KvorumClient) => unknown): void {
    const begin = async (): Promise<void> => {
      this.engine.start();
      this.started = { value: await start(createClient(this.stage, this.engine, this.options.timeoutMs)) };
    };
    this.host.setTimer(0, () => void begin().catch((error: unknown) => this.lifecycle.fail('fails to start', error)));
  }

  /** Runs a caller's request. It fails if the instance crashes, or stays silent because of a fault. */
  handle<Result>(
    request: (service: never) => Result | PromiseLike<Result>,
    attempt: Attempt,
  ): Promise<AttemptOutcome<Result>> {
    const { host, stage } = this;
    const tell = (describe: () => string): void => {
      if (!stage.mode.isForStory) return;
      stage.log.add(host.name, { type: 'response', text: describe(), attempt });
    };
    return new Promise((resolve) => {
      const abandon = (error: KvorumError): void => {
        this.attempts.delete(abandon);
        resolve({ type: 'unanswered', error });
      };
      const respond = async (): Promise<void> => {
        try {
          const value = await request(this.started?.value as never);
          tell(() => `${describeResponse(value)}${this.attempts.has(abandon) ? '' : ', but its caller has given up'}`);
          resolve({ type: 'served', value });
        } catch (error) {
          // The caller may have given up on this attempt, but its assertions still count.
          if (isAssertionError(error)) stage.fail(error);
          if (!host.isDead) tell(() => `throws: ${describeError(error)}`);
          resolve({ type: this.isAvailable ? 'thrown' : 'unanswered', error });
        }
        this.attempts.delete(abandon);
      };
      this.attempts.add(abandon);
      if (this.stage.cluster.nowMs < this.unresponsiveUntilMs) this.timeOutLater(abandon);
      host.setTimer(0, () => void hostContext.run({ host, attempt, kitCall: {} }, respond));
    });
  }

  /** Makes the callers give up on the instance instead of waiting for the end of the outage. */
  beginOutage(durationMs: number): void {
    this.unresponsiveUntilMs = this.stage.cluster.nowMs + durationMs;
    this.abandonAttempts();
  }

  /** Makes the callers that wait now give up. */
  abandonAttempts(): void {
    for (const attempt of this.attempts) this.timeOutLater(attempt);
  }

  /** Its code still runs to the end of this tick, as if it had died then, before its requests were flushed. */
  crash(downMs = restartDelayMs): void {
    this.end('crashed', downMs, false);
  }

  private end(how: string, downMs: number, isVoluntary: boolean): void {
    const { host, stage } = this;
    const { director } = this.options;
    if (host.isDead) return;
    host.process.kill();
    stage.cluster.world.network.detach(host.process, host.name, 'kill');
    if (!isVoluntary || ++stage.voluntaryExitCount <= disturbingExitsMax) {
      stage.disturbFor(Math.max(downMs, stage.plan.outageMs));
    }
    director.setTimer(downMs, () => this.options.restart());
    director.setTimer(1, () => {
      const error = new KvorumError('UNAVAILABLE', `${host.name} ${how} before it responded`, { outcome: 'unknown' });
      for (const attempt of this.attempts) attempt(error);
    });
  }

  freeze(durationMs: number): void {
    const { host, stage, engine } = this;
    if (host.process.state !== 'running') return;
    const actions: (() => void)[] = [];
    engine.heldActions = actions;
    host.process.pause();
    this.beginOutage(durationMs);
    stage.disturbFor(durationMs);
    this.options.director.setTimer(durationMs, () => {
      if (host.isDead) return;
      stage.log.add(host.name, { type: 'turn', text: wakingText });
      engine.heldActions = undefined;
      // The code goes on where it stopped, before any timer or message can tell it how late it is.
      host.process.resume('messagesFirst');
      for (const action of actions) host.run(action);
    });
  }

  private timeOutLater(attempt: (error: KvorumError) => void): void {
    this.options.director.setTimer(callerTimeoutMs, () => {
      if (!this.attempts.has(attempt)) return;
      const message = `${this.host.name} did not respond within ${callerTimeoutMs} ms`;
      attempt(new KvorumError('TIMEOUT', message, { outcome: 'unknown' }));
    });
  }
}
