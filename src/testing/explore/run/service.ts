// A service of the scenario: it keeps its instances running, and calls them like a load balancer that retries.

import { exponentialBackoffMs } from '../../../base/backoff.js';
import { KvorumError } from '../../../base/errors.js';
import type { KvorumClient } from '../../../client/client.js';
import { currentHost, currentWork, type Host } from '../globals/host.js';
import { requireFunction, type ServiceSettings } from '../options.js';
import { clockSkewMs, outlastedMsMax, startAddress } from '../plan.js';
import { describeError, isAssertionError } from '../report/errors.js';
import { captureCallSite, formatCallSite, type CallSite } from '../requests/call-sites.js';
import type { Call } from '../globals/work.js';
import { Instance, type InstanceOptions } from './instance.js';
import type { Interceptor } from './interceptor.js';
import type { Stage } from './stage.js';
import { StickyCaller } from './sticky-caller.js';

export interface ServiceDefinition extends ServiceSettings, Pick<InstanceOptions, 'director' | 'onSubmission'> {
  readonly name: string;
  readonly start: (kv: KvorumClient) => unknown;
  readonly interceptor: Interceptor;
}

type Request<Result> = (service: never) => Result | PromiseLike<Result>;

/** It lets the background work of one call go on before the next call arrives. */
const arrivalMs = 100;
const backoffMsMax = 10_000;
export const webhookDelayMs = 1_000;

interface Caller {
  readonly host: Host;
  /** Its name in the story. */
  readonly name: string;
  readonly callSite: CallSite | undefined;
}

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
    const release = caller.keepAlive();
    const work = currentWork();
    const call = stage.calls.begin(caller.name, work, stage.cluster.nowMs);
    const from = { host: caller, name: work.partner ?? caller.name, callSite };
    try {
      return await (work.partner === undefined
        ? this.callWithRetries(from, call, request)
        : this.deliverWebhook(from, call, request));
    } finally {
      call.isOver = true;
      release();
      stage.pendingWaits.delete(wait);
    }
  }

  private async deliverWebhook<Result>(partner: Caller, call: Call, request: Request<Result>): Promise<Result> {
    const { stage, definition } = this;
    const { recorded, fault } = definition.interceptor.recordWebhook(partner.name, definition.name, { call, index: 0 });
    if (fault?.kind !== 'webhookDelay' && fault?.kind !== 'webhookRepeat')
      return this.callWithRetries(partner, call, request);
    const briefMs = fault.kind === 'webhookDelay' ? webhookDelayMs : 0;
    const delayMs = fault.variant === 'long' ? stage.plan.outageMs : briefMs;
    stage.announce(fault, partner.name, recorded);
    stage.disturbFor(delayMs + webhookDelayMs);
    const deliverLater = async (delivery: Call): Promise<Result> => {
      await partner.host.sleep(delayMs);
      return this.callWithRetries(partner, delivery, request);
    };
    if (fault.kind === 'webhookDelay') return deliverLater(call);
    // The partner's code sees only the first delivery. A failed assertion ends the run by itself.
    const repetition = stage.calls.repeat(call);
    const end = (): void => void (repetition.isOver = true);
    deliverLater(repetition).then(end, end);
    return this.callWithRetries(partner, call, request);
  }

  private async callWithRetries<Result>(
    { host: caller, name, callSite }: Caller,
    call: Call,
    request: Request<Result>,
  ): Promise<Result> {
    const { stage } = this;
    const sticky = new StickyCaller(stage, this.instances);
    let startMs = stage.cluster.nowMs;
    let failedInstance: Instance | undefined;
    let reason = '';
    let exitCount = 0;
    for (let failures = 0; ; failures++) {
      await caller.sleep(exponentialBackoffMs(failures, arrivalMs, backoffMsMax));
      const instance = await this.chooseInstance(caller, failedInstance, sticky.position);
      const text = failures === 0 ? `calls ${instance.host.name}` : `retries at ${instance.host.name} after: ${reason}`;
      const attempt = { call, index: failures };
      stage.log.add(name, { type: failures === 0 ? 'call' : 'retry', text, callSite, attempt });
      const outcome = await instance.handle(request, attempt);
      await caller.sleep(0);
      if (outcome.type === 'served') {
        sticky.onSuccess(instance);
        return outcome.value;
      }
      const { error } = outcome;
      // Each instance may be due to exit anyway. A call that also ends their replacements is the scenario's way to stop them.
      const hasStopped = error !== undefined && error === instance.cleanExitError;
      if (hasStopped && ++exitCount > this.instances.length + stage.firedFaults.length) return undefined as Result;
      // Neither the time at one instance nor that of clean exits counts, so the others still get their turn.
      if (sticky.position !== undefined || hasStopped) startMs = stage.cluster.nowMs;
      const isInTime = stage.cluster.nowMs < Math.max(startMs, stage.calmAtMs) + outlastedMsMax;
      if (!isInTime || !this.isRetried(error, outcome.type === 'unanswered')) throw error;
      if (outcome.type === 'thrown') sticky.onError(instance, error, attempt);
      else sticky.release();
      failedInstance = instance;
      reason = describeError(error);
    }
  }

  private isRetried(error: unknown, isUnanswered: boolean): boolean {
    const { retry } = this.definition;
    if (isAssertionError(error)) return false;
    if (retry !== undefined) return retry(error);
    return isUnanswered || this.stage.isDisturbed || (KvorumError.is(error) && error.retryable);
  }

  /** A retry prefers another instance, where it cannot queue behind the attempt that it replaces. */
  private async chooseInstance(caller: Host, avoided: Instance | undefined, position?: number): Promise<Instance> {
    const { instances } = this;
    for (;;) {
      const inTurn =
        position === undefined
          ? [...instances.slice(this.nextPosition), ...instances.slice(0, this.nextPosition)]
          : instances.slice(position, position + 1);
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
    const fault = stage.aims.findCounted(startAddress(service), this.startCount);
    if (fault?.kind === 'clockSkew') {
      instance.host.process.wallOffsetMs += fault.variant === 'ahead' ? clockSkewMs : -clockSkewMs;
      stage.announce(fault, name);
    }
    stage.cluster.placeNearFollower(name, position);
    this.instances[position] = instance;
    instance.start(start);
  }
}
