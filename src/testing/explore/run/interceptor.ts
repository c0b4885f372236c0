// Sees every request of a run: it records the request, and injects the fault that the plan aims at it.

import { toBytes } from '../../../base/bytes.js';
import type { EngineCallback, EngineRequest } from '../../../client/engine/requests.js';
import { findCallSite, scenarioName } from '../globals/host.js';
import { hasSucceeded, toAddress, toSteps, type RequestSteps } from '../requests/steps.js';
import type { ExploreFault } from '../types.js';
import type { Submission } from './client.js';
import type { RecordedRequest } from './events.js';
import type { FaultInjector } from './faults.js';
import type { Instance } from './instance.js';
import type { Stage } from './stage.js';

/** A key that is written more often than this is a heartbeat, and no sign of unfinished work. */
const writesPerKeyMax = 4;

export class Interceptor {
  private readonly stage: Stage;
  private readonly injector: FaultInjector;
  private readonly listInstances: () => readonly Instance[];
  private readonly countByAddress = new Map<string, number>();
  private readonly writeCountByKey = new Map<string, number>();

  constructor(stage: Stage, injector: FaultInjector, listInstances: () => readonly Instance[]) {
    this.stage = stage;
    this.injector = injector;
    this.listInstances = listInstances;
  }

  /** `sender` is `undefined` for the scenario's own client. */
  intercept(sender: Instance | undefined, submission: Submission): void {
    const { stage } = this;
    const { request } = submission;
    this.observeDurations(request, sender === undefined ? 0 : submission.timeoutMs);
    const steps = toSteps(request);
    if (steps === undefined) {
      submission.send(submission.complete);
      return;
    }
    const watchers = steps.role === 'write' ? this.findWatchers(steps) : [];
    const recorded = this.record(request, steps, sender, watchers);
    const recordResult: EngineCallback = (result) => {
      recorded.result = result;
      stage.log.add(recorded.hostName, { type: 'result', recorded });
      if (recorded.role === 'write' && hasSucceeded(request, result)) this.observeActivity(steps.steps[0]?.key ?? '');
    };
    const fault = stage.findFault(recorded.address, recorded.nth);
    if (fault !== undefined) {
      const target = {
        submission,
        sender,
        watchers: watchers.filter((other) => other !== sender),
        recordResult,
        announce: () => stage.announce(fault, recorded),
      };
      if (this.injector.canInject(fault, target)) {
        this.injector.inject(fault, target);
        return;
      }
    }
    submission.send((result) => {
      recordResult(result);
      submission.complete(result);
    });
  }

  /** Records a call to a partner, and returns the fault that the plan aims at it. */
  recordCall(
    sender: Instance,
    label: string,
    argumentsText: string,
  ): { readonly recorded: RecordedRequest; readonly fault: ExploreFault | undefined } {
    const steps = [{ verb: `call ${label}`, key: '', value: toBytes(argumentsText) }];
    const recorded = this.record(undefined, { role: 'call', steps }, sender, []);
    this.observeActivity(`${label} ${argumentsText}`);
    return { recorded, fault: this.stage.findFault(recorded.address, recorded.nth) };
  }

  private record(
    request: EngineRequest | undefined,
    { role, steps }: RequestSteps,
    sender: Instance | undefined,
    watchers: readonly Instance[],
  ): RecordedRequest {
    const { stage } = this;
    const address = toAddress(sender?.service ?? scenarioName, steps);
    const nth = (this.countByAddress.get(address) ?? 0) + 1;
    this.countByAddress.set(address, nth);
    const recorded: RecordedRequest = {
      role,
      steps,
      request,
      hostName: sender?.host.name ?? scenarioName,
      service: sender?.service,
      address,
      nth,
      callSite: role === 'renewal' ? undefined : findCallSite(stage.mode.isForStory),
      followsResync: sender?.engine.hasResynced === true,
      handlesSigterm: sender?.lifecycle.handlesSigterm === true,
      firedFaultCount: stage.firedFaults.length,
      isWatchedBySender: watchers.some((watcher) => watcher === sender),
      isWatchedByOthers: watchers.some((watcher) => watcher !== sender),
    };
    stage.log.addRequest(recorded);
    return recorded;
  }

  private findWatchers({ steps }: RequestSteps): Instance[] {
    const keys = steps.map(({ key }) => key).filter((key) => key !== '');
    return this.listInstances().filter(
      ({ host, engine }) => !host.isDead && keys.some((key) => engine.isWatching(key)),
    );
  }

  private observeDurations(request: EngineRequest, timeoutMs: number): void {
    const { durations } = this.stage;
    durations.addTimeout(timeoutMs);
    if (request.kind !== 'write' || request.operation.kind !== 'grantLease') return;
    const { ttlMs, holdsTtlKeys } = request.operation;
    durations.addTtl(ttlMs, holdsTtlKeys === true);
  }

  private observeActivity(key: string): void {
    const count = (this.writeCountByKey.get(key) ?? 0) + 1;
    this.writeCountByKey.set(key, count);
    if (count <= writesPerKeyMax) this.stage.activeAtMs = this.stage.cluster.nowMs;
  }
}
