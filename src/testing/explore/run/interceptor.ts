// Sees every request of a run: it records the request, and injects the fault that the plan aims at it.

import { toBytes } from '../../../base/bytes.js';
import type { EngineCallback, EngineRequest } from '../../../client/engine/requests.js';
import { noTimeout } from '../../../client/recipes/retry-txn.js';
import { currentWork, findCallSite, scenarioName } from '../globals/host.js';
import { outlastedMsMax } from '../plan.js';
import { hasSucceeded, toAddress, toSteps, type RequestSteps, type Step } from '../requests/steps.js';
import { listAttachedLeases } from '../requests/ttl-leases.js';
import type { ExploreFault } from '../types.js';
import type { Submission } from './client.js';
import type { Attempt } from '../globals/work.js';
import type { RecordedRequest } from './events.js';
import type { FaultInjector } from './faults.js';
import type { Instance } from './instance.js';
import type { Stage } from './stage.js';

/** A key that is written more often than this is a heartbeat, and no sign of unfinished work. */
const writesPerKeyMax = 4;
/** The key of a delayed task or of a schedule's next run, with its date and its id. */
const timedKeyPattern = /(?:at|ct)\/(0[\da-f]{11})(.+)$/s;

export interface RecordedCall {
  readonly recorded: RecordedRequest;
  /** The fault that the plan aims at it. */
  readonly fault: ExploreFault | undefined;
}

export class Interceptor {
  private readonly stage: Stage;
  private readonly injector: FaultInjector;
  private readonly listInstances: () => readonly Instance[];
  private readonly countByAddress = new Map<string, number>();
  private readonly countByWork = new Map<string, number>();
  private readonly writeCountByKey = new Map<string, number>();
  /** The leases for keys with a TTL. Their TTL counts once a request shows whose keys they hold. */
  private readonly ttlMsByLease = new Map<number, number>();

  constructor(stage: Stage, injector: FaultInjector, listInstances: () => readonly Instance[]) {
    this.stage = stage;
    this.injector = injector;
    this.listInstances = listInstances;
  }

  /** `sender` is `undefined` for the scenario's own client. */
  intercept(sender: Instance | undefined, submission: Submission): void {
    const { stage } = this;
    const { request } = submission;
    this.observeDurations(request, sender === undefined ? 0 : submission.timeoutMs, sender);
    const steps = toSteps(request);
    if (steps === undefined) {
      submission.send(submission.complete);
      return;
    }
    const watchers = steps.role === 'write' ? this.findWatchers(steps) : [];
    const recorded = this.record(request, steps, sender ?? scenarioName, watchers);
    recorded.hasTimeout = submission.timeoutMs < noTimeout.timeoutMs;
    const recordResult: EngineCallback = (result) => {
      recorded.result = result;
      recorded.endedAtMs = stage.cluster.nowMs;
      stage.log.add(recorded.hostName, { type: 'result', recorded, attempt: recorded.attempt });
      if (recorded.role === 'write' && hasSucceeded(request, result)) this.observeWrite(steps);
    };
    const fault = stage.aims.find(recorded);
    if (fault !== undefined) {
      const target = {
        submission,
        recorded,
        sender,
        watchers: watchers.filter((other) => other !== sender),
        recordResult,
        announce: () => stage.announce(fault, recorded.hostName, recorded),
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

  recordCall(sender: Instance, label: string, argumentsText: string): RecordedCall {
    const steps = [{ verb: `call ${label}`, key: '', value: toBytes(argumentsText) }];
    const recorded = this.record(undefined, { role: 'call', steps }, sender, []);
    this.observeActivity(`${label} ${argumentsText}`);
    return { recorded, fault: this.stage.aims.find(recorded) };
  }

  /** `attempt` is the first of the call that the partner makes. */
  recordWebhook(partner: string, service: string, attempt: Attempt): RecordedCall {
    const steps = [{ verb: `call ${service}`, key: '' }];
    const recorded = this.record(undefined, { role: 'webhook', steps }, partner, [], attempt);
    return { recorded, fault: this.stage.aims.find(recorded) };
  }

  /** `from` is an instance, or the name of the scenario or of a partner. */
  private record(
    request: EngineRequest | undefined,
    { role, steps }: RequestSteps,
    from: Instance | string,
    watchers: readonly Instance[],
    attempt = currentWork().attempt,
  ): RecordedRequest {
    const { stage } = this;
    const [sender, hostName] = typeof from === 'string' ? [undefined, from] : [from, from.host.name];
    const service = sender?.service ?? (role === 'webhook' ? hostName : undefined);
    const address = toAddress(service ?? scenarioName, steps);
    const recorded: RecordedRequest = {
      role,
      steps,
      request,
      hostName,
      service,
      address,
      nth: increment(this.countByAddress, address),
      attempt,
      nthInWork: increment(this.countByWork, `${attempt?.call.number} ${attempt?.index} ${address}`),
      sentAtMs: stage.cluster.nowMs,
      callSite: role === 'renewal' ? undefined : findCallSite(stage.mode.isForStory),
      followsResync: sender?.engine.hasResynced === true,
      handlesSigterm: sender?.lifecycle.handlesSigterm === true,
      firedFaultCount: stage.firedFaults.length,
      keysWatchedBySender: listWatchedKeys(
        steps,
        watchers.filter((watcher) => watcher === sender),
      ),
      keysWatchedByOthers: listWatchedKeys(
        steps,
        watchers.filter((watcher) => watcher !== sender),
      ),
    };
    stage.log.addRequest(recorded);
    return recorded;
  }

  private findWatchers({ steps }: RequestSteps): Instance[] {
    return this.listInstances().filter((other) => !other.host.isDead && listWatchedKeys(steps, [other]).length > 0);
  }

  private observeDurations(request: EngineRequest, timeoutMs: number, sender: Instance | undefined): void {
    const { durations, cluster, leases } = this.stage;
    durations.addTimeout(timeoutMs);
    for (const { id, lingerMs } of listAttachedLeases(request)) {
      const keyTtlMs = this.ttlMsByLease.get(id);
      if (keyTtlMs === undefined) continue;
      if (lingerMs > 0) durations.addRateWindow(keyTtlMs - lingerMs);
      else durations.addTtl(keyTtlMs, true);
    }
    if (request.kind !== 'write' || request.operation.kind !== 'grantLease') return;
    const { leaseId, ttlMs, holdsTtlKeys } = request.operation;
    if (holdsTtlKeys === true) {
      this.ttlMsByLease.set(leaseId, ttlMs);
      cluster.calendar.note(`TTL ${Math.round(Math.log2(ttlMs))}`, ttlMs);
      return;
    }
    durations.addTtl(ttlMs, false);
    if (sender !== undefined && ttlMs > outlastedMsMax) leases.add({ id: leaseId, holder: sender.host, leftMs: ttlMs });
  }

  private observeWrite({ steps }: RequestSteps): void {
    const { cluster } = this.stage;
    this.observeActivity(steps[0]?.key ?? '');
    for (const { verb, key } of steps) {
      const [, date, id] = (verb === 'put' && timedKeyPattern.exec(key)) || [];
      if (date !== undefined) cluster.calendar.note(`kit ${id}`, parseInt(date, 16) - cluster.wallMs);
    }
  }

  private observeActivity(key: string): void {
    if (increment(this.writeCountByKey, key) <= writesPerKeyMax) this.stage.activeAtMs = this.stage.cluster.nowMs;
  }
}

function listWatchedKeys(steps: readonly Step[], watchers: readonly Instance[]): string[] {
  return steps
    .map(({ key }) => key)
    .filter((key) => key !== '' && watchers.some(({ engine }) => engine.isWatching(key)));
}

function increment(counts: Map<string, number>, key: string): number {
  const count = (counts.get(key) ?? 0) + 1;
  counts.set(key, count);
  return count;
}
