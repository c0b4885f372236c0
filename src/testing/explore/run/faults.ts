// Carries out a fault at a request. Each one stops a process or holds back messages; none invents an error.

import { assertDefined, assertNever } from '../../../base/assert.js';
import type { KvorumClient } from '../../../client/client.js';
import type { EngineCallback } from '../../../client/engine/requests.js';
import type { Host } from '../globals/host.js';
import { isPool, strikesAfterResult } from '../plan.js';
import type { ExploreFault } from '../types.js';
import type { Submission } from './client.js';
import { routesBetween, type Route } from './cluster.js';
import type { RecordedRequest } from './events.js';
import type { Instance } from './instance.js';
import type { Stage } from './stage.js';

export interface FaultTarget {
  readonly submission: Submission;
  readonly recorded: RecordedRequest;
  /** `undefined` if the scenario's own client sends the request. */
  readonly sender: Instance | undefined;
  /** The other instances that watch a key of the request. */
  readonly watchers: readonly Instance[];
  /** Records the result, and adds the fault to the story. */
  readonly recordResult: EngineCallback;
  readonly announce: () => void;
}

/** How long a follower lags, and a leader stays down. */
export const nodeFaultMs = 3_000;
/** How long an instance stays down for a compaction. */
const compactionDownMs = 8_000;
const compactionIntervalMs = 1_000;
const slowMsMax = 1_000;
export const resumingText = 'gets the slow response, and goes on';

export class FaultInjector {
  private readonly stage: Stage;
  private readonly director: Host;
  private readonly operator: () => KvorumClient;
  private readonly listInstances: () => readonly Instance[];

  /** `operator` returns a client whose requests are not recorded. */
  constructor(stage: Stage, director: Host, operator: () => KvorumClient, listInstances: () => readonly Instance[]) {
    this.stage = stage;
    this.director = director;
    this.operator = operator;
    this.listInstances = listInstances;
  }

  /** Whether the fault can hit this request. A replay may name one that it cannot. */
  canInject({ kind, variant }: ExploreFault, { sender, watchers }: FaultTarget): boolean {
    if (kind === 'lag') return true;
    if (variant === 'otherInstance') return this.findSibling(sender) !== undefined;
    if (/^(partner|webhook)/.test(kind) || kind === 'clockSkew' || kind === 'stickyCaller') return false;
    if (kind === 'failover') return this.hasLeader && (isPool(this.stage.plan) || this.hasAllNodes);
    return variant === 'watchers' ? watchers.length > 0 : sender !== undefined;
  }

  /** Injects the fault, and sends the request unless the fault prevents that. */
  inject(fault: ExploreFault, target: FaultTarget): void {
    const { submission, recordResult, announce } = target;
    const isAfterResult = strikesAfterResult(fault);
    if (!isAfterResult) announce();
    const endEarly = isAfterResult ? undefined : this.begin(fault, target);
    submission.send((result) => {
      recordResult(result);
      if (fault.variant === 'brief') endEarly?.();
      if (isAfterResult) {
        announce();
        this.begin(fault, target);
      }
      const complete = (): void => submission.complete(result);
      if (target.sender === undefined) complete();
      else if (fault.kind === 'slow') this.holdResponse(target.sender, target, complete);
      else target.sender.engine.whenAwake(complete);
    });
  }

  /** Neither a lease nor the request's timeout expires meanwhile. */
  private holdResponse({ host, engine }: Instance, { submission, recorded }: FaultTarget, complete: () => void): void {
    const { log, durations } = this.stage;
    const { attempt } = recorded;
    const deliver = (): void => {
      delete submission.onCancel;
      log.add(host.name, { type: 'turn', text: resumingText, attempt });
      engine.whenAwake(complete);
    };
    let timer = host.setTimer(Math.min(slowMsMax, durations.shortestTtlMs / 4, submission.timeoutMs / 2), deliver);
    submission.onCancel = () => {
      host.clearTimer(timer);
      timer = host.setTimer(0, deliver);
    };
  }

  private findSibling(sender: Instance | undefined): Instance | undefined {
    return this.listInstances().find(
      (other) => other !== sender && other.service === sender?.service && other.isAvailable,
    );
  }

  private get hasAllNodes(): boolean {
    return this.stage.cluster.world.machines.every(({ isUp }) => isUp);
  }

  private get hasLeader(): boolean {
    return this.stage.cluster.leader !== undefined;
  }

  /** Returns a function that ends a network fault early. */
  private begin({ kind, variant }: ExploreFault, target: FaultTarget): (() => void) | void {
    const { outageMs } = this.stage.plan;
    const sender = (): Instance => assertDefined(target.sender, 'the instance that a fault hits');
    switch (kind) {
      case 'crashBefore':
      case 'crashAfter':
        return sender().crash();
      case 'freeze':
        return sender().freeze(this.stage.beginOutage());
      case 'noResponse':
        return this.dropResponses(sender(), target.submission, variant === 'brief');
      case 'cutOff':
        return this.cutOff(variant === 'watchers' ? target.watchers : [sender()], variant === 'brief');
      case 'compaction': {
        const compactedMs = this.stage.nextOutageMs;
        if (variant === 'watchers') this.cutOff(target.watchers, false);
        else if (variant === 'ownWatch') this.dropResponses(sender(), target.submission, false);
        else sender().crash(compactionDownMs);
        return this.compactUntil(variant === undefined ? compactionDownMs : compactedMs);
      }
      case 'lag':
        return this.lag(variant === 'otherFollower' ? 1 : 0);
      case 'failover':
        return this.failOver();
      case 'slow':
        return this.stage.disturbFor(outageMs);
      case 'deploy':
        return (variant === 'otherInstance' ? this.findSibling(sender()) : sender())?.lifecycle.receiveSignal(
          'SIGTERM',
        );
      case 'partnerError':
      case 'partnerNoResponse':
      case 'partnerDelay':
      case 'webhookDelay':
      case 'webhookRepeat':
      case 'clockSkew':
      case 'stickyCaller':
        return undefined;
      default:
        return assertNever(kind);
    }
  }

  /** The cut begins when the write leaves, because the client may first need a response to open its session. */
  private dropResponses(instance: Instance, { request }: Submission, isBrief: boolean): () => void {
    let heal: (() => void) | undefined;
    instance.engine.sendHooks.set(request, () => {
      const routes = this.stage.cluster.nodeNames.map((node): Route => [node, instance.host.name]);
      heal = this.block([instance], routes, isBrief);
    });
    return () => heal?.();
  }

  private cutOff(instances: readonly Instance[], isBrief: boolean): () => void {
    const routes = instances.flatMap(({ host }) => routesBetween(host.name, this.stage.cluster.nodeNames));
    return this.block(instances, routes, isBrief);
  }

  /** Callers wait for the end of a brief outage, so they get whatever the instance makes of its failed request. */
  private block(instances: readonly Instance[], routes: readonly Route[], isBrief: boolean): () => void {
    const { stage } = this;
    const { network } = stage.cluster.world;
    const outageMs = isBrief ? stage.plan.outageMs : stage.beginOutage();
    let isHealed = false;
    const heal = (): void => {
      if (isHealed) return;
      isHealed = true;
      network.unblock(routes);
      for (const { host } of instances) stage.log.add(host.name, { type: 'turn', text: 'can reach the cluster again' });
    };
    network.block(routes);
    if (!isBrief) for (const instance of instances) instance.beginOutage(outageMs);
    stage.disturbFor(outageMs);
    this.director.setTimer(outageMs, heal);
    return heal;
  }

  /** Another instance may resume a watch at any time, so the history is compacted repeatedly. */
  private compactUntil(durationMs: number): void {
    const { stage, director } = this;
    let compactedRevision = 0;
    const compact = async (): Promise<void> => {
      const revision = stage.cluster.leader?.node?.stateMachine?.revision ?? 0;
      if (revision <= compactedRevision) return;
      if (compactedRevision === 0) stage.log.add('cluster', { type: 'turn', text: 'compacts its history' });
      compactedRevision = revision;
      // It fails if the scenario has compacted further, or during another fault.
      await this.operator()
        .compact(revision)
        .catch(() => undefined);
    };
    for (let delayMs = durationMs - compactionIntervalMs / 2; delayMs > 0; delayMs -= compactionIntervalMs) {
      director.setTimer(delayMs, () => void compact());
    }
  }

  private lag(position: number): void {
    const { cluster, log } = this.stage;
    const follower = assertDefined(cluster.followers[position], 'the follower that lags');
    const routes = routesBetween(
      follower,
      cluster.nodeNames.filter((node) => node !== follower),
    );
    cluster.world.network.clog(routes);
    this.stage.disturbFor(nodeFaultMs);
    this.director.setTimer(nodeFaultMs, () => {
      cluster.world.network.unclog(routes);
      log.add('cluster', { type: 'turn', text: 'the follower catches up' });
    });
  }

  private failOver(): void {
    const { cluster } = this.stage;
    const leader = assertDefined(cluster.leader, 'the leader that fails');
    // In a pool, the node of an earlier failover may still be down.
    for (const machine of cluster.world.machines) machine.start();
    leader.crash({
      kind: 'crash',
      atMs: cluster.nowMs,
      node: leader.ordinal - 1,
      afterEffects: 0,
      downMs: Infinity,
      machine: 'power',
      unsynced: 'subset',
      entries: 'subset',
    });
    this.stage.disturbFor(nodeFaultMs);
    this.director.setTimer(nodeFaultMs, () => leader.start());
  }
}
