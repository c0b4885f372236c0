// A service of the scenario: it keeps its instances running, and calls them like a load balancer that retries.

import { exponentialBackoffMs } from '../../../base/backoff.js';
import { KvorumError } from '../../../base/errors.js';
import type { KvorumClient } from '../../../client/client.js';
import { currentHost, type Host } from '../globals/host.js';
import { requireFunction, type ServiceSettings } from '../options.js';
import { outlastedMsMax } from '../plan.js';
import { describeError, isAssertionError } from '../report/errors.js';
import { captureCallSite, formatCallSite, type CallSite } from '../requests/call-sites.js';
import { describeResponse } from '../requests/words.js';
import { Instance, type InstanceOptions } from './instance.js';
import type { Stage } from './stage.js';

export interface ServiceDefinition extends ServiceSettings, Pick<InstanceOptions, 'director' | 'onSubmission'> {
  readonly name: string;
  readonly start: (kv: KvorumClient) => unknown;
}

type Request<Result> = (service: never) => Result | PromiseLike<Result>;

/** It lets the background work of one call go on before the next call arrives. */
const arrivalMs = 100;
const backoffMsMax = 10_000;

export class Service {
  /** The latest instance in each position. */
  readonly instances: Instance[] = [];
  private readonly stage: Stage;
  private readonly definition: ServiceDefinition;
  private startCount = 0;
  private nextPosition = 0;

  constructor(stage: Stage, definition: ServiceDefinition) {
    this.stage = stage;
    this.definition = definition;
    for (let position = 0; position < definition.instanceCount; position++) this.startInstance(position);
  }

  /** The caller may be an instance of another service, and then stops when that one crashes or freezes. */
  async call<Result>(request: Request<Result>): Promise<Result> {
    requireFunction(request, 'the request to a service');
    const { stage, definition } = this;
    const caller = currentHost() ?? definition.director;
    const callSite = stage.mode.isForStory ? captureCallSite(true) : undefined;
    const wait = { text: `a call to ${definition.name}${callSite ? ` (${formatCallSite(callSite)})` : ''}` };
    if (caller === definition.director) stage.pendingWaits.add(wait);
    try {
      return await this.callWithRetries(caller, request, callSite);
    } finally {
      stage.pendingWaits.delete(wait);
    }
  }

  private async callWithRetries<Result>(
    caller: Host,
    request: Request<Result>,
    callSite: CallSite | undefined,
  ): Promise<Result> {
    const { stage } = this;
    const startMs = stage.cluster.nowMs;
    let failedInstance: Instance | undefined;
    let reason = '';
    for (let failures = 0; ; failures++) {
      await caller.sleep(exponentialBackoffMs(failures, arrivalMs, backoffMsMax));
      const instance = await this.chooseInstance(caller, failedInstance);
      const text = failures === 0 ? `calls ${instance.host.name}` : `retries at ${instance.host.name} after: ${reason}`;
      stage.log.add(caller.name, { type: failures === 0 ? 'detail' : 'turn', text, callSite });
      const [outcome] = await Promise.allSettled([instance.handle(request)]);
      await caller.sleep(0);
      if (outcome.status === 'fulfilled') {
        if (stage.mode.isForStory)
          stage.log.add(instance.host.name, { type: 'detail', text: describeResponse(outcome.value) });
        return outcome.value;
      }
      const error: unknown = outcome.reason;
      const isInTime = stage.cluster.nowMs < Math.max(startMs, stage.calmAtMs) + outlastedMsMax;
      if (!isInTime || !this.isRetried(error)) throw error;
      failedInstance = instance;
      reason = describeError(error);
    }
  }

  private isRetried(error: unknown): boolean {
    const { retry } = this.definition;
    if (isAssertionError(error)) return false;
    if (retry !== undefined) return retry(error);
    return this.stage.hasFault || (KvorumError.is(error) && error.retryable);
  }

  /** A retry prefers another instance, where it cannot queue behind the attempt that it replaces. */
  private async chooseInstance(caller: Host, avoided: Instance | undefined): Promise<Instance> {
    const { instances } = this;
    for (;;) {
      const inTurn = [...instances.slice(this.nextPosition), ...instances.slice(0, this.nextPosition)];
      const available = inTurn.filter(({ isAvailable }) => isAvailable);
      const chosen = available.find((instance) => instance !== avoided) ?? available[0];
      if (chosen !== undefined) {
        this.nextPosition = instances.indexOf(chosen) + 1;
        return chosen;
      }
      await caller.sleep(arrivalMs);
    }
  }

  private startInstance(position: number): void {
    const { stage } = this;
    const { name: service, timeoutMs, director, onSubmission, start } = this.definition;
    this.startCount++;
    const name = `${service}#${this.startCount}`;
    const restart = (): void => this.startInstance(position);
    const replaced = this.instances[position];
    if (replaced !== undefined) stage.log.add(name, { type: 'turn', text: `starts in place of ${replaced.host.name}` });
    const instance = new Instance(stage, { name, service, timeoutMs, director, onSubmission, restart });
    stage.cluster.placeNearFollower(name, position);
    this.instances[position] = instance;
    instance.start(start);
  }
}
