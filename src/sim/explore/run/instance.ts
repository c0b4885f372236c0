// One process of a service, from its start to its crash.

import { KvorumError } from '../../../base/errors.js';
import type { KvorumClient } from '../../../client/client.js';
import { hostContext, type Host } from '../globals/host.js';
import { describeError, isAssertionError } from '../report/errors.js';
import { createClient, ExploreEngine, type Submission } from './client.js';
import type { Stage } from './stage.js';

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

export class Instance {
  readonly service: string;
  readonly host: Host;
  readonly engine: ExploreEngine;
  /** What the user's `start` has returned. */
  started: { readonly value: unknown } | undefined;
  private readonly stage: Stage;
  private readonly options: InstanceOptions;
  /** One function for each pending attempt of a caller, which fails it. */
  private readonly attempts = new Set<(error: KvorumError) => void>();
  private unresponsiveUntilMs = 0;

  constructor(stage: Stage, options: InstanceOptions) {
    this.stage = stage;
    this.options = options;
    this.service = options.service;
    const events = {
      onUncaught: (error: unknown) => this.exit('exits on an unhandled error', error),
      onHang: (reason: string) => stage.hang(reason),
      captureWarning: (text: string) => stage.captureWarning(options.name, text),
      // The backoffs during an outage would make each outage longer than the last.
      onTimerSet: (delayMs: number) => (stage.hasFault ? undefined : stage.durations.addTimer(delayMs)),
    };
    const { host, env } = stage.cluster.createHost(options.name, events, () => this.engine.networkHandler);
    this.host = host;
    this.engine = new ExploreEngine(stage, host, env, (submission) => options.onSubmission(this, submission));
    stage.hosts.push(host);
  }

  get isAvailable(): boolean {
    return this.started !== undefined && this.host.process.state === 'running';
  }

  start(start: (kv: KvorumClient) => unknown): void {
    const begin = async (): Promise<void> => {
      this.engine.start();
      this.started = { value: await start(createClient(this.stage, this.engine, this.options.timeoutMs)) };
    };
    this.host.setTimer(0, () => void begin().catch((error: unknown) => this.exit('fails to start', error)));
  }

  /** Runs a caller's request. It fails if the instance crashes, or stays silent because of a fault. */
  handle<Result>(request: (service: never) => Result | PromiseLike<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      const attempt = (error: KvorumError): void => {
        this.attempts.delete(attempt);
        reject(error);
      };
      const respond = async (): Promise<void> => {
        try {
          resolve(await request(this.started?.value as never));
        } catch (error) {
          // The caller may have given up on this attempt, but its assertions still count.
          if (isAssertionError(error)) this.stage.fail(error);
          reject(error);
        }
        this.attempts.delete(attempt);
      };
      this.attempts.add(attempt);
      if (this.stage.cluster.nowMs < this.unresponsiveUntilMs) this.timeOutLater(attempt);
      this.host.setTimer(0, () => void hostContext.run({ host: this.host, kitCall: {} }, respond));
    });
  }

  /** Makes the callers give up on the instance instead of waiting for the end of the outage. */
  beginOutage(durationMs: number): void {
    this.unresponsiveUntilMs = this.stage.cluster.nowMs + durationMs;
    for (const attempt of this.attempts) this.timeOutLater(attempt);
  }

  /** Its code still runs to the end of this tick, as if it had died then, before its requests were flushed. */
  crash(downMs = restartDelayMs): void {
    const { host, stage } = this;
    const { director } = this.options;
    if (host.isDead) return;
    host.process.kill();
    stage.cluster.world.network.detach(host.process, host.name, 'kill');
    stage.disturbFor(Math.max(downMs, stage.plan.outageMs));
    director.setTimer(downMs, () => this.options.restart());
    director.setTimer(1, () => {
      const error = new KvorumError('UNAVAILABLE', `${host.name} crashed before it responded`, { outcome: 'unknown' });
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
      stage.log.add(host.name, { type: 'turn', text: 'wakes up and goes on' });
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

  /** A process that exits during a fault is restarted, as in production. Without a fault, the scenario is broken. */
  private exit(how: string, error: unknown): void {
    const { stage, host } = this;
    if (host.isDead) return;
    stage.log.add(host.name, { type: 'turn', text: `${how}: ${describeError(error)}` });
    if (isAssertionError(error) || !stage.hasFault) {
      stage.fail(error);
      return;
    }
    if (this.started !== undefined) stage.uncaughtError ??= `${this.service}: ${describeError(error)}`;
    this.crash();
  }
}
